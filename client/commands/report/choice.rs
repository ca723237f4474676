//! Chooses the report's examples among those of several runs. It keeps only the formatted table of each, so the runs
//! need not be in memory together.

use std::collections::BTreeMap;

use raft_lab::verify::logs::{Logs, check_properties};

use super::table::format_table;
use crate::commands::columns::table::{RowFilter, Table};
use crate::commands::verify::checklist::{Example, Flaw, Topic, find_examples};
use crate::commands::verify::verdict::{Outcome, judge_run};

#[derive(Default)]
pub struct Choice {
    by_topic: BTreeMap<Topic, Chosen>,
}

pub struct Chosen {
    pub example: Example,
    pub table_html: String,
    pub run_name: String,
    pub outcome: Outcome,
    /// The last line of `client verify` for that run.
    pub verdict: String,
}

/// The smallest is the best. The fields are compared from top to bottom.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Rank {
    does_not_pass: bool,
    flaw: Option<Flaw>,
}

impl Rank {
    const BEST: Rank = Rank { does_not_pass: false, flaw: None };

    fn new(outcome: Outcome, example: &Example) -> Rank {
        Rank { does_not_pass: outcome != Outcome::Pass, flaw: example.flaw }
    }
}

impl Choice {
    pub fn get(&self, topic: Topic) -> Option<&Chosen> {
        self.by_topic.get(&topic)
    }

    fn rank(&self, topic: Topic) -> Option<Rank> {
        self.get(topic).map(|chosen| Rank::new(chosen.outcome, &chosen.example))
    }

    /// Returns true if no further run can change the choice.
    pub fn is_final(&self) -> bool {
        Topic::ALL.into_iter().all(|topic| self.rank(topic) == Some(Rank::BEST))
    }

    /// Takes each example of the run that is better than the chosen one. Offer the newest run first.
    pub fn offer(&mut self, logs: &Logs, run_name: &str) {
        let verdict = judge_run(logs, &check_properties(logs));
        let outcome = verdict.outcome;

        let mut better_examples = Vec::new();
        for (topic, finding) in find_examples(logs) {
            if let Ok(example) = finding
                && self.rank(topic).is_none_or(|rank| Rank::new(outcome, &example) < rank)
            {
                better_examples.push((topic, example));
            }
        }
        if better_examples.is_empty() {
            return;
        }

        let table = Table::new(logs, &RowFilter::NONE);
        for (topic, example) in better_examples {
            let table_html = format_table(&table, &example);
            let run_name = run_name.to_string();
            self.by_topic
                .insert(topic, Chosen { example, table_html, run_name, outcome, verdict: verdict.to_string() });
        }
    }
}
