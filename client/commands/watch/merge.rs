//! Decides which events `client watch` may show in a single row. There are two ways to merge:
//!
//! - Several nodes log the same event: `node_2, node_3 F t1 VOTE granted to node_1`.
//! - One node logs consecutive log entries: `node_2 F t1 APPEND 2@1..3@1 2 entries "one" … "two"`. Here `2@1` is the
//!   entry at index 2 from term 1. Such a range of entries is a [`Span`].

use std::time::Duration;

use raft_lab::event::{Event, EventKind, Source, Span};

/// The maximum time between identical events from two nodes that share a row. After a stall, a single batch of lines
/// may cover several minutes, and unrelated events would be merged without this limit.
const MERGE_WINDOW: Duration = Duration::from_secs(1);

/// Returns whether two nodes have logged the same event at about the same time.
pub fn can_share_row(earlier: &Event, later: &Event) -> bool {
    // The text of a START event names its node, so two nodes cannot share a START row.
    if matches!(later.kind, EventKind::Start { .. }) {
        return false;
    }
    have_same_term_and_role(earlier, later) && earlier.kind == later.kind && are_close_in_time(earlier, later)
}

/// Returns whether `earlier` is a change to the same term as `term_change`, at about the same time.
///
/// Such events keep their own rows. The caller puts those rows next to each other, so that the votes
/// that follow them can share a row.
pub fn is_same_term_change(earlier: &Event, term_change: &Event) -> bool {
    let is_term_change = matches!(earlier.kind, EventKind::Term { .. });
    is_term_change && earlier.term == term_change.term && are_close_in_time(earlier, term_change)
}

/// Merges two COMMIT or two APPEND events of one node if they cover consecutive entries. Appends from a client are not
/// merged, so that the text of every new entry is shown once.
pub fn merge_consecutive(earlier: &Event, later: &Event) -> Option<EventKind> {
    if !have_same_term_and_role(earlier, later) {
        return None;
    }

    match (&earlier.kind, &later.kind) {
        (EventKind::Commit { span: earlier_span }, EventKind::Commit { span: later_span }) => {
            let span = join_spans(earlier_span, later_span)?;
            Some(EventKind::Commit { span })
        }
        (
            EventKind::Append { span: earlier_span, source: earlier_source },
            EventKind::Append { span: later_span, source: later_source },
        ) => {
            if earlier_source != later_source || *later_source == Source::Client {
                return None;
            }
            let span = join_spans(earlier_span, later_span)?;
            Some(EventKind::Append { span, source: *later_source })
        }
        _ => None,
    }
}

/// Returns `None` unless `later` starts directly after `earlier`.
fn join_spans(earlier: &Span, later: &Span) -> Option<Span> {
    if earlier.last.index + 1 != later.first.index {
        return None;
    }

    // The checksum is dropped: it serves `client verify`, and would only lengthen the row.
    Some(Span {
        first: earlier.first,
        first_text: earlier.first_text.clone(),
        last: later.last,
        last_text: later.last_text.clone(),
        checksum: None,
    })
}

fn have_same_term_and_role(earlier: &Event, later: &Event) -> bool {
    earlier.term == later.term && earlier.role == later.role
}

fn are_close_in_time(earlier: &Event, later: &Event) -> bool {
    earlier.at.abs_diff(later.at) < MERGE_WINDOW
}
