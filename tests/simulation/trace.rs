//! The story of a run: the lines of all nodes, and the scheduler's actions.

use std::collections::VecDeque;
use std::fmt::Write;

use crate::event::Event;

use super::profile::Micros;

/// How many lines the report of a failure shows.
const KEPT: usize = 60;

enum Line {
    Event(Event),
    Note(Micros, String),
}

/// The last lines; if `aloud`, all of them go to standard output.
pub struct Chronicle {
    /// A person reads along. Then the story also has what clients say.
    pub aloud: bool,
    keeps: usize,
    lines: VecDeque<Line>,
}

impl Chronicle {
    pub fn new(aloud: bool) -> Chronicle {
        Chronicle { aloud, keeps: KEPT, lines: VecDeque::with_capacity(KEPT + 1) }
    }

    /// Keeps all lines.
    pub fn whole() -> Chronicle {
        Chronicle { keeps: usize::MAX, ..Chronicle::new(false) }
    }

    /// The nodes' kept events.
    pub fn events(&self) -> impl Iterator<Item = &Event> {
        self.lines.iter().filter_map(|line| match line {
            Line::Event(event) => Some(event),
            Line::Note(..) => None,
        })
    }

    pub fn report(&mut self, event: Event) {
        self.add(Line::Event(event));
    }

    pub fn note(&mut self, at: Micros, text: String) {
        self.add(Line::Note(at, text));
    }

    fn add(&mut self, line: Line) {
        if self.aloud {
            println!("{}", line.text());
        }
        // Formatting costs more than the run itself, so it waits until a reader wants it.
        if self.lines.len() == self.keeps {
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
            Line::Note(at, text) => format!("{:>4}.{:06} s -- {text}", at / 1_000_000, at % 1_000_000),
        }
    }
}
