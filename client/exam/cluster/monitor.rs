//! Watches a student's nodes while `client cluster FILE.py` runs them. Sends their calls to the web page, and reports
//! violations of Raft's rules, such as two votes in one term, on the page and in the terminal.
//!
//! The page reads from a [`Tape`], which holds the lines to show and the verdict. Times are in seconds since the
//! cluster started.

use std::path::Path;
use std::sync::mpsc::Receiver;

use super::printer::print_violation;
use super::student_nodes::{PAGE_UPDATE_INTERVAL, StudentNodes};
use crate::exam::student::ALL_NODES;
use crate::exam::student::network::Network;
use crate::exam::student::page_writer::{PageWriter, verdict_json};
use crate::exam::student::rules::Violation;
use crate::exam::student::source::read_source;
use crate::json::Json;
use crate::page::tape::Tape;
use crate::terminal::output::Failure;

/// The number of page updates between two checks for violations.
const PAGE_UPDATES_PER_RULE_CHECK: u32 = 20;

struct Monitor {
    page_writer: PageWriter,
    reported_violations: Vec<ReportedViolation>,
    /// The contents of the student's file when it was last read. The student may edit it while the nodes run.
    source_code: Vec<u8>,
    /// The time at which a change of `source_code` was last noticed. The first read counts as a change.
    edited_at: f64,
}

struct ReportedViolation {
    found_at: f64,
    message: String,
    page_json: Json,
}

pub fn run_until_quit(
    nodes: &StudentNodes,
    file: &Path,
    tape: &Tape,
    quit_receiver: &Receiver<()>,
) -> Result<(), Failure> {
    let network = &nodes.network;
    let mut monitor = Monitor {
        page_writer: PageWriter::new(network.clock.started_at()),
        reported_violations: Vec::new(),
        source_code: Vec::new(),
        edited_at: 0.0,
    };

    loop {
        for _ in 0..PAGE_UPDATES_PER_RULE_CHECK {
            if quit_receiver.recv_timeout(PAGE_UPDATE_INTERVAL).is_ok() {
                return Ok(());
            }
            let mut history = network.history();
            let new_lines = monitor.page_writer.drain_lines(&mut history);
            tape.push(new_lines);
        }

        let source_code = read_source(file).unwrap_or_default();
        let now = network.clock.now();
        if source_code != monitor.source_code {
            monitor.source_code = source_code;
            monitor.edited_at = now;
        }

        monitor.update_verdict(network, tape, now)?;
    }
}

impl Monitor {
    /// Looks for violations, prints the new ones, and sends all current ones to the page.
    fn update_verdict(&mut self, network: &Network, tape: &Tape, now: f64) -> Result<(), Failure> {
        // The history is locked until the `drop`.
        let history = network.history();
        let violations = history.check_real_time_run(now);
        let inactivity = history.check_inactivity(now);
        let warnings = history.warnings();
        let all_restarted_since_edit = history.started_at.values().all(|started_at| *started_at > self.edited_at);
        drop(history);

        // Once all nodes run the edited file, discard the violations that were found before the edit.
        if all_restarted_since_edit {
            self.reported_violations.retain(|reported| reported.found_at > self.edited_at);
        }
        for violation in violations {
            self.report_once(violation, now)?;
        }

        let mut page_violations: Vec<Json> =
            self.reported_violations.iter().map(|reported| reported.page_json.clone()).collect();
        // Inactivity means that the nodes have stopped calling each other. It is not added to `reported_violations`, so
        // the page shows it only while it lasts.
        if let Some(inactivity) = inactivity {
            page_violations.push(self.page_writer.violation_json(&inactivity));
        }

        let is_any_running = ALL_NODES.iter().any(|node| network.is_running(*node));
        let remark = if is_any_running { warnings } else { "no node is running; see their output above".to_string() };
        tape.set_verdict(&verdict_json(page_violations, &remark));
        Ok(())
    }

    /// Prints the violation and remembers it, unless it has already been reported.
    fn report_once(&mut self, violation: Violation, now: f64) -> Result<(), Failure> {
        if self.reported_violations.iter().any(|reported| reported.message == violation.message) {
            return Ok(());
        }

        print_violation(&format!("✗ {}\n  {}", violation.message, violation.rule))?;

        let page_json = self.page_writer.violation_json(&violation);
        self.reported_violations.push(ReportedViolation { found_at: now, message: violation.message, page_json });
        Ok(())
    }
}
