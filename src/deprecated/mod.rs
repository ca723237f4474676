//! Items that exist only so that programs written against a release still compile: the old names of renamed methods,
//! and code that the project no longer uses. `pace.rs` is declared as `event::pace`, its released path.
//!
//! A renamed type keeps its old name in its own module, with `#[doc(hidden)] pub use New as Old`.

use std::{io::Read, net::TcpStream, sync::Arc, time::Duration};

use crate::disk::{DiskError, LogEnd, ReceivedSnapshot, SnapshotFile, SnapshotJob, Wal, WrittenSnapshot};
use crate::event::{Event, StartSettings, mark::Mark, mark::RunId, repeats::ErrorLimiter};
use crate::http::{Head, HttpError};
use crate::policy::{Flow, LogFiles, Window};
use crate::raft::{Raft, log::Log, ready::Effect, ready::Ready, ready::Unsynced};
use crate::requests::{Requests, Response, Routing};
use crate::settings::{Settings, cluster::Cluster};
use crate::store::{LogStrings, Store};
use crate::text::{TextError, Tokens};
use crate::trust::{DiskEntries, Readmission, SenderTrust, Trust};
use crate::types::message::Message;
use crate::types::{Command, Disk, DiskId, Entry, EntryId, Hello, Identity, Index, NodeId, Record, Term, Token};
use crate::wire::{client::Answer, client::Request, lines::LineReader, slots::Slot, slots::Slots};

impl ReceivedSnapshot {
    /// Returns the cluster id and the nodes' disk ids in the snapshot.
    #[doc(hidden)]
    pub fn identity(&self) -> &Identity {
        self.store().identity()
    }
}

impl Wal {
    /// Saves the last committed entry for the next startup, and ignores errors.
    #[doc(hidden)]
    pub fn save_commit(&mut self, end: LogEnd) {
        let _ = self.try_save_commit(end);
    }
}

/// `Type::old => new(receiver, parameters) -> Result;` defines the hidden, deprecated method `old`, which calls `new`.
macro_rules! renamed {
    ($($type:ident $(<$generic:tt $(: $bound:ident)?>)? ::$old:ident => $new:ident $(<$life:lifetime>)?
        ($receiver:ty $(, $name:ident: $parameter:ty)*) $(-> $result:ty)?;)+) => {$(
        impl $(<$generic $(: $bound)?>)? $type $(<$generic>)? {
            #[doc(hidden)]
            #[deprecated = concat!("renamed to `", stringify!($new), "`")]
            pub fn $old $(<$life>)? (self: $receiver $(, $name: $parameter)*) $(-> $result)? {
                self.$new($($name),*)
            }
        }
    )+};
}

renamed! {
    Cluster::no_member => not_a_member_error(&Self, node: NodeId) -> String;
    Command::words => display_text(&Self) -> String;
    ErrorLimiter::say => report(&mut Self, now: Duration, key: &str, text: &str) -> Option<String>;
    Event::in_short => short_text(&Self) -> String;
    Flow::broke => shrink_batch_limit(&mut Self);
    Flow::carried => grow_batch_limit(&mut Self);
    Flow::forget => clear_in_flight(&mut Self) -> bool;
    Flow::portion => next_batch<'a>(&Self, entries: impl Iterator<Item = &'a Entry>, is_probe: bool, window: Window)
        -> (Vec<Entry>, usize);
    Head::all => header_values<'a>(&'a Self, name: &'a str) -> impl Iterator<Item = &'a str>;
    Head::longest_body => max_body_len(&Self) -> usize;
    Head::one => single_header<'a>(&'a Self, name: &'a str) -> Result<Option<&'a str>, HttpError>;
    Hello::other_cluster => cluster_mismatch(&Self, local: &Hello) -> Option<String>;
    Identity::since => last_readmission(&Self, node: NodeId) -> EntryId;
    LineReader<R: Read>::begun => buffered(&Self) -> &[u8];
    LineReader<R: Read>::trust => use_peer_limits(&mut Self);
    Log::about_disks => registrations(&Self) -> &DiskEntries;
    Log::is_vital_under_way => has_unsynced_metadata(&Self) -> bool;
    Log::persisted => mark_persisted(&mut Self, batch: u64);
    Log::sum => checksum(&Self, index: Index) -> u32;
    Log::writing => start_batch(&mut Self, records: &[Record]) -> u64;
    LogFiles::are_long => is_snapshot_due(&Self, bytes: u64, committed: u64, entries: u64, is_sending: bool) -> bool;
    LogStrings::place_of => position_of(&Self, index: Index) -> usize;
    LogStrings::since => iter_from(&Self, position: usize) -> impl Iterator<Item = &(EntryId, Arc<str>)>;
    Mark::life => run_id(Self, line: &str) -> RunId;
    Message::shown_term => proven_log_term(&Self) -> Term;
    Raft::answers_are_for => last_trusted_disk_of(&Self, peer: NodeId) -> Option<DiskId>;
    Raft::heard => time_since_contact(&Self) -> Option<Duration>;
    Raft::opening => opening_records(&Self, index: Index) -> Vec<Record>;
    Raft::remember_committed => restore_committed(&mut Self, last: EntryId, checksum: u32);
    Raft::seal_due => snapshot_due(&Self, files: &LogFiles) -> Option<Index>;
    Ready::begin => split_at_sync(Self) -> (Vec<(NodeId, Message)>, Unsynced);
    Request::is_read => is_linearizable_read(&Self) -> bool;
    Requests<C>::confirmed => take_confirmed_read(&mut Self, token: Token) -> Option<(Request, C)>;
    Requests<C>::take => submit(&mut Self, request: Request, client: C, now: Duration) -> Routing<C>;
    Requests<C>::timed_out => pop_timed_out(&mut Self, now: Duration) -> Option<Response<C>>;
    SnapshotJob::make => write_temp_file(Self) -> Result<WrittenSnapshot, DiskError>;
    Settings::shown => summary(&Self) -> StartSettings;
    Slot::busy => mark_busy(&Self) -> bool;
    Slot::idle => mark_idle(&Self);
    Slots::most => capacity(&Self) -> usize;
    Slots::take_soon => wait_for_slot(&Arc<Slots>, stream: &Arc<TcpStream>, timeout: Duration) -> Option<Slot>;
    SnapshotFile::prove => verify(&Self) -> Result<(), String>;
    Store::goes_on_from => descends_from<'a>(&Self, earlier: &Store, entries: impl Iterator<Item = &'a Entry>) -> bool;
    Tokens<'a>::about => set_context(&mut Self, name: &'a str);
    Tokens<'a>::fields_by_name => allow_any_field_order(&mut Self);
    Tokens<'a>::kind => take_kind(&mut Self) -> &'a str;
    Tokens<'a>::named_fields => unordered_fields(&Self) -> Option<Tokens<'a>>;
    Trust::adopt => update_identity(&mut Self, identity: Identity, log: &DiskEntries) -> Option<Vec<(NodeId, Disk)>>;
    Trust::answers_are_for => last_trusted_disk_of(&Self, peer: NodeId) -> Option<DiskId>;
    Trust::committed => identity_after_commit(&Self, first: Index, last: Index, log: &DiskEntries) -> Option<Identity>;
    Trust::forget => clear_distrust(&mut Self, peer: NodeId);
    Trust::hear => check_sender(&mut Self, from: &Hello, message: Option<&Message>, log: &DiskEntries) -> SenderTrust;
    Trust::met => trusted_disk_of(&Self, peer: NodeId) -> Option<DiskId>;
    Trust::names => disks_to_register(&Self, log: &DiskEntries) -> Option<Command>;
    Trust::readmission => decide_readmission(&Self, node: NodeId, is_leader: bool, log: &DiskEntries) -> Readmission;
    Trust::refused => on_refusal(&mut Self, by: NodeId, disk: DiskId, log: &DiskEntries) -> Option<(String, bool)>;
    Unsynced::synced => after_sync(Self) -> impl Iterator<Item = Effect>;
    Wal::note_committed => save_commit(&mut Self, end: LogEnd);
    Wal::seal => rotate(&mut Self, opening: &[Record], store: Store) -> Result<SnapshotJob, DiskError>;
}

impl Answer {
    #[doc(hidden)]
    #[deprecated = "renamed to `for_invalid_request`"]
    pub fn refusing(line: &str, error: &TextError) -> Answer {
        Answer::for_invalid_request(line, error)
    }
}

#[cfg(feature = "client")]
mod tools {
    use std::{sync::Arc, time::Duration};

    use crate::event::Event;
    use crate::tools::play::{Claim, Direction, Entries, Finding, Line, Members, PlayedStory, Sought};
    use crate::tools::session::endpoints::{Endpoint, Endpoints, Probe, Probed};
    use crate::tools::session::{change::Change, changes::Changes, no_answer::NoAnswer, route::Route};
    use crate::tools::verify::logs::{Broken, FilePlace, LiveChecker, LogReader, Logs, Verdicts};
    use crate::tools::verify::{audit::Audit, property::Property};
    use crate::types::{Command, EntryId, NodeId};

    renamed! {
        Audit::judged => times_checked(&Self, property: Property) -> u64;
        Audit::missed => record_gap(&mut Self, node: NodeId);
        Change::push => format_into(&Self, out: &mut String);
        Changes::taken => possibly_appended(&Self) -> usize;
        Changes::waiting => pending_count(&Self) -> usize;
        Claim::after => offset_by(&Self, base: EntryId) -> Claim;
        Claim::asks_judge => is_about_violation(&Self) -> bool;
        Claim::judge => check<'a>(&Self, run: impl Iterator<Item = (usize, Option<&'a Event>, &'a str)> + Clone,
            entries: &Entries) -> Finding;
        Endpoints<C>::of => possible_endpoints(&Self, node: NodeId) -> Vec<&Endpoint<C>>;
        Entries::ask => record_write(&mut Self, node: NodeId, command: &Command, strings: Vec<Arc<str>>);
        Entries::has => event_matches(&Self, event: &Event, query: &Sought) -> bool;
        Entries::seek => query_for(&Self, string: &str) -> Sought<'_>;
        Line<C>::wrong => error_message(&Self, why: &str) -> String;
        Finding::why => failure_reason<'a>(&Self, text: impl Fn(usize) -> &'a str) -> Option<String>;
        LiveChecker::judgement => verdicts(&mut Self) -> Option<Verdicts>;
        LiveChecker::take => observe(&mut Self, text: &str, event: &Arc<Event>);
        LogReader::event => add_event(&mut Self, text: &str, event: &Event);
        Logs::place => format_place(&Self, place: FilePlace) -> String;
        Members::apart => partition_links(Self, text: &str) -> Result<Vec<Direction>, String>;
        NoAnswer::at => prepend_address(Self, address: &str) -> NoAnswer;
        NoAnswer::then_at => append_address(Self, address: &str) -> NoAnswer;
        PlayedStory::broken => failed_claims(&Self) -> Vec<String>;
        Property::judged_by => count_unit(Self) -> &'static str;
        Property::short => short_name(Self) -> &'static str;
        Route<C>::probed => on_probe_result(&mut Self, now: Duration, probe: &Probe,
            result: Result<Probed<C>, NoAnswer>);
        Verdicts::unjudged => inconclusive(&Self) -> impl Iterator<Item = (Property, &Broken)>;
    }

    impl NoAnswer {
        #[doc(hidden)]
        #[deprecated = "renamed to `fault_rejected`"]
        pub fn declined(reason: &str) -> NoAnswer {
            NoAnswer::fault_rejected(reason)
        }
    }
}
