//! The transcript commands that send client requests. `mod.rs` describes each command.
//!
//! The output shows each reply after a label that describes the request. For request 5 of session A, the label is
//! `A 5 "x"`:
//!
//! ```text
//! node_1 answers A 5 "x": session-expired
//! ```

use super::commands::{Interpreter, parse_number};
use crate::text::Tokens;
use crate::types::{ClientId, Command, KeyWrite, LOG_KEY, NodeId, Session, WriteKind};

/// The arguments of a write, such as `1 A 5 "x" "y"`.
struct WriteArguments {
    node: NodeId,
    session: Option<Session>,
    /// The session's name and the request's number, as in `A 5 `. It is empty without a session.
    label_prefix: String,
    strings: Vec<String>,
}

impl Interpreter {
    /// Runs a client command. `arguments` is the rest of its line. Returns `Ok(false)` for any other command.
    pub fn execute_client_command(&mut self, command: &str, arguments: &str) -> Result<bool, String> {
        let words: Vec<&str> = arguments.split_whitespace().collect();
        match command {
            "session" => self.open_session(&words)?,
            "append" => self.append(arguments)?,
            "put" => self.write_key(WriteKind::Put, arguments)?,
            "append-to" => self.write_key(WriteKind::Append, arguments)?,
            "append-many" => self.append_many(arguments)?,
            "crowd" => self.append_from_many_clients(&words)?,
            "read" => self.read(arguments, 1)?,
            "read-many" => {
                let (node, count) = arguments.split_once(' ').unwrap_or((arguments, ""));
                self.read(node, parse_number(count)?)?;
            }
            _ => return Ok(false),
        }
        Ok(true)
    }

    /// Handles `session A 1`, which opens session A at node_1. A real client puts a random *nonce* in its id. Here the
    /// nonce is the session's name, read as a hexadecimal number, so that the id shows it: `1-000000000000000a`.
    fn open_session(&mut self, words: &[&str]) -> Result<(), String> {
        let [name, node] = words else { return Err("expected: A 1".to_string()) };
        let nonce = u64::from_str_radix(name, 16).map_err(|_| "a session name must be a letter from A to F")?;
        let id = self.members().node(node)?;
        let client = self.new_client_id(id, nonce);

        self.output.push(format!("{name} is {client}"));
        self.sessions.insert(name.to_string(), client);
        Ok(())
    }

    /// Returns the id of a new session at the node.
    ///
    /// `born` is a log index from before the session's first request. The state machine evicts old sessions, and uses
    /// this index to tell a new session from an evicted one.
    fn new_client_id(&mut self, id: NodeId, nonce: u64) -> ClientId {
        ClientId { born: self.cluster.node(id).store.last_applied(), nonce }
    }

    /// Handles `append 1 "x"` and `append 1 A 5 "x"`.
    fn append(&mut self, arguments: &str) -> Result<(), String> {
        let WriteArguments { node, session, label_prefix, strings } = self.parse_write_arguments(arguments)?;
        let [text] = &strings[..] else { return Err("expected one string".to_string()) };

        let label = format!("{label_prefix}{text:?}");
        self.propose(node, vec![(label, append_command(session, text))])
    }

    /// Handles `put` and `append-to`. In `put 1 "a" "cat" "dog"`, "a" is the key and the other strings are the values.
    fn write_key(&mut self, kind: WriteKind, arguments: &str) -> Result<(), String> {
        let WriteArguments { node, session, label_prefix, strings } = self.parse_write_arguments(arguments)?;
        let (key, values) = strings.split_first().ok_or("expected a key")?;

        let values = values.iter().map(|value| value.as_str().into()).collect();
        let write = KeyWrite { kind, key: key.as_str().into(), values, legacy_quoting: false };
        let command = Command::Write { session, write: write.into() };

        let label = format!("{label_prefix}{}", command.display_text());
        self.propose(node, vec![(label, command)])
    }

    /// `1 "x"` sends "x" to node_1 without a session. `1 A 5 "x" "y"` sends two strings as request 5 of session A.
    fn parse_write_arguments(&self, arguments: &str) -> Result<WriteArguments, String> {
        let first_quote = arguments.find('"').ok_or("the strings must be quoted")?;
        let (before_strings, quoted_strings) = arguments.split_at(first_quote);

        let mut tokens = Tokens::new(quoted_strings);
        let mut strings = Vec::new();
        while !tokens.is_empty() {
            let string = tokens.string("a string").map_err(|error| error.to_string())?;
            strings.push(string.into_owned());
        }

        let words: Vec<&str> = before_strings.split_whitespace().collect();
        match words[..] {
            [node] => {
                let node = self.members().node(node)?;
                Ok(WriteArguments { node, session: None, label_prefix: String::new(), strings })
            }
            [node, name, seq] => {
                let client = *self.sessions.get(name).ok_or("no such session")?;
                let session = Session { client, seq: parse_number(seq)? };
                let node = self.members().node(node)?;
                Ok(WriteArguments { node, session: Some(session), label_prefix: format!("{name} {seq} "), strings })
            }
            _ => Err("expected: 1 \"x\" or 1 A 5 \"x\"".to_string()),
        }
    }

    /// Handles `append-many 1 100 "x"`, which appends "x1" to "x100" at node_1. `append-many 1 A 100 "x"` sends them
    /// as requests 1 to 100 of session A.
    fn append_many(&mut self, arguments: &str) -> Result<(), String> {
        let (before_text, after_quote) = arguments.split_once(" \"").ok_or("the text must be quoted")?;
        let text_prefix = after_quote.strip_suffix('"').ok_or("the text must end with a quote")?;
        let words: Vec<&str> = before_text.split(' ').collect();
        let (node, session_name, count) = match words[..] {
            [node, count] => (node, None, count),
            [node, name, count] => (node, Some(name), count),
            _ => return Err("expected: 1 100 \"x\" or 1 A 100 \"x\"".to_string()),
        };

        let mut requests = Vec::new();
        for seq in 1..=parse_number(count)? {
            let text = format!("{text_prefix}{seq}");
            let session = session_name.map(|name| Session { client: self.sessions[name], seq });
            let label = match session_name {
                Some(name) => format!("{name} {seq} {text:?}"),
                None => format!("{text:?}"),
            };
            requests.push((label, append_command(session, &text)));
        }
        let id = self.members().node(node)?;
        self.propose(id, requests)
    }

    /// Handles `crowd 1 1024`, in which 1024 clients each open a session and append one string at node_1.
    fn append_from_many_clients(&mut self, words: &[&str]) -> Result<(), String> {
        let [node, count] = words else { return Err("expected: 1 1024".to_string()) };
        let id = self.members().node(node)?;

        let mut requests = Vec::new();
        for client_number in 1..=parse_number(count)? {
            // The offset keeps these nonces distinct from those of the sessions A to F.
            let session = Session { client: self.new_client_id(id, 0x1000 + client_number), seq: 1 };
            let text = format!("crowd {client_number}");
            let command = append_command(Some(session), &text);
            requests.push((text, command));
        }
        self.propose(id, requests)
    }

    /// Submits write requests to a node. Each request is a label and a command.
    fn propose(&mut self, id: NodeId, requests: Vec<(String, Command)>) -> Result<(), String> {
        let labelled =
            requests.into_iter().map(|(label, command)| (format!("{id} answers {label}"), command)).collect();
        self.run_and_show(|cluster| cluster.propose(id, labelled))
    }

    /// Sends `count` concurrent reads. The arguments `1 "a"` read the key "a" at node_1. Without a key, they read
    /// `LOG_KEY`, under which the state machine stores the strings of all `append` commands.
    fn read(&mut self, arguments: &str, count: u64) -> Result<(), String> {
        let (node, key) = match arguments.split_once(" \"") {
            Some((node, key)) => (node, key.strip_suffix('"').ok_or("the key must end with a quote")?),
            None => (arguments, ""),
        };
        let id = self.members().node(node)?;
        let (key, label) = match key {
            "" => (LOG_KEY, "read".to_string()),
            key => (key, format!("read {key:?}")),
        };

        let mut reads = Vec::new();
        for read_number in 1..=count {
            let number_suffix = if count > 1 { format!(" {read_number}") } else { String::new() };
            reads.push((format!("{id} answers {label}{number_suffix}"), key.to_string()));
        }
        self.run_and_show(|cluster| cluster.read(id, reads))
    }
}

fn append_command(session: Option<Session>, text: &str) -> Command {
    Command::Append { session, text: text.into() }
}
