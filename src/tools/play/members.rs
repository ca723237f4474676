//! Parses the command arguments in a *story*, a script that drives a cluster: nodes, links, messages and strings.

use std::sync::Arc;

use crate::text::{Strings, TextError, Tokens, quote};
use crate::types::NodeId;
use crate::types::field::named_node;

/// A one-way link, as `(from, to)`.
pub type Direction = (NodeId, NodeId);

/// Selects messages in flight: all on these links, or only the one at this 1-based position on its link.
pub type Messages = (Vec<Direction>, Option<usize>);

/// The nodes of the cluster, numbered from 1 up to this size. Node arguments are validated against it. It is 0 until
/// the story's `lab` command has created the cluster.
#[derive(Clone, Copy, Debug, Default)]
pub struct Members(pub u64);

impl Members {
    pub fn all(self) -> Vec<NodeId> {
        (1..=self.0).map(NodeId).collect()
    }

    /// Returns all one-way links between different nodes.
    pub fn links(self) -> Vec<Direction> {
        let pairs = self.all().into_iter().flat_map(|from| self.all().into_iter().map(move |to| (from, to)));
        pairs.filter(|(from, to)| from != to).collect()
    }

    /// Parses a node: `2` or `node_2`.
    pub fn node(self, word: &str) -> Result<NodeId, String> {
        let id = named_node(word).filter(|id| id.0 <= self.0);
        id.ok_or_else(|| format!("expected a node, 1 to {}, got {word:?}", self.0))
    }

    pub fn one_node(self, words: &[&str]) -> Result<NodeId, String> {
        let [word] = words else { return Err("expected one node".to_string()) };
        self.node(word)
    }

    /// Parses one or more distinct nodes.
    pub fn some_nodes(self, words: &[&str]) -> Result<Vec<NodeId>, String> {
        if words.is_empty() {
            return Err("expected a node".to_string());
        }
        let mut nodes = Vec::new();
        for word in words {
            let id = self.node(word)?;
            if nodes.contains(&id) {
                return Err(format!("{id} is given twice"));
            }
            nodes.push(id);
        }
        Ok(nodes)
    }

    /// Parses a partition, and returns the links to cut. The groups are written `1 | 2 3`, or `1 2,3` as in the command
    /// `client partition`. A node that is in no group is isolated.
    pub fn partition_links(self, text: &str) -> Result<Vec<Direction>, String> {
        let parse_group = |group: &str| {
            let words = group.split(|c: char| c.is_whitespace() || c == ',');
            words.filter(|word| !word.is_empty()).map(|word| self.node(word)).collect::<Result<Vec<_>, _>>()
        };
        let groups: Vec<Vec<NodeId>> = match text.contains('|') || !text.contains(',') {
            true => text.split('|').map(parse_group).collect::<Result<_, _>>()?,
            false => text.split_whitespace().map(parse_group).collect::<Result<_, _>>()?,
        };
        let is_ambiguous = text.contains(',')
            && !text.contains('|')
            && (groups.len() < 2 || text.contains(", ") || text.contains(" ,"));
        if is_ambiguous {
            return Err("expected groups of nodes, like 1 | 2 3".to_string());
        }
        let names: Vec<String> = groups.iter().flatten().map(ToString::to_string).collect();
        // Reject an empty partition, and a node that is listed twice.
        self.some_nodes(&names.iter().map(String::as_str).collect::<Vec<_>>())?;
        let group_of = |id| groups.iter().position(|group| group.contains(&id));
        let is_cut = |link: &Direction| group_of(link.0).is_none() || group_of(link.0) != group_of(link.1);
        Ok(self.links().into_iter().filter(is_cut).collect())
    }

    /// Parses exactly one link.
    pub fn link(self, word: &str) -> Result<Direction, String> {
        let [link] = self.some_links(&[word])?[..] else { return Err(format!("expected one link, got {word:?}")) };
        Ok(link)
    }

    /// Parses one or more links: `1->2`, `*->2` or `1->*`.
    pub fn some_links(self, words: &[&str]) -> Result<Vec<Direction>, String> {
        if words.len() > 1 && words.iter().any(|word| word.starts_with("->") || word.ends_with("->")) {
            return Err("write the link without spaces: 1->2".to_string());
        }
        let mut links = Vec::new();
        for word in words {
            let (from, to) = word.split_once("->").ok_or_else(|| format!("expected a link like 1->2, got {word:?}"))?;
            let parse_end = |end: &str| if end == "*" { Ok(None) } else { self.node(end).map(Some) };
            let (from, to) = (parse_end(from)?, parse_end(to)?);
            let end_matches = |end: Option<NodeId>, id| end.is_none_or(|end| end == id);
            let selected = self.links().into_iter().filter(|link| end_matches(from, link.0) && end_matches(to, link.1));
            links.extend(selected.filter(|link| !links.contains(link)).collect::<Vec<_>>());
        }
        if links.is_empty() { Err("expected links like 1->2".to_string()) } else { Ok(links) }
    }

    /// Parses a message selection: `1->2 *->3` selects all messages on these links, `1->2.3` only the third on `1->2`.
    pub fn messages(self, words: &[&str]) -> Result<Messages, String> {
        let [word] = words else { return Ok((self.some_links(words)?, None)) };
        let Some((link, position)) = word.split_once('.') else { return Ok((self.some_links(words)?, None)) };
        let position = position.parse().ok().filter(|position| *position > 0);
        let position = position.ok_or_else(|| format!("expected a message like 1->2.3, got {word:?}"))?;
        Ok((vec![self.link(link)?], Some(position)))
    }

    /// Parses a node and at least one string: `1 "SET 5"`. A one-word string needs no quotation marks.
    pub fn strings(self, rest: &str) -> Result<(NodeId, Vec<Arc<str>>), String> {
        let rest = rest.trim();
        let (node, text) = rest.split_once(char::is_whitespace).ok_or("expected a node and a string: 1 \"SET 5\"")?;
        let (mut tokens, mut strings) = (Tokens::new(text.trim_start()), Vec::new());
        while strings.is_empty() || !tokens.is_empty() {
            let string = match tokens.peek() {
                word if word.is_empty() || word.starts_with('"') => tokens.string("the string").map_err(error_text)?,
                _ => tokens.word("the string").map_err(error_text)?.into(),
            };
            strings.push(string.into());
        }
        Ok((self.node(node.trim_end_matches(','))?, strings))
    }

    /// Parses a node and exactly one string.
    pub fn string(self, rest: &str) -> Result<(NodeId, Arc<str>), String> {
        match self.strings(rest)? {
            (node, strings) if strings.len() == 1 => Ok((node, strings[0].clone())),
            (node, strings) => Err(format!("expected one string: {} {}", node.0, quote(&strings.join(" ")))),
        }
    }
}

/// A parser for a *claim*: a `see` or `never` assertion about the nodes' output. raft-lab's nodes and students' nodes
/// print different output, so each kind has its own claim type.
pub trait ReadClaim: Sized {
    /// Parses the text after the keyword: `never` if `is_never` is true, otherwise `see`. `strings` lists the strings
    /// that the story has used so far, or is `None` to allow any string.
    fn read(is_never: bool, text: &str, members: Members, strings: Option<&[Arc<str>]>) -> Result<Self, String>;
}

pub fn error_text(error: TextError) -> String {
    error.to_string()
}

/// Splits a line into words, keeping a trailing `:` or `,`. A quoted string is one word.
pub fn words(line: &str) -> impl Iterator<Item = &str> + Clone {
    // `Strings` tracks quotation marks: `step` returns true while inside a quoted string.
    let mut strings = Strings::default();
    let is_separator = move |c: char| !strings.step(c) && c.is_whitespace();
    line.split(is_separator).filter(|word| !word.is_empty())
}
