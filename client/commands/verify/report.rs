//! Formats the report of `client verify`, which is meant to fit on one screen. A *hole* is a place in the log output
//! where lines are missing or altered.

use std::fmt::Write;

use raft_lab::event::{Event, EventKind};
use raft_lab::text::TimeOfDay;
use raft_lab::types::{NodeId, Role};
use raft_lab::verify::logs::{Broken, Logs, Verdict, Verdicts};
use raft_lab::verify::property::Property;

use super::checklist::Observation;
use super::holes;

/// The maximum number of log lines quoted per checklist item. The largest cluster in the Compose file has five nodes,
/// so this allows one line per node.
const MAX_QUOTED_LINES: usize = 5;

struct Report {
    text: String,
    colors: bool,
}

impl Report {
    fn push_line(&mut self, line: &str) {
        self.text.push_str(line);
        self.text.push('\n');
    }

    /// Adds a line that starts with a coloured label. `color` is an ANSI code: 31 red, 32 green, 33 yellow, 2 dim.
    fn push_labelled_line(&mut self, label: &str, color: &str, text: &str) {
        let painted = if self.colors { format!("\x1b[{color}m{label}\x1b[0m") } else { label.to_string() };
        self.push_line(&format!("{painted}  {text}"));
    }

    /// Quotes the log lines that show the violation.
    fn quote_violation(&mut self, logs: &Logs, violation: &Broken) {
        if let Some(earlier) = violation.earlier {
            self.quote(logs, earlier);
        }
        self.quote(logs, violation.line);
    }

    /// Quotes the log line at `position`, indented and prefixed with its file name and line number.
    fn quote(&mut self, logs: &Logs, position: usize) {
        if let Some(line) = logs.lines.get(position) {
            self.push_line(&format!("        {}  {}", logs.format_place(line.place), line.event));
        }
    }
}

/// Formats the header, the holes, the result for each Raft property, and the checklist.
pub fn format_report(logs: &Logs, results: &Verdicts, checklist: &[(&str, Observation)], colors: bool) -> String {
    let mut report = Report { text: String::new(), colors };
    report.push_line(&format_header(logs));
    push_holes(&mut report, logs);
    report.push_line("");
    for property in Property::ALL {
        if let Some(verdict) = results.verdicts.get(&property) {
            push_verdict(&mut report, logs, property, verdict);
        }
    }
    if !results.holds() {
        report.push_line(
            "      Each FAIL shows the first violation. After it, only the term of the faulty node is trusted,",
        );
        report.push_line("      until its next lines show its state again. So each property gets its own result.");
    }
    report.push_line("");
    report.push_line("The assignment's checklist");
    for (item_name, observation) in checklist {
        match observation {
            Observation::Seen { description, lines } => {
                report.push_labelled_line("seen    ", "32", &format!("{item_name}: {description}"));
                lines.iter().take(MAX_QUOTED_LINES).for_each(|position| report.quote(logs, *position));
            }
            Observation::NotSeen(reason) => {
                report.push_labelled_line("not seen", "33", &format!("{item_name}: {reason}"))
            }
        }
    }
    report.text
}

/// Formats the first line, which summarises the input: its nodes, time range, starts and elections.
fn format_header(logs: &Logs) -> String {
    let count = |predicate: fn(&Event) -> bool| logs.lines.iter().filter(|line| predicate(&line.event)).count();
    let starts = count(|event| matches!(event.fact, EventKind::Start { .. }));
    let elections = count(|event| event.role == Role::Leader && matches!(event.fact, EventKind::State { .. }));
    let nodes: Vec<String> = logs.nodes().iter().map(NodeId::to_string).collect();
    let mut text = match (logs.lines.first(), logs.lines.last()) {
        (Some(first), Some(last)) => {
            let (from, to) = (TimeOfDay(first.event.at), TimeOfDay(last.event.at));
            let lines = logs.lines.len();
            format!("{lines} lines of {}, {from} to {to}; starts: {starts}, elections: {elections}", nodes.join(", "))
        }
        _ => "no log lines".to_owned(),
    };
    if logs.skipped > 0 {
        // Writing to a String cannot fail.
        let _ = write!(text, "; lines from other programs skipped: {}", logs.skipped);
    }
    if logs.repeated > 0 {
        let _ = write!(text, "; duplicate lines skipped: {}", logs.repeated);
    }
    text
}

fn push_holes(report: &mut Report, logs: &Logs) {
    if let Some(nodes) = holes::nodes_without_output(logs) {
        report.push_line(&format!("hole  no log output from {nodes}: checked only through the other nodes"));
    }
    if logs.lines.iter().any(|line| line.cluster != logs.lines[0].cluster) {
        report.push_line(
            "hole  no PEER line shows that all nodes were connected: unconnected nodes are checked separately",
        );
    }
    holes::summarize(logs).iter().for_each(|hole| report.push_line(&format!("hole  {hole}")));
}

/// Returns the description of `property`. The five properties in Figure 3 of the Raft paper also get their name from
/// there. It comes last, because scripts match the start of a result line.
fn title(property: Property) -> String {
    let name_in_paper = match property {
        Property::ElectionSafety => "Election Safety",
        Property::LeaderAppendOnly => "Leader Append-Only",
        Property::LogMatching => "Log Matching",
        Property::LeaderCompleteness => "Leader Completeness",
        Property::StateMachineSafety => "State Machine Safety",
        _ => return property.to_string(),
    };
    format!("{property} [{name_in_paper}]")
}

fn push_verdict(report: &mut Report, logs: &Logs, property: Property, verdict: &Verdict) {
    let (title, unit) = (title(property), property.count_unit());
    match verdict {
        Verdict::Holds(count) if property == Property::Heartbeats => {
            report.push_labelled_line(
                "PASS",
                "32",
                &format!("{title:<63}  {unit}: {count}; intervals are not checked"),
            );
        }
        Verdict::Holds(count) => report.push_labelled_line("PASS", "32", &format!("{title:<63}  {unit}: {count}")),
        Verdict::NotSeen => {
            report.push_labelled_line("----", "2", &format!("{title:<63}  not checked: the output has no {unit}"));
        }
        Verdict::Unjudged(violation) => {
            let reason = format!("inconclusive: {}; one of these lines has no valid mark", violation.why);
            report.push_labelled_line("----", "33", &format!("{title}: {reason}"));
            report.quote_violation(logs, violation);
        }
        Verdict::Broken(violation) => {
            let more = match violation.more {
                0 => String::new(),
                more => format!(" (and {more} more)"),
            };
            report.push_labelled_line("FAIL", "31", &format!("{title}: {}{more}", violation.why));
            report.quote_violation(logs, violation);
        }
    }
}
