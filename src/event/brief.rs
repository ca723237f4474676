//! The *brief* form of an event, which a screen with `MARKS=off` shows. It leaves out what only `client verify` or a
//! repair needs: disk IDs, the log's checksum, and the address of a peer that has connected. Free text stays whole.
//!
//! ```text
//! PEER       node_2 connected: 10.0.0.3:1234, disk 9f3a01c2d4e5f607      full
//! PEER       node_2 connected                                            brief
//! ```

use std::borrow::Cow;

use super::{EntryText, Event, EventKind, PeerState, Reason, Span};

impl Event {
    /// Returns the event as a screen with `MARKS=off` shows it. Most events have nothing to leave out.
    pub fn brief(&self) -> Cow<'_, Event> {
        match brief_kind(&self.kind) {
            Some(kind) => Cow::Owned(Event { kind, ..*self }),
            None => Cow::Borrowed(self),
        }
    }
}

#[cfg(feature = "client")]
impl EventKind {
    /// Returns true for the START and PEER lines that only a screen with `MARKS=off` has.
    pub(crate) fn shows_marks_off(&self) -> bool {
        match self {
            EventKind::Start { marks_off, .. } => *marks_off,
            EventKind::Peer { why, .. } => *why == Reason::NONE,
            _ => false,
        }
    }
}

/// Returns `None` if there is nothing to leave out.
fn brief_kind(kind: &EventKind) -> Option<EventKind> {
    let brief = match *kind {
        EventKind::Start { size, ref settings, new_disk, snapshot, last, .. } => {
            let settings = settings.clone();
            EventKind::Start { size, settings, new_disk, snapshot, last, checksum: None, disk: None, marks_off: true }
        }

        EventKind::Peer { peer, state: PeerState::Connected, .. } => {
            EventKind::Peer { peer, state: PeerState::Connected, why: Reason::NONE, disk: None }
        }
        EventKind::Readmitted { peer, by, .. } => EventKind::Readmitted { peer, by, disk: None },

        EventKind::Append { ref span, source } => EventKind::Append { span: brief_span(span)?, source },
        EventKind::Commit { ref span } => EventKind::Commit { span: brief_span(span)? },

        EventKind::Compacted { last, bytes, entries, .. } => {
            EventKind::Compacted { last, checksum: None, bytes, entries }
        }
        EventKind::Installed { last, bytes, from, .. } => EventKind::Installed { last, checksum: None, bytes, from },

        _ => return None,
    };
    Some(brief)
}

/// Returns `None` if there is nothing to leave out.
fn brief_span(span: &Span) -> Option<Span> {
    // A range always has a checksum.
    let has_details = span.checksum.is_some() || matches!(span.last_text, EntryText::Readmit { .. });
    if !has_details {
        return None;
    }

    let first_text = brief_text(&span.first_text);
    let last_text = brief_text(&span.last_text);
    Some(Span { first_text, last_text, checksum: None, ..*span })
}

fn brief_text(text: &EntryText) -> EntryText {
    match *text {
        EntryText::Readmit { node, .. } => EntryText::Readmit { node, disk: None },
        _ => text.clone(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::event::line::tests::SAMPLE;

    fn brief_line(line: &str) -> String {
        line.parse::<Event>().unwrap().brief().to_string()
    }

    #[test]
    fn every_brief_line_lacks_the_details_and_can_be_read() {
        for line in SAMPLE.lines().skip(1) {
            let brief = line.parse::<Event>().unwrap().brief().into_owned();
            let text = brief.to_string();

            assert!(["sum=", "9f3a01c2d4e5f607", "10.0.0.3"].iter().all(|part| !text.contains(part)), "{text}");
            assert_eq!(text.parse(), Ok(brief));
            assert_eq!(brief_line(&text), text);
        }
    }

    #[test]
    fn errors_reasons_and_strings_stay_whole() {
        for text in [
            "ERROR      node_3 connected with unknown disk 9f3a01c2d4e5f607, sum=1f3c09aa",
            "PEER       node_3 offline: 10.0.0.3:1234: connection refused",
            r#"COMMIT     2@1 "grün, disk 9f3a01c2d4e5f607 sum=1f3c09aa #14qztk""#,
            r#"COMMIT     2@1 put "readmit node_3 disk=9f3a01c2d4e5f607""#,
        ] {
            let line = format!("12:00:00.000 node_2 t3  FOLLOWER  {text}");
            assert_eq!(brief_line(&line), line);
        }
    }

    #[test]
    fn start_line_says_that_marks_are_off() {
        let start = "12:00:00.001 node_1 t3  FOLLOWER  START      node_1 of 3, x, log through 5@2";
        assert_eq!(
            brief_line(&format!("{start} sum=1f3c09aa, disk 9f3a01c2d4e5f607")),
            start.replace("x,", "marks off, x,")
        );
        assert!(start.parse::<Event>().is_err(), "without those words, the line is truncated");
    }
}
