//! The result of checking a claim.
//!
//! A `see` claim requires a matching output line, and a `never` claim forbids one. With `judge:`, as in
//! `never judge: election-safety`, they require or forbid a violation of a Raft safety property instead.

use crate::tools::verify::property::Property;
use crate::types::NodeId;

/// The result of checking a claim. Lines are identified by their index in the run.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Finding {
    /// The claim holds, and these lines are the evidence.
    Holds(Vec<usize>),
    /// A `see` claim failed: `node` (or any node or client, if `None`) has no matching line. `nearest` is the line
    /// that matches the most words of the claim.
    Missing { node: Option<NodeId>, nearest: Option<usize> },
    /// A `never` claim failed: the forbidden line appeared, at this index.
    Occurred(usize),
    /// A `see judge:` claim failed: it expects a violation, but the run kept this property.
    NotViolated(Property),
    /// A `never judge:` claim failed: these lines violate the property, and the text explains how.
    Violated(Vec<usize>, String),
}

impl Finding {
    /// Returns the lines that decide the claim, or else the closest line.
    pub fn lines(&self) -> impl Iterator<Item = usize> {
        let lines: &[usize] = match self {
            Finding::Holds(lines) | Finding::Violated(lines, _) => lines,
            Finding::Occurred(line) | Finding::Missing { nearest: Some(line), .. } => std::slice::from_ref(line),
            Finding::NotViolated(_) | Finding::Missing { nearest: None, .. } => &[],
        };
        lines.iter().copied()
    }

    /// Returns the reason why the claim fails, or `None` if it holds. `line_text` looks up a line by its index.
    pub fn failure_reason<'a>(&self, line_text: impl Fn(usize) -> &'a str) -> Option<String> {
        match self {
            Finding::Holds(_) => None,
            Finding::Missing { node, nearest } => {
                let problem = match node {
                    Some(node) => format!("{node} logged no matching line"),
                    None => "no matching line".to_string(),
                };
                match nearest {
                    Some(line) => Some(format!("{problem}; closest line: {}", line_text(*line))),
                    None => Some(problem),
                }
            }
            Finding::Occurred(line) => Some(format!("found a matching line: {}", line_text(*line))),
            Finding::NotViolated(property) => Some(format!("nothing breaks {}", property.short_name())),
            Finding::Violated(_, reason) => Some(reason.clone()),
        }
    }
}
