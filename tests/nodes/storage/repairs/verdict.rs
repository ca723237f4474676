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
    /// A value that the exported file has as a comment.
    InComment,
    /// A write that is only in damaged lines or snapshots.
    Damaged,
    /// A write of another cluster, which a readmitted node's reset has put aside.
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

/// Returns each finding with the text of its write.
pub fn look_for_writes(user: &mut User, repair: Repair, files_before: &Files) -> Vec<(Finding, String)> {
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
        let was_lost_before_repair = !files_before.all_text.contains(text);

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
fn look_outside_cluster(user: &User, repair: Repair, write: &Write, files_before: &Files) -> Finding {
    let text = &write.quoted_text;
    if repair == Repair::Readmit {
        return if write.origin == Origin::OtherCluster { Finding::InOldDirectory } else { Finding::Missing };
    }

    if !files_before.intact_text.contains(text) {
        return Finding::Damaged;
    }

    let is_comment = user.shell.read_file("rescue.txt").contains(&format!("\n# value {text}\n"));
    if is_comment { Finding::InComment } else { Finding::Missing }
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

/// The contents of all files in some directories and below them.
#[derive(Default)]
pub struct Files {
    all_text: String,
    /// Without damaged lines and damaged snapshots. An accident overwrites bytes only with invalid UTF-8.
    intact_text: String,
}

impl Files {
    pub fn read(dirs: &[&Path]) -> Files {
        let mut files = Files::default();
        for dir in dirs {
            files.add_dir(dir);
        }
        files
    }

    fn add_dir(&mut self, dir: &Path) {
        for file in fs::read_dir(dir).unwrap() {
            let path = file.unwrap().path();
            if path.is_dir() {
                self.add_dir(&path);
                continue;
            }

            // A log file ends with zero bytes, which the node has reserved.
            let bytes = fs::read(&path).unwrap();
            let used_bytes = bytes.split(|byte| *byte == 0).next().unwrap_or_default();
            let text = String::from_utf8_lossy(used_bytes) + "\n";
            self.all_text += &text;

            // The checksum of a snapshot covers the whole file. A temporary file may be incomplete.
            let is_intact = |text: &&str| !text.contains(char::REPLACEMENT_CHARACTER);
            let is_snapshot = path.file_stem().is_some_and(|stem| stem == "snapshot");
            let is_temporary = path.extension().is_some_and(|extension| extension == "tmp");
            if !is_temporary && (!is_snapshot || is_intact(&text.as_ref())) {
                self.intact_text.extend(text.lines().filter(is_intact));
            }
        }
    }
}

pub fn read_all_files(dirs: &[&Path]) -> String {
    Files::read(dirs).all_text
}
