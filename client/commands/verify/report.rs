//! Formats the report of `client verify`, which is meant to fit on one screen. A *hole* is a place in the log output
//! where lines are missing or altered.

use raft_lab::event::{Event, EventKind};
use raft_lab::text::TimeOfDay;
use raft_lab::types::{NodeId, Role};
use raft_lab::verify::logs::{Broken, Logs, Verdict, Verdicts};
use raft_lab::verify::property::Property;

use super::checklist::Observation;
use super::holes;
use crate::terminal::output::pluralize;
use crate::terminal::width::wrap;

/// The maximum number of log lines quoted per checklist item. The largest cluster in the Compose file has five nodes,
/// so this allows one line per node.
const MAX_QUOTED_LINES: usize = 5;
/// The width of the report. Only quoted log lines may be wider.
pub const WIDTH: usize = 80;
/// The width of the column of properties. The rest of a row has room for any count.
const PROPERTY_WIDTH: usize = 53;

struct Report {
    text: String,
    colors: bool,
}

impl Report {
    /// Adds `text`, wrapped to the report's width and indented by `indent` columns.
    fn push_text(&mut self, indent: usize, text: &str) {
        self.text.extend(wrap(text, WIDTH - indent).iter().map(|line| format!("{:indent$}{line}\n", "")));
    }

    /// Adds a row that starts with a coloured label. `color` is an ANSI code: 31 red, 32 green, 33 yellow, 2 dim.
    fn push_row(&mut self, label: &str, color: &str, text: &str) {
        let painted = if self.colors { format!("\x1b[{color}m{label}\x1b[0m") } else { label.to_string() };
        let start = self.text.len();
        self.push_text(label.len() + 2, text);
        self.text.replace_range(start..start + label.len(), &painted);
    }

    /// Explains a violation, and quotes the log lines that show it.
    fn push_violation(&mut self, logs: &Logs, violation: &Broken, explanation: &str) {
        self.push_text(6, explanation);
        violation.earlier.into_iter().chain([violation.line]).for_each(|position| self.quote(8, logs, position));
    }

    /// Quotes the log line at `position`, prefixed with its file name and line number.
    fn quote(&mut self, indent: usize, logs: &Logs, position: usize) {
        if let Some(line) = logs.lines.get(position) {
            self.text += &format!("{:indent$}{}  {}\n", "", logs.format_place(line.place), line.event);
        }
    }
}

/// Formats the header, the holes, the result for each Raft property, and the checklist.
pub fn format_report(logs: &Logs, results: &Verdicts, checklist: &[(&str, Observation)], colors: bool) -> String {
    let mut report = Report { text: String::new(), colors };
    push_header(&mut report, logs);
    push_holes(&mut report, logs);
    report.text += "\n";
    report.push_text(6, &format!("{:PROPERTY_WIDTH$}  checked", "property (§ of the Raft paper)"));
    for (property, verdict) in &results.verdicts {
        push_verdict(&mut report, logs, *property, verdict);
    }
    if !results.holds() {
        report.text += "\nEach FAIL shows the first violation. One bug can make several properties fail.\n";
    }
    report.text += "\nChecklist for the assignment (\"not seen\" is not a failure)\n";
    for (item_name, observation) in checklist {
        match observation {
            Observation::Seen { description, lines } => {
                report.push_row("seen    ", "32", &format!("{item_name}: {description}"));
                lines.iter().take(MAX_QUOTED_LINES).for_each(|position| report.quote(12, logs, *position));
            }
            Observation::NotSeen(reason) => report.push_row("not seen", "33", &format!("{item_name}: {reason}")),
        }
    }
    report.text
}

/// Summarises the input: its nodes, time range, starts, elections and skipped lines.
fn push_header(report: &mut Report, logs: &Logs) {
    let count = |predicate: fn(&Event) -> bool| logs.lines.iter().filter(|line| predicate(&line.event)).count();
    let starts = count(|event| matches!(event.fact, EventKind::Start { .. }));
    let elections = count(|event| event.role == Role::Leader && matches!(event.fact, EventKind::State { .. }));
    let nodes = logs.nodes().iter().map(NodeId::to_string).collect::<Vec<_>>().join(", ");
    if let (Some(first), Some(last)) = (logs.lines.first(), logs.lines.last()) {
        let (from, to) = (TimeOfDay(first.event.at), TimeOfDay(last.event.at));
        report.push_text(0, &format!("{} of {nodes}, from {from} to {to}", pluralize(logs.lines.len(), "line")));
    }
    report.push_text(0, &format!("node starts: {starts}, elections won: {elections}"));
    if logs.skipped > 0 {
        report.push_text(0, &format!("skipped: {} from other programs", pluralize(logs.skipped, "line")));
    }
    if logs.repeated > 0 {
        report.push_text(0, &format!("skipped: {}", pluralize(logs.repeated, "duplicate line")));
    }
}

fn push_holes(report: &mut Report, logs: &Logs) {
    let silent_nodes = holes::nodes_without_output(logs)
        .map(|nodes| format!("there is no log output from {nodes}, so only the other nodes' lines are checked"));
    let unconnected_nodes = (logs.lines.iter().any(|line| line.cluster != logs.lines[0].cluster))
        .then(|| "no PEER line shows that some nodes were connected, so they are checked separately".to_string());
    for hole in silent_nodes.into_iter().chain(unconnected_nodes).chain(holes::summarize(logs)) {
        report.push_row("gap ", "33", &hole);
    }
}

fn push_verdict(report: &mut Report, logs: &Logs, property: Property, verdict: &Verdict) {
    let row = |count: &str| format!("{property:PROPERTY_WIDTH$}  {}: {count}", property.count_unit());
    match verdict {
        Verdict::Holds(count) => {
            report.push_row("PASS", "32", &row(&count.to_string()));
            if property == Property::Heartbeats {
                report.push_text(6, "the time between heartbeats is not checked");
            }
        }
        Verdict::NotSeen => report.push_row("----", "2", &row("none")),
        Verdict::Unjudged(violation) => {
            let reason = format!("{}. This is inconclusive: a line below may have been altered", violation.why);
            report.push_row("----", "33", property.name());
            report.push_violation(logs, violation, &reason);
        }
        Verdict::Broken(violation) => {
            let more = match violation.more {
                0 => String::new(),
                more => format!(" (also violated in {})", pluralize(more, "other place")),
            };
            report.push_row("FAIL", "31", property.name());
            report.push_violation(logs, violation, &format!("{}{more}", violation.why));
        }
    }
}
