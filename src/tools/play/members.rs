//! Parses the command arguments in a story: nodes, links, messages and strings.
//!
//! ```text
//! crash 1 node_2       nodes, by number or by name
//! cut 1->2 *->3        one-way links; `*` is any node
//! deliver 1->2.3       the third message in flight on a link
//! partition 1 | 2 3    groups of nodes
//! append 1 "SET 5"     a node and a string
//! ```
//!
//! The arguments of an assertion (`see`, `never`) have their own parsers, which implement [`ParseClaim`].

use std::sync::Arc;

use crate::text::{QuoteScanner, TextError, Tokens, quote};
use crate::types::NodeId;
use crate::types::field::parse_node_name_or_number;

const NO_NODE_ERROR: &str = "expected a node";

/// A one-way link, as `(from, to)`.
pub type Direction = (NodeId, NodeId);

/// Selects messages in flight.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MessageSelection {
    pub links: Vec<Direction>,
    /// The 1-based position of one message on its link, or `None` for all messages.
    pub position: Option<usize>,
}

/// The nodes of the cluster, numbered from 1 up to this size. Node arguments are validated against it. It is 0 until
/// the story's `lab` command has created the cluster.
#[derive(Clone, Copy, Debug, Default)]
pub struct Members(pub u64);

impl Members {
    /// Returns true until the story has created the cluster.
    pub(super) fn is_empty(self) -> bool {
        self.0 == 0
    }

    pub fn all(self) -> Vec<NodeId> {
        (1..=self.0).map(NodeId).collect()
    }

    /// Returns all one-way links between different nodes.
    pub fn links(self) -> Vec<Direction> {
        let nodes = self.all();
        links_between(&nodes, &nodes)
    }

    /// Parses a node: `2` or `node_2`.
    pub fn node(self, word: &str) -> Result<NodeId, String> {
        let Members(size) = self;
        match parse_node_name_or_number(word) {
            Some(NodeId(number)) if number <= size => Ok(NodeId(number)),
            _ => Err(format!("expected a node, 1 to {size}, got {word:?}")),
        }
    }

    pub fn one_node(self, words: &[&str]) -> Result<NodeId, String> {
        let [word] = words else { return Err("expected one node".to_string()) };
        self.node(word)
    }

    /// Parses one or more distinct nodes.
    pub fn some_nodes(self, words: &[&str]) -> Result<Vec<NodeId>, String> {
        if words.is_empty() {
            return Err(NO_NODE_ERROR.to_string());
        }

        let mut nodes = Vec::new();
        for word in words {
            let node = self.node(word)?;
            push_distinct(&mut nodes, node)?;
        }
        Ok(nodes)
    }

    /// Parses a partition, such as `1 | 2 3`, and returns the links to cut. A node that is in no group is isolated.
    pub(crate) fn partition_links(self, text: &str) -> Result<Vec<Direction>, String> {
        let groups = self.parse_groups(text)?;

        let mut listed_nodes = Vec::new();
        for &node in groups.iter().flatten() {
            push_distinct(&mut listed_nodes, node)?;
        }
        if listed_nodes.is_empty() {
            return Err(NO_NODE_ERROR.to_string());
        }

        let share_group = |from, to| groups.iter().any(|group| group.contains(&from) && group.contains(&to));
        let mut links_to_cut = self.links();
        links_to_cut.retain(|&(from, to)| !share_group(from, to));
        Ok(links_to_cut)
    }

    /// Parses groups of nodes, in either of two forms:
    ///
    /// - `1 | 2 3`: a bar separates the groups.
    /// - `1 2,3`, as in the command `client partition`: a space separates the groups, and a comma the nodes of a group.
    fn parse_groups(self, text: &str) -> Result<Vec<Vec<NodeId>>, String> {
        let is_comma_form = text.contains(',') && !text.contains('|');
        if !is_comma_form {
            return text.split('|').map(|group| self.parse_group(group)).collect();
        }

        let mut groups = Vec::new();
        for group in text.split_whitespace() {
            groups.push(self.parse_group(group)?);
        }

        // In `1,2` or `1, 2 3`, the user may have meant the comma to separate the groups.
        let has_space_at_comma = text.contains(", ") || text.contains(" ,");
        if groups.len() < 2 || has_space_at_comma {
            return Err("expected groups of nodes, like 1 | 2 3".to_string());
        }
        Ok(groups)
    }

    fn parse_group(self, text: &str) -> Result<Vec<NodeId>, String> {
        split_list(text).into_iter().map(|word| self.node(word)).collect()
    }

    /// Parses exactly one link.
    pub fn link(self, word: &str) -> Result<Direction, String> {
        let links = self.some_links(&[word])?;
        let [link] = links[..] else { return Err(format!("expected one link, got {word:?}")) };
        Ok(link)
    }

    /// Parses one or more links: `1->2`, `*->2` or `1->*`.
    pub(crate) fn some_links(self, words: &[&str]) -> Result<Vec<Direction>, String> {
        let has_space_at_arrow = words.iter().any(|word| word.starts_with("->") || word.ends_with("->"));
        if words.len() > 1 && has_space_at_arrow {
            return Err("write the link without spaces: 1->2".to_string());
        }

        let mut links = Vec::new();
        for word in words {
            for link in self.parse_link_pattern(word)? {
                if !links.contains(&link) {
                    links.push(link);
                }
            }
        }

        if links.is_empty() {
            return Err("expected links like 1->2".to_string());
        }
        Ok(links)
    }

    /// Returns all links that a word such as `*->2` stands for.
    fn parse_link_pattern(self, word: &str) -> Result<Vec<Direction>, String> {
        let Some((from, to)) = word.split_once("->") else {
            return Err(format!("expected a link like 1->2, got {word:?}"));
        };
        let senders = self.parse_link_end(from)?;
        let receivers = self.parse_link_end(to)?;
        Ok(links_between(&senders, &receivers))
    }

    fn parse_link_end(self, word: &str) -> Result<Vec<NodeId>, String> {
        if word == "*" { Ok(self.all()) } else { Ok(vec![self.node(word)?]) }
    }

    /// Parses a message selection: `1->2 *->3` selects all messages on these links, `1->2.3` only the third on `1->2`.
    pub fn messages(self, words: &[&str]) -> Result<MessageSelection, String> {
        if let [word] = words
            && let Some((link_text, position_text)) = word.split_once('.')
        {
            let position = match position_text.parse() {
                Ok(position) if position > 0 => position,
                _ => return Err(format!("expected a message like 1->2.3, got {word:?}")),
            };
            let link = self.link(link_text)?;
            return Ok(MessageSelection { links: vec![link], position: Some(position) });
        }

        let links = self.some_links(words)?;
        Ok(MessageSelection { links, position: None })
    }

    /// Parses a node and at least one string: `1 "SET 5"`. A one-word string needs no quotation marks.
    pub fn strings(self, arguments: &str) -> Result<(NodeId, Vec<Arc<str>>), String> {
        let Some((node_text, strings_text)) = arguments.trim().split_once(char::is_whitespace) else {
            return Err("expected a node and a string: 1 \"SET 5\"".to_string());
        };
        let strings = parse_strings(strings_text.trim_start()).map_err(error_text)?;
        let node = self.node(node_text.trim_end_matches(','))?;
        Ok((node, strings))
    }

    /// Parses a node and exactly one string.
    pub fn string(self, arguments: &str) -> Result<(NodeId, Arc<str>), String> {
        let (node, strings) = self.strings(arguments)?;
        if let [string] = strings.as_slice() {
            return Ok((node, string.clone()));
        }

        // The user has probably forgotten the quotation marks, so the error shows the arguments with them.
        let NodeId(node_number) = node;
        let quoted = quote(&strings.join(" "));
        Err(format!("expected one string: {node_number} {quoted}"))
    }
}

/// Returns the link from each sender to each receiver, except from a node to itself.
fn links_between(senders: &[NodeId], receivers: &[NodeId]) -> Vec<Direction> {
    let mut links = Vec::new();
    for &from in senders {
        for &to in receivers {
            if from != to {
                links.push((from, to));
            }
        }
    }
    links
}

/// Appends `node` to `nodes`. Fails if it is already there.
fn push_distinct(nodes: &mut Vec<NodeId>, node: NodeId) -> Result<(), String> {
    if nodes.contains(&node) {
        return Err(format!("{node} is given twice"));
    }
    nodes.push(node);
    Ok(())
}

/// Parses one or more strings. Each is either quoted or a single word.
fn parse_strings(text: &str) -> Result<Vec<Arc<str>>, TextError> {
    let mut tokens = Tokens::new(text);
    let mut strings = Vec::new();
    loop {
        let next_word = tokens.peek();
        let is_bare_word = !next_word.is_empty() && !next_word.starts_with('"');
        // "the string" is the name that an error message uses for this argument.
        let string =
            if is_bare_word { Arc::from(tokens.word("the string")?) } else { Arc::from(tokens.string("the string")?) };
        strings.push(string);

        if tokens.is_empty() {
            return Ok(strings);
        }
    }
}

/// A parser for a claim. raft-lab's nodes and students' nodes print different output, so each kind has its own claim
/// type.
pub trait ParseClaim: Sized {
    /// Parses the text after the keyword: `never` if `is_never` is true, otherwise `see`. `strings` lists the strings
    /// that the story has used so far, or is `None` to allow any string.
    fn parse(is_never: bool, text: &str, members: Members, strings: Option<&[Arc<str>]>) -> Result<Self, String>;
}

pub fn error_text(error: TextError) -> String {
    error.to_string()
}

/// Splits a list such as `1, 2 3` at whitespace and commas.
pub(super) fn split_list(text: &str) -> Vec<&str> {
    let is_separator = |c: char| c.is_whitespace() || c == ',';
    text.split(is_separator).filter(|word| !word.is_empty()).collect()
}

/// Splits a line at whitespace, except inside a quoted string. Punctuation stays attached to its word.
pub(super) fn split_words(line: &str) -> impl Iterator<Item = &str> + Clone {
    let mut quote_scanner = QuoteScanner::default();
    let is_separator = move |c: char| {
        let is_inside_quotes = quote_scanner.step(c);
        c.is_whitespace() && !is_inside_quotes
    };
    line.split(is_separator).filter(|word| !word.is_empty())
}
