//! Draws rows on a terminal. Rows whose counts can still grow stay at the bottom and are redrawn in place.
//!
//! None of the escape sequences changes a terminal mode, so the terminal stays usable even if the program is killed.

use raft_lab::event::{Event, Fact, Source, paint};
use raft_lab::text::{TimeOfDay, lasting};
use raft_lab::types::NodeId;

use super::rows::{Beats, Rows, WatchRow};
use super::story_faults::{StoryFaults, fault_of};
use crate::reach::faults::joined;
use crate::reach::feed::WatchedLine;
use crate::terminal::screen::Screen;
use crate::terminal::width::{columns_of, wrap};

/// The width of the time and the space after it, in characters: `12:00:07 `.
const TIME: usize = 9;
/// A row has at least this much text, however narrow the terminal is.
const LEAST: usize = 20;

#[derive(Default)]
pub struct LiveRows {
    rows: Rows,
    colors: bool,
    /// A row that stays below all others.
    footer: Option<String>,
    /// The widths of the rows that will be rewritten. The cursor is in the line below them: so the prompt after Ctrl-C,
    /// messages on standard error and what the user types have a line of their own.
    standing: Vec<usize>,
}

impl LiveRows {
    pub fn new(colors: bool, footer: Option<String>) -> LiveRows {
        LiveRows { colors, footer, ..LiveRows::default() }
    }

    /// Takes a line for the next [`LiveRows::write`].
    pub fn push(&mut self, line: &WatchedLine) {
        self.rows.push(line);
    }

    /// Takes a line that is not shown. A later row may need its strings.
    pub fn skip(&mut self, line: &WatchedLine) {
        self.rows.skip(line);
    }

    /// Takes a message of this program.
    pub fn say(&mut self, message: &str) {
        self.rows.push_text(WatchRow::Message(message.to_string()));
    }

    /// Ends the counts, because a message follows on standard error.
    pub fn make_way(&mut self) {
        self.rows.end_counts();
    }

    /// The user has typed a line, so the cursor has moved. The rows above that line stay as they are.
    pub fn keep_above_input(&mut self) {
        if !std::mem::take(&mut self.standing).is_empty() {
            self.rows.forget_counts();
        }
    }

    /// The text that brings the terminal up to date.
    pub fn write(&mut self, screen: Screen) -> String {
        let mut done = String::new();
        self.rows.take().iter().for_each(|row| self.push_row(&mut done, row, screen.width));
        let (widths, standing): (Vec<usize>, Vec<String>) = self.standing_rows(screen).into_iter().unzip();
        let old = std::mem::replace(&mut self.standing, widths);
        // In a terminal that is narrower now they may take more lines, so they are not rewritten.
        if old.is_empty() || !screen.rewrites || old.iter().any(|columns| *columns > screen.width) {
            done + &standing.concat()
        } else if done.is_empty() && old.len() == standing.len() {
            // The cursor returns to its place, after what the user is typing.
            format!("\x1b7\x1b[{}A\r\x1b[K{}\x1b8", old.len(), standing.join("\x1b[K"))
        } else {
            format!("\x1b[{}A\r\x1b[J{done}{}", old.len(), standing.concat())
        }
    }

    fn push_row(&self, out: &mut String, row: &WatchRow, width: usize) {
        let (event, words) = match row {
            WatchRow::Event { nodes, event } => (event, words(nodes, event)),
            WatchRow::Removed { event, entries, why } => {
                let (role, term) = (event.role.letter(), event.term);
                (event, format!("{} {role} t{term} TRUNCATE {entries}: {why}", event.node))
            }
            WatchRow::Beats(beats) => (&beats.event, words_of_beats(beats)),
            WatchRow::Faults(faults) => (&faults.last, words_of_faults(faults)),
            WatchRow::Text(text) => return out.push_str(&format!("{text}\n")),
            // The terminal wraps a message, so that a path or a command in it can be copied.
            WatchRow::Message(text) => return out.push_str(&format!("-- {text}\n")),
        };
        // A long row goes on in the next lines, after the column of times.
        let lines = wrap(&words, width.saturating_sub(TIME).max(LEAST));
        out.push_str(&self.with_time(event, &lines.join(&format!("\n{:TIME$}", ""))));
    }

    /// The rows that will be rewritten, with their widths. Each is cut to one line.
    fn standing_rows(&self, Screen { width, rewrites }: Screen) -> Vec<(usize, String)> {
        if !rewrites || width <= TIME {
            return Vec::new();
        }
        let faults = self.rows.faults().map(|faults| (&faults.last, words_of_faults(faults)));
        let beats = self.rows.beats().iter().map(|beats| (&beats.event, words_of_beats(beats)));
        let counts = faults.into_iter().chain(beats).map(|(event, words)| {
            let text = wrap(&words, width - TIME).swap_remove(0);
            (TIME + columns_of(&text), self.with_time(event, &text))
        });
        let footer = self.footer.iter().map(|footer| wrap(&format!("-- {footer}"), width).swap_remove(0));
        counts.chain(footer.map(|text| (columns_of(&text), text + "\n"))).collect()
    }

    fn with_time(&self, event: &Event, words: &str) -> String {
        let row = format!("{} {words}", &TimeOfDay(event.at).to_string()[..TIME - 1]);
        if !self.colors {
            return row + "\n";
        }
        let mut painted = String::new();
        paint::push_line(&mut painted, event, &row);
        painted
    }
}

/// `node_1, node_3 F t2 APPEND 5@2 "SET 5"`
fn words(nodes: &[NodeId], event: &Event) -> String {
    let words = format!("{} {}", joined(nodes), event.in_short());
    match event.fact {
        // A follower gets all its entries from the leader, so the row does not say it.
        Fact::Append { source: Source::Leader(leader), .. } => {
            words.strip_suffix(&format!(" from leader {leader}")).unwrap_or(&words).to_string()
        }
        Fact::Term { from, .. } => words.replacen(&format!("t{from} -> t{}: ", event.term), "", 1),
        _ => words,
    }
}

/// `node_3 L t2 HEARTBEAT 23 in 44 s, sent to node_1, node_2`
fn words_of_beats(beats: &Beats) -> String {
    let Beats { event, count, lasted, .. } = beats;
    let (words, topic) = (event.in_short(), event.fact.topic());
    let counted = format!("{topic} {count} in {},", lasting(*lasted));
    format!("{} {}", event.node, if *count > 1 { words.replacen(topic, &counted, 1) } else { words })
}

/// `node_1, node_2, node_3 FAULT 74 lines, last: heal`
fn words_of_faults(StoryFaults { nodes, last, count }: &StoryFaults) -> String {
    match fault_of(last) {
        Some(fault) if *count > 1 => {
            format!("{} FAULT {count} lines, last: {fault}", joined(&Vec::from_iter(nodes.clone())))
        }
        _ => words(&[last.node], last),
    }
}
