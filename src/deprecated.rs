//! The old names of renamed public methods, so that programs written against a release still compile.

use std::{io::Read, net::TcpStream, sync::Arc, time::Duration};

use crate::disk::{DiskError, LogEnd, Sealed, SnapshotFile, Wal};
use crate::event::{StartSettings, mark::Life, mark::Mark, repeats::Complaints};
use crate::http::{Head, HttpError};
use crate::policy::{Flow, LogFiles, Window};
use crate::raft::{Raft, log::Log, ready::Effect, ready::Ready, ready::Unsynced};
use crate::requests::{Asked, Requests};
use crate::settings::{Settings, cluster::Cluster};
use crate::store::Store;
use crate::text::Tokens;
use crate::trust::{DiskEntries, Standing, Trust};
use crate::types::message::Message;
use crate::types::{Command, Disk, DiskId, Entry, EntryId, Hello, Identity, Index, NodeId, Record, Term};
use crate::wire::{client::Request, lines::LineReader, slots::Slot, slots::Slots};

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
    Complaints::say => report(&mut Self, now: Duration, key: &str, text: &str) -> Option<String>;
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
    Log::about_disks => registrations(&Self) -> &DiskEntries;
    Log::is_vital_under_way => has_unsynced_metadata(&Self) -> bool;
    Log::persisted => mark_persisted(&mut Self, batch: u64);
    Log::sum => checksum(&Self, index: Index) -> u32;
    Log::writing => start_batch(&mut Self, records: &[Record]) -> u64;
    LogFiles::are_long => is_snapshot_due(&Self, bytes: u64, committed: u64, entries: u64, is_sending: bool) -> bool;
    Mark::life => run_id(Self, line: &str) -> Life;
    Message::shown_term => proven_log_term(&Self) -> Term;
    Raft::answers_are_for => last_trusted_disk_of(&Self, peer: NodeId) -> Option<DiskId>;
    Raft::heard => time_since_contact(&Self) -> Option<Duration>;
    Raft::opening => opening_records(&Self, index: Index) -> Vec<Record>;
    Raft::remember_committed => restore_committed(&mut Self, last: EntryId, checksum: u32);
    Raft::seal_due => snapshot_due(&Self, files: &LogFiles) -> Option<Index>;
    Ready::begin => split_at_sync(Self) -> (Vec<(NodeId, Message)>, Unsynced);
    Requests<C>::take => submit(&mut Self, request: Request, client: C, now: Duration) -> Asked<C>;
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
    Trust::adopt => update_identity(&mut Self, identity: Identity, log: &DiskEntries) -> Option<Vec<(NodeId, Disk)>>;
    Trust::answers_are_for => last_trusted_disk_of(&Self, peer: NodeId) -> Option<DiskId>;
    Trust::committed => identity_after_commit(&Self, first: Index, last: Index, log: &DiskEntries) -> Option<Identity>;
    Trust::forget => forget_distrust(&mut Self, peer: NodeId);
    Trust::hear => check_sender(&mut Self, from: &Hello, message: Option<&Message>, log: &DiskEntries) -> Standing;
    Trust::met => trusted_disk_of(&Self, peer: NodeId) -> Option<DiskId>;
    Trust::names => disks_to_register(&Self, log: &DiskEntries) -> Option<Command>;
    Trust::refused => on_refusal(&mut Self, by: NodeId, disk: DiskId, log: &DiskEntries) -> Option<(String, bool)>;
    Unsynced::synced => after_sync(Self) -> impl Iterator<Item = Effect>;
    Wal::note_committed => save_commit(&mut Self, end: LogEnd);
    Wal::seal => rotate(&mut Self, opening: &[Record], store: Store) -> Result<Sealed, DiskError>;
}

#[cfg(feature = "client")]
mod tools {
    use std::sync::Arc;

    use crate::event::Event;
    use crate::tools::play::{Direction, Entries, Line, Members, PlayedStory};
    use crate::tools::session::{changes::Changes, endpoints::Endpoint, endpoints::Endpoints, no_answer::NoAnswer};
    use crate::tools::verify::{audit::Audit, logs::LiveJudge, property::Property};
    use crate::types::{Command, NodeId};

    renamed! {
        Audit::judged => check_count(&Self, property: Property) -> u64;
        Audit::missed => record_gap(&mut Self, node: NodeId);
        Changes::taken => possibly_appended(&Self) -> usize;
        Endpoints<C>::of => candidates_for(&Self, node: NodeId) -> Vec<&Endpoint<C>>;
        Entries::ask => record_write(&mut Self, node: NodeId, command: &Command, strings: Vec<Arc<str>>);
        Line<C>::wrong => error_message(&Self, why: &str) -> String;
        LiveJudge::take => observe(&mut Self, text: &str, event: &Arc<Event>);
        Members::apart => partition_links(Self, text: &str) -> Result<Vec<Direction>, String>;
        NoAnswer::then_at => append_address(Self, address: &str) -> NoAnswer;
        PlayedStory::broken => failed_claims(&Self) -> Vec<String>;
        Property::judged_by => count_unit(Self) -> &'static str;
        Property::short => short_name(Self) -> &'static str;
    }
}
