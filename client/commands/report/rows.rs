//! Folds the lines of an example into rows that fit on a few pages.

use std::ops::RangeInclusive;

use raft_lab::event::EventKind;
use raft_lab::verify::logs::LogLine;
use raft_lab::wire::fault::Fault;

use crate::commands::verify::checklist::{Example, injected_fault};

/// The middle of a longer table is left out.
const MAX_ROWS: usize = 200;
/// Such a table keeps this many rows at each end.
const ROWS_AT_EACH_END: usize = 50;
/// It also keeps this many rows before each main event, such as the votes before a win.
const ROWS_BEFORE_KEY: usize = 20;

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
    let is_fault = matches!(line.event.kind, EventKind::Fault { .. });
    is_fault && !matches!(injected_fault(&line.event), Some(Fault::Crash { .. }))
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
    let mut kept_ranges = vec![0..ROWS_AT_EACH_END, rows.len() - ROWS_AT_EACH_END..rows.len()];
    for key_position in key_positions {
        let row_count = rows.partition_point(|row| row.positions().start() <= key_position);
        kept_ranges.push(row_count.saturating_sub(ROWS_BEFORE_KEY + 1)..row_count);
    }

    let mut kept_rows = Vec::new();
    for (index, row) in rows.into_iter().enumerate() {
        let positions = row.positions();
        if matches!(row, Row::Faults(_)) || kept_ranges.iter().any(|range| range.contains(&index)) {
            kept_rows.push(row);
        } else if let Some(Row::Omitted(omitted)) = kept_rows.last_mut() {
            *omitted = *omitted.start()..=*positions.end();
        } else {
            kept_rows.push(Row::Omitted(positions));
        }
    }
    kept_rows
}
