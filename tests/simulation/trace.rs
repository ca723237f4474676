//! The story of a run: the lines of all nodes, and the scheduler's actions.

use std::collections::VecDeque;
use std::fmt::Write;

use crate::event::Event;

use super::profile::Micros;

/// How many lines the report of a failure shows.
const DEFAULT_CAPACITY: usize = 60;

enum Line {
    Event(Event),
    Note(Micros, String),
}

/// The last lines; if `verbose`, all of them go to standard output.
pub struct Trace {
    /// A person reads along. Then the story also has what clients say.
    pub verbose: bool,
    capacity: usize,
    lines: VecDeque<Line>,
}

impl Trace {
    pub fn new(verbose: bool) -> Trace {
        Trace { verbose, capacity: DEFAULT_CAPACITY, lines: VecDeque::with_capacity(DEFAULT_CAPACITY + 1) }
    }

    /// Keeps all lines.
    pub fn unbounded() -> Trace {
        Trace { capacity: usize::MAX, ..Trace::new(false) }
    }

    /// The nodes' kept events.
    pub fn events(&self) -> impl Iterator<Item = &Event> {
        self.lines.iter().filter_map(|line| match line {
            Line::Event(event) => Some(event),
            Line::Note(..) => None,
        })
    }

    pub fn add_event(&mut self, event: Event) {
        self.add(Line::Event(event));
    }

    pub fn add_note(&mut self, time: Micros, text: String) {
        self.add(Line::Note(time, text));
    }

    fn add(&mut self, line: Line) {
        if self.verbose {
            println!("{}", line.text());
        }
        // Formatting costs more than the run itself, so it waits until a reader wants it.
        if self.lines.len() == self.capacity {
            self.lines.pop_front();
        }
        self.lines.push_back(line);
    }

    pub fn last_lines(&self) -> String {
        let mut text = String::new();
        for line in &self.lines {
            // Writing to a String cannot fail.
            let _ = writeln!(text, "    {}", line.text());
        }
        text
    }
}

impl Line {
    fn text(&self) -> String {
        match self {
            Line::Event(event) => event.to_string(),
            Line::Note(time, text) => format!("{:>4}.{:06} s -- {text}", time / 1_000_000, time % 1_000_000),
        }
    }
}
