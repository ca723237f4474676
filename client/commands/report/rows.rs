//! Folds the lines of an example into rows that fit on a few pages. A *position* is an index into the run's lines.

use std::ops::RangeInclusive;

use raft_lab::event::EventKind;
use raft_lab::verify::logs::LogLine;
use raft_lab::wire::fault::Fault;

use crate::commands::columns::table;
use crate::commands::verify::checklist::Example;

/// A longer table shows half of this number from its beginning, and half from its end.
const MAX_ROWS: usize = 200;
/// An upper bound on the memory for each line of a run. A vector may have twice the room that it needs.
pub const MEMORY_PER_LINE: usize = size_of::<table::Row>() + 2 * size_of::<Row>();

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Row {
    Line(usize),
    /// The heartbeats among these positions, with no other row between them.
    Heartbeats(RangeInclusive<usize>),
    /// All [folded faults](is_folded_fault) of the example. The first is at this position.
    Faults(usize),
    /// These lines are left out of a long table.
    Omitted(RangeInclusive<usize>),
}

impl Row {
    pub fn positions(&self) -> RangeInclusive<usize> {
        match self {
            Row::Line(position) | Row::Faults(position) => *position..=*position,
            Row::Heartbeats(positions) | Row::Omitted(positions) => positions.clone(),
        }
    }
}

pub fn fold(lines: &[LogLine], example: &Example) -> Vec<Row> {
    let rows = fold_heartbeats_and_faults(lines, example.positions.clone());
    if rows.len() <= MAX_ROWS {
        return rows;
    }
    omit_middle(rows, &example.key_positions)
}

/// Returns true for a FAULT line other than a crash. A command such as `split-vote` causes dozens of them.
pub fn is_folded_fault(line: &LogLine) -> bool {
    let EventKind::Fault { text } = &line.event.kind else { return false };
    !matches!(Fault::from_log_text(text), Some(Fault::Crash { .. }))
}

fn fold_heartbeats_and_faults(lines: &[LogLine], positions: RangeInclusive<usize>) -> Vec<Row> {
    let mut rows = Vec::new();
    let mut has_row_of_faults = false;

    for position in positions {
        let line = &lines[position];
        if is_folded_fault(line) {
            if !has_row_of_faults {
                rows.push(Row::Faults(position));
            }
            has_row_of_faults = true;
        } else if !line.event.kind.is_heartbeat() || line.after_hole {
            rows.push(Row::Line(position));
        } else if let Some(Row::Heartbeats(heartbeats)) = rows.last_mut() {
            *heartbeats = *heartbeats.start()..=position;
        } else {
            rows.push(Row::Heartbeats(position..=position));
        }
    }
    rows
}

/// Keeps the rows with `key_positions` and the row of the faults, because under load they are in the middle too.
fn omit_middle(rows: Vec<Row>, key_positions: &[usize]) -> Vec<Row> {
    let middle = MAX_ROWS / 2..rows.len() - MAX_ROWS / 2;

    let mut kept_rows = Vec::new();
    for (index, row) in rows.into_iter().enumerate() {
        let positions = row.positions();
        let is_needed = || matches!(row, Row::Faults(_)) || key_positions.iter().any(|key| positions.contains(key));

        if !middle.contains(&index) || is_needed() {
            kept_rows.push(row);
        } else if let Some(Row::Omitted(omitted)) = kept_rows.last_mut() {
            *omitted = *omitted.start()..=*positions.end();
        } else {
            kept_rows.push(Row::Omitted(positions));
        }
    }
    kept_rows
}
