//! Formats the report of `client verify`, which is meant to fit on two screens. A shortened example:
//!
//! ```text
//! 96 lines from node_1, node_2, node_3 (02:30:43.924 to 02:30:46.054)
//! node starts: 4, elections won: 2
//! gap   1 line from node_2 is missing before run.log:41
//!
//!       property (§ of the Raft paper)                         checked
//! PASS  Election Safety (at most one leader per term, §5.2)    elections: 2
//!
//! Checklist for the assignment ("not seen" is not a failure)
//! …
//! seen      typical run: --from 02:30:43.924 --to 02:30:44.712
//! not seen  split vote: no line shows a split vote
//! ```
//!
//! The checklist lists situations that a student must demonstrate.

use raft_lab::event::EventKind;
use raft_lab::text::TimeOfDay;
use raft_lab::types::NodeId;
use raft_lab::verify::logs::{Logs, Verdict, Verdicts, ViolationReport};
use raft_lab::verify::property::Property;

use super::checklist::{Observation, is_election_win};
use super::holes;
use crate::terminal::output::pluralize;
use crate::terminal::width::wrap;

/// The width of the report. Only quoted log lines may be wider.
pub const WIDTH: usize = 80;
/// The width of the column of properties. The rest of a row has room for any count.
const PROPERTY_WIDTH: usize = 53;
/// The indentation that aligns text with the column of properties.
const PROPERTY_INDENT: usize = 6;
/// The indentation of the log lines that are quoted below a violation.
const QUOTE_INDENT: usize = 8;
const CHECKLIST_HEADING: &str = "Checklist for the assignment (\"not seen\" is not a failure)
`client report` shows the examples, and `client columns` takes these times";

// ANSI escape sequences for the label at the start of a row.
const RED: &str = "\x1b[31m";
const GREEN: &str = "\x1b[32m";
const YELLOW: &str = "\x1b[33m";
const DIM: &str = "\x1b[2m";
const RESET: &str = "\x1b[0m";

/// Formats the report on one cluster's log output. `checklist` has the name and the result of each item.
pub fn format_report(logs: &Logs, results: &Verdicts, checklist: &[(&str, Observation)], colors: bool) -> String {
    let mut report = Report { logs, colors, text: String::new() };
    report.push_header();
    report.push_gaps();
    report.push_properties(results);
    report.push_checklist(checklist);
    report.text
}

struct Report<'a> {
    logs: &'a Logs,
    colors: bool,
    text: String,
}

// The sections of the report.
impl Report<'_> {
    /// Summarises the input: its nodes, time range, starts, elections and skipped lines.
    fn push_header(&mut self) {
        let logs = self.logs;
        let mut summary = Vec::new();
        if let (Some(first_line), Some(last_line)) = (logs.lines.first(), logs.lines.last()) {
            let line_count = pluralize(logs.lines.len(), "line");
            let nodes: Vec<String> = logs.nodes().iter().map(NodeId::to_string).collect();
            let start = TimeOfDay(first_line.event.at);
            let end = TimeOfDay(last_line.event.at);
            summary.push(format!("{line_count} from {} ({start} to {end})", nodes.join(", ")));
        }

        let starts = logs.lines.iter().filter(|line| matches!(line.event.kind, EventKind::Start { .. })).count();
        let elections = logs.lines.iter().filter(|line| is_election_win(line)).count();
        summary.push(format!("node starts: {starts}, elections won: {elections}"));

        if logs.skipped > 0 {
            summary.push(format!("skipped: {} from other programs", pluralize(logs.skipped, "line")));
        }
        if logs.duplicate_count > 0 {
            summary.push(format!("skipped: {}", pluralize(logs.duplicate_count, "duplicate line")));
        }

        for line in summary {
            self.push_indented(0, &line);
        }
    }

    /// Adds a row for each thing that is missing from the log output.
    fn push_gaps(&mut self) {
        let logs = self.logs;
        let mut gaps = Vec::new();
        if let Some(nodes) = holes::nodes_without_output(logs) {
            gaps.push(format!("there is no log output from {nodes}, so only the other nodes' lines are checked"));
        }

        // Nodes that no line links to each other have different `cluster` numbers, and their lines are not compared.
        let has_unconnected_nodes = logs.lines.iter().any(|line| line.cluster != logs.lines[0].cluster);
        if has_unconnected_nodes {
            gaps.push("no PEER line shows that some nodes were connected, so they are checked separately".to_string());
        }

        gaps.extend(holes::summarize(logs));

        for gap in gaps {
            self.push_row("gap ", YELLOW, &gap);
        }
    }

    fn push_properties(&mut self, results: &Verdicts) {
        self.text += "\n";
        let heading = format!("{:PROPERTY_WIDTH$}  checked", "property (§ of the Raft paper)");
        self.push_indented(PROPERTY_INDENT, &heading);

        for (property, verdict) in &results.verdicts {
            self.push_property(*property, verdict);
        }

        if !results.holds() {
            self.text += "\nEach FAIL shows the first violation. One bug can make several properties fail.\n";
        }
    }

    /// Adds the row of a property. Its unit is what the checks have counted, such as `elections`.
    fn push_property(&mut self, property: Property, verdict: &Verdict) {
        let name_and_unit = format!("{property:PROPERTY_WIDTH$}  {}", property.count_unit());

        match verdict {
            Verdict::Holds(check_count) => {
                self.push_row("PASS", GREEN, &format!("{name_and_unit}: {check_count}"));
                if property == Property::Heartbeats {
                    self.push_indented(PROPERTY_INDENT, "the time between heartbeats is not checked");
                }
            }
            Verdict::NotSeen => self.push_row("----", DIM, &format!("{name_and_unit}: none")),
            Verdict::AmbiguousEntries => {
                self.push_row("----", YELLOW, property.name());
                self.push_indented(PROPERTY_INDENT, "no result, because two leaders in one term can hide a violation");
            }
            Verdict::Inconclusive(violation) => {
                self.push_row("----", YELLOW, property.name());
                self.push_violation(violation, ". This is inconclusive: a line below may have been altered");
            }
            Verdict::Violated(violation) => {
                let remark = match violation.further_count {
                    0 => String::new(),
                    further_count => format!(" (also violated in {})", pluralize(further_count, "other place")),
                };
                self.push_row("FAIL", RED, property.name());
                self.push_violation(violation, &remark);
            }
        }
    }

    /// Explains a violation, appends `remark` to the explanation, and quotes the log lines that show the violation.
    fn push_violation(&mut self, violation: &ViolationReport, remark: &str) {
        let ViolationReport { reason: explanation, earlier: contradicted_line, line: violating_line, .. } = violation;
        self.push_indented(PROPERTY_INDENT, &format!("{explanation}{remark}"));

        if let Some(contradicted_line) = contradicted_line {
            self.push_quote(*contradicted_line);
        }
        self.push_quote(*violating_line);
    }

    fn push_checklist(&mut self, checklist: &[(&str, Observation)]) {
        self.text += &format!("\n{CHECKLIST_HEADING}\n");

        for (item_name, observation) in checklist {
            let (label, color, text) = match observation {
                Observation::Seen(text) => ("seen    ", GREEN, text),
                Observation::Partly(text) => ("partly  ", YELLOW, text),
                Observation::NotSeen(text) => ("not seen", YELLOW, text),
            };
            self.push_row(label, color, &format!("{item_name}: {text}"));
        }
    }
}

// The layout of the lines.
impl Report<'_> {
    /// Adds `text`, wrapped to the report's width and indented by `indent` columns.
    fn push_indented(&mut self, indent: usize, text: &str) {
        let margin = " ".repeat(indent);
        for line in wrap(text, WIDTH - indent) {
            self.text += &format!("{margin}{line}\n");
        }
    }

    /// Adds a coloured label, and `text` to the right of it. Continuation lines are indented past the label.
    /// The caller pads `label` with spaces, so that the rows of a section align.
    fn push_row(&mut self, label: &str, color: &str, text: &str) {
        let separator = "  ";
        let indent = label.len() + separator.len();
        let line_break = format!("\n{}", " ".repeat(indent));
        let wrapped_text = wrap(text, WIDTH - indent).join(&line_break);

        let painted_label = if self.colors { format!("{color}{label}{RESET}") } else { label.to_string() };
        self.text += &format!("{painted_label}{separator}{wrapped_text}\n");
    }

    /// Quotes `logs.lines[position]`, prefixed with its file name and line number.
    fn push_quote(&mut self, position: usize) {
        let Some(line) = self.logs.lines.get(position) else { return };

        let margin = " ".repeat(QUOTE_INDENT);
        let file_and_line = self.logs.format_place(line.place);
        self.text += &format!("{margin}{file_and_line}  {}\n", line.event);
    }
}
