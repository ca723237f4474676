//! The complete response to a client request. It consists of one or more protocol lines, each of which is an
//! [`Answer`].

use std::sync::mpsc::Sender;

use crate::requests::queries::Lines;
use crate::wire::client::Answer;

pub enum Reply {
    /// A single line.
    Answer(Answer),
    /// Several lines, such as one part of a long list of keys. `Lines` is an iterator that generates them on demand.
    Page(Lines),
    /// The line `ok fault`, sent before an injected pause or crash. The connection's thread signals on the channel once
    /// it has written the line, so that the fault can start.
    FaultAck(Sender<()>),
}

impl From<Answer> for Reply {
    fn from(answer: Answer) -> Reply {
        Reply::Answer(answer)
    }
}

impl Reply {
    /// Creates a multi-line reply that consists of `lines`, followed by the closing line `end`.
    pub fn list(lines: impl Iterator<Item = Answer> + Send + 'static, end: Answer) -> Reply {
        Reply::Page(Box::new(lines.chain([end])))
    }
}
