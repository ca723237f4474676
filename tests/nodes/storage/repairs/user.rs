//! Follows the steps of `client/docs/data.md` as a user would. All commands come from the page. The code here does what
//! the text between them asks for, such as checking the output of `status`.
//!
//! This file chooses the repair, and follows "A lost disk". `rebuild.rs` follows "Rebuild the cluster".

use std::time::Duration;

use raft_lab::types::LOG_KEY;

use super::page::Page;
use super::plan::Plan;
use super::shell::Shell;
use super::status::Status;
use super::writes::{Origin, Write, Writes};
use crate::common::{TEST_TIMEOUT, poll};

const LOST_DISK: &str = "A lost disk";

/// How long the user waits for a damaged cluster to look healthy. That is enough for two elections. On a slow machine,
/// the user rebuilds a cluster that needs more, which must work too.
const PATIENCE: Duration = Duration::from_secs(2);

#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Repair {
    Readmit,
    Rebuild,
}

pub struct User<'a> {
    pub shell: &'a mut Shell,
    pub page: &'a Page,
    pub plan: &'a Plan,
    /// What the user remembers having written.
    pub writes: &'a Writes,
    /// The directories that the user adds in step 2 of a rebuild.
    pub old_directories: Vec<String>,
}

impl User<'_> {
    /// Does the checks of "A lost disk", unless the user is not sure what has happened.
    pub fn choose_repair(&mut self) -> Repair {
        let suspects = &self.plan.suspects;
        if suspects.is_empty() || !self.old_directories.is_empty() {
            return Repair::Rebuild;
        }

        let other_nodes = Vec::from_iter((1..=self.plan.size).filter(|node| !suspects.contains(node)));
        let start_and_check = self.page.step(LOST_DISK, 1)[0].replace("node_1 node_2", &node_names(&other_nodes));
        self.shell.run(&start_and_check);

        let are_others_healthy = self.wait_for_status(|status| status.is_healthy_except(suspects));
        if are_others_healthy && self.has_last_writes() { Repair::Readmit } else { Repair::Rebuild }
    }

    /// Returns the repair that has worked in the end.
    pub fn repair(&mut self, choice: Repair) -> Repair {
        if choice == Repair::Readmit {
            self.readmit();
            if self.wait_for_status(|status| status.is_healthy_except(&[])) {
                return Repair::Readmit;
            }
        }

        assert!(!self.plan.must_end_with_readmission(), "{}", self.shell.run("client status"));
        self.rebuild();
        Repair::Rebuild
    }

    /// Returns the list of a key, as quoted texts.
    pub fn get(&mut self, key: &str) -> Vec<String> {
        let output = self.shell.run(&format!("client get '{key}'"));
        output.lines().map(str::to_owned).collect()
    }
}

// The section "A lost disk".
impl User<'_> {
    /// Repeats `status` until it passes the check. Returns false if the user gives up.
    fn wait_for_status(&mut self, is_accepted: impl Fn(&Status) -> bool) -> bool {
        let patience = if self.plan.must_end_with_readmission() { TEST_TIMEOUT } else { PATIENCE };
        let read_status = || Status::parse(&self.shell.run("client status"), self.plan.size);

        let status = poll(patience, read_status, &is_accepted);
        is_accepted(&status)
    }

    /// Checks for the last string and the last value before the damage, and for the writes since.
    fn has_last_writes(&mut self) -> bool {
        let writes_of = |origin| self.writes.acknowledged.iter().filter(move |write| write.origin == origin);
        let mut last_writes: Vec<&Write> = writes_of(Origin::AfterDamage).collect();
        last_writes.extend(writes_of(Origin::BeforeDamage).rfind(|write| write.key == LOG_KEY));
        last_writes.extend(writes_of(Origin::BeforeDamage).rfind(|write| write.key != LOG_KEY));

        let export = self.shell.run(&self.page.step(LOST_DISK, 2)[0]);
        last_writes.iter().all(|write| export.contains(&write.quoted_text))
    }

    fn readmit(&mut self) {
        for node in &self.plan.suspects {
            let output = self.shell.run(&for_node(&self.page.step(LOST_DISK, 3)[0], *node));

            // A node that has not started since it was wiped has nothing to put aside.
            if let Some((_, aside)) = output.trim_end().rsplit_once("/node_") {
                self.old_directories.push(format!("/nodes/node_{aside}"));
            }
        }

        for node in &self.plan.suspects {
            self.shell.run(&for_node(&self.page.step(LOST_DISK, 4)[0], *node));
        }
    }
}

/// Returns a block that repairs node_3 for the given node.
fn for_node(block: &str, node: usize) -> String {
    block.replace("node_3", &format!("node_{node}"))
}

/// Returns a list such as `node_1 node_2`.
pub fn node_names(nodes: &[usize]) -> String {
    Vec::from_iter(nodes.iter().map(|node| format!("node_{node}"))).join(" ")
}
