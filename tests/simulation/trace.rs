//! The trace of a simulation run: the log lines of all nodes, and notes on the simulator's actions.
//!
//! A note looks like this: `1.250000 s -- node_2 crashes: killed`.

use std::collections::VecDeque;

use crate::event::Event;

use super::profile::Micros;

/// The number of lines that a trace keeps by default. A failure report shows these lines.
const DEFAULT_CAPACITY: usize = 60;

/// A log line of a node, or a note. It is stored unformatted, because formatting all lines would take longer than the
/// run itself.
enum Line {
    Event(Event),
    Note(Micros, String),
}

/// A ring buffer of the most recent lines.
pub struct Trace {
    /// If true, each line is also printed to standard output, and the simulator adds notes on requests and replies.
    pub verbose: bool,
    capacity: usize,
    lines: VecDeque<Line>,
}

impl Trace {
    pub fn new(verbose: bool) -> Trace {
        Trace { verbose, capacity: DEFAULT_CAPACITY, lines: VecDeque::with_capacity(DEFAULT_CAPACITY) }
    }

    /// Creates a trace that keeps all lines.
    pub fn unbounded() -> Trace {
        Trace { verbose: false, capacity: usize::MAX, lines: VecDeque::new() }
    }

    /// Returns the nodes' events that are still in the buffer.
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

        if self.lines.len() == self.capacity {
            self.lines.pop_front();
        }
        self.lines.push_back(line);
    }

    pub fn format_lines(&self) -> String {
        let mut text = String::new();
        for line in &self.lines {
            text.push_str("    ");
            text.push_str(&line.text());
            text.push('\n');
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
