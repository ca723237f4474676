//! Looks for each acknowledged write after a repair.

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;

use raft_lab::types::LOG_KEY;

use super::user::{Repair, User};
use super::writes::{KEYS, Origin, Write};

/// What has become of a write, unless it is in the cluster once, and in the right order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Finding {
    /// A value that the search for writes to keys prints.
    InSearchOfKeys,
    /// A write whose line was damaged, and which the search for its text prints.
    InSearchOfText,
    /// A write of another cluster, which is in the copy of a readmitted node's files.
    InOldDirectory,
    /// Some file still has the write, but the page does not lead to it.
    Missing,
    /// The repair has deleted the last copy.
    Destroyed,
    Duplicated,
    WrongOrder,
}

impl Finding {
    pub fn is_failure(self) -> bool {
        matches!(self, Finding::Missing | Finding::Destroyed | Finding::Duplicated | Finding::WrongOrder)
    }
}

/// Returns each finding with the text of its write. `files_before` is the content of all files before the repair.
pub fn look_for_writes(user: &mut User, repair: Repair, files_before: &str) -> Vec<(Finding, String)> {
    user.shell.cluster.wait_until_all_nodes_trusted();
    user.shell.cluster.wait_for_equal_logs();

    let mut lists = BTreeMap::new();
    for key in [LOG_KEY].into_iter().chain(KEYS) {
        lists.insert(key, user.get(key));
    }
    let files_after = user.shell.while_nodes_are_paused(read_all_files);

    let mut findings = Vec::new();
    for write in &user.writes.acknowledged {
        let text = &write.quoted_text;
        let count = lists[write.key].iter().filter(|listed| *listed == text).count();
        let was_lost_before_repair = !files_before.contains(text);

        if count > 1 {
            findings.push((Finding::Duplicated, text.clone()));
        } else if count == 1 || was_lost_before_repair {
            continue;
        } else if !files_after.contains(text) {
            findings.push((Finding::Destroyed, text.clone()));
        } else {
            findings.push((look_outside_cluster(user, repair, write, files_before), text.clone()));
        }
    }

    for origin in [Origin::OtherCluster, Origin::BeforeDamage] {
        let writes = user.writes.acknowledged.iter().filter(|write| write.origin == origin);
        if let Some(write) = first_string_out_of_order(writes, &lists[LOG_KEY]) {
            findings.push((Finding::WrongOrder, write.quoted_text.clone()));
        }
    }
    findings
}

/// Looks in the place that the page names for such a write.
fn look_outside_cluster(user: &mut User, repair: Repair, write: &Write, files_before: &str) -> Finding {
    let text = &write.quoted_text;
    if repair == Repair::Readmit {
        return if write.origin == Origin::OtherCluster { Finding::InOldDirectory } else { Finding::Missing };
    }

    if !has_intact_line(files_before, text) {
        return if user.search_for_text(text).contains(text) { Finding::InSearchOfText } else { Finding::Missing };
    }

    let is_value = write.key != LOG_KEY;
    if is_value && user.search_for_keys().contains(text) { Finding::InSearchOfKeys } else { Finding::Missing }
}

/// Returns true if some line with the text is undamaged, apart from the checksum and the batch before its entry.
fn has_intact_line(files: &str, text: &str) -> bool {
    for line in files.lines().filter(|line| line.ends_with(text)) {
        let entry = line.split_once(" entry ").map_or(line, |(_, entry)| entry);
        if !entry.contains(char::REPLACEMENT_CHARACTER) {
            return true;
        }
    }
    false
}

/// Returns the first of `writes` that `strings` has before an earlier one.
fn first_string_out_of_order<'a>(writes: impl Iterator<Item = &'a Write>, strings: &[String]) -> Option<&'a Write> {
    let mut previous_position = 0;
    for write in writes {
        let Some(position) = strings.iter().position(|string| *string == write.quoted_text) else { continue };
        if position < previous_position {
            return Some(write);
        }
        previous_position = position;
    }
    None
}

/// Returns the text of all files in the directories and below them.
pub fn read_all_files(dirs: &[&Path]) -> String {
    let mut text = String::new();
    for dir in dirs {
        for file in fs::read_dir(dir).unwrap() {
            let path = file.unwrap().path();
            if path.is_dir() {
                text += &read_all_files(&[&path]);
                continue;
            }

            // A log file ends with zero bytes, which the node has reserved.
            let bytes = fs::read(&path).unwrap();
            let used_bytes = bytes.split(|byte| *byte == 0).next().unwrap_or_default();
            text += &String::from_utf8_lossy(used_bytes);
            text.push('\n');
        }
    }
    text
}
