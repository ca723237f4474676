//! Handles `GET /page/news`, with which the web page polls for the log lines of all nodes.
//!
//! The lines come from the tape. The response also has their verdict.
//!
//! The server always responds immediately. The page cannot hold a connection open, because a browser allows only six
//! connections per server across all tabs. To resume at its previous position, the page sends the last ID that it
//! received in the `Last-Event-ID` header.

use raft_lab::http::{Head, Response};

use super::response::json_response;
use super::restart::Restarter;
use super::site::{Site, Source};
use crate::json::{Json, members};
use crate::page::line::TapeLine;
use crate::page::tape::Tape;

/// What a page has received so far. Lines and verdicts are numbered separately. The default is a new page.
#[derive(Clone, Copy, Default)]
struct TapeCursor {
    /// The number of the first line that the page has not received.
    next_line: u64,
    /// The version of the last verdict that the page has received.
    verdict_version: u64,
}

impl TapeCursor {
    /// Formats the cursor as an ID, such as `63f1c2a9d04b7-120-3`. The first part changes when the server restarts.
    fn event_id(self, tape: &Tape) -> String {
        format!("{}-{}-{}", tape.run_id, self.next_line, self.verdict_version)
    }

    /// Parses the ID in the `Last-Event-ID` header. Returns `None` if the header is missing or invalid, or if the
    /// server has restarted since it issued the ID.
    fn from_request(head: &Head, tape: &Tape) -> Option<TapeCursor> {
        let event_id = head.header_values("last-event-id").next()?;

        let mut parts = event_id.split('-');
        let run_id = parts.next()?;
        let next_line: u64 = parts.next()?.parse().ok()?;
        let verdict_version: u64 = parts.next()?.parse().ok()?;

        if run_id != tape.run_id || next_line > tape.next_line_number() {
            return None;
        }
        Some(TapeCursor { next_line, verdict_version })
    }
}

/// Returns the lines and the verdict that are new since the page's last request.
pub fn page_updates(site: &Site, head: &Head) -> Response {
    let tape = &site.tape;
    let resume_cursor = TapeCursor::from_request(head, tape);
    let mut cursor = resume_cursor.unwrap_or_default();

    let update = tape.read(cursor.next_line, cursor.verdict_version);

    let new_lines: Vec<Json> = update.lines.iter().filter_map(TapeLine::to_json).collect();
    cursor.next_line = update.next;

    let mut new_verdict = Json::Null;
    if let Some(verdict) = update.verdict {
        new_verdict = Json::string(verdict.json_text);
        cursor.verdict_version = verdict.version;
    }

    let (source, size, restarter) = match &site.source {
        Source::Live { controls, .. } => ("live", controls.cluster.size(), &controls.restarter),
        Source::Replay { size } => ("replay", *size, &Restarter::Manual),
        Source::StoriesOnly => ("stories", 0, &Restarter::Manual),
    };

    // The page cannot resume if the tape has evicted lines that the page has not received.
    let has_resumed = resume_cursor.is_some() && !update.has_gap;
    let body = members! {
        size: size,
        resumed: has_resumed,
        // Tells the page how a stopped node can be restarted.
        revive: restarter.name(),
        source: source,
        // The page sends this back as its next `Last-Event-ID`.
        place: cursor.event_id(tape),
        // If true, further lines are ready, and the page asks again at once.
        more: update.has_more,
        lines: new_lines,
        verdict: new_verdict,
        // The time since the newest line was added to the tape, in milliseconds.
        idle: update.since_last_line.as_millis() as u64,
    };
    json_response(200, body)
}
