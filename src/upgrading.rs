//! What to change in a Rust program that uses this library, when you upgrade. Read the section of every version that is
//! later than yours. client/docs/changelog.md has the steps for clusters and scripts.
//!
//! # 0.18.0
//!
//! Run `cargo check` on your program, and look up each item that it reports.
//!
//! - If it has a `match` that names every variant of `Request`, `Answer`, `NoAnswerKind`, `EventKind` or `EntryText`,
//!   add the arm `_`.
//! - If it embeds `Raft`, and has a `match` on `Refusal`, handle `Refusal::InvalidCommand`. `Raft` now refuses a
//!   command that `wire` would reject, such as one that is too large.
//! - If it runs the probes of `session`, delete `Probe::asks_disk` and `ProbeReply::syncing` from it. The status has
//!   that value.
//! - If it uses `checksum` or `disk` of `EventKind::Start`, `Compacted`, `Installed` or `Readmitted`, handle `None`,
//!   which a line with `MARKS=off` has. `Start` also has the field `marks_off`, and a readmission is
//!   `EntryText::Readmit` instead of `Formatted`.
//!
//! # 0.17.0
//!
//! Rebuild your program. Built with 0.16.0, its `session` does not recognize a node with a conflicting log, and may
//! send a local read to that node.
//!
//! **1. Before you upgrade, run `cargo check` with 0.16.0.** Each warning about a deprecated method gives its new name.
//!
//! **2. Upgrade, run `cargo check` on your program again, and look up each item that it reports.**
//!
//! - If it uses an item of the list in step 3, use its new name.
//! - If it uses `event::Fact`, use `EventKind`.
//! - If it uses `wire::client::Seen` or `wire::fault::Way`, use `Freshness` or `CutDirection`.
//! - If it uses `Whom`, `Heard`, `Why`, `Question` or `string` in `session`, use `Target`, `ReplyProgress`,
//!   `NoAnswerKind`, `IdempotentRequest` or `item_text`.
//! - If it starts a node through `node::run`, start `node --stop-with-stdin` as a child process.
//! - If it uses another item that `cargo doc` does not show, such as one of `disk` or `requests`, look for it under
//!   another name or path in the source. If it is private now, copy it into your program.
//! - If it has a `match` that names every variant of `Request`, `Answer`, `ErrorCode`, `Distrust`, `Reason` or
//!   `NoAnswerKind`, add the arm `_`.
//! - If it constructs a `NodeStatus`, add the fields `syncing`, `election_timeout`, `busy`, `cluster`, `missing` and
//!   `pre_vote`. Each may be `None`.
//! - If it matches on all fields of a `NodeStatus`, add `..`.
//! - If it looks for `(own_id, Distrust::OtherCluster)` in `Raft::untrusted` to find a conflicting log, look for
//!   `Distrust::ConflictingLog`.
//! - If it takes each node in `Raft::untrusted` for one that must be readmitted, check the reason. The node now also
//!   lists itself with `Distrust::MissingEntry`.
//! - If it looks for the text `its log ends at …, but … is committed` in `Reason::Other`, look for
//!   `Reason::LacksCommittedEntry`.
//! - If it passes `Input::Peer { peer, state, why }`, pass `PeerConnected { peer, address }`, `PeerLost { peer, why }`
//!   or `PeerOffline { peer, why }`, depending on `state`. `address` is the text that was in `why`.
//! - If it names the length of the array `Distrust::ALL`, change it to 6.
//!
//! **3. Rename these items.** Their meaning and their text on the wire, on disk and in the log output are the same.
//!
//! - In every type: the field `sum` → `checksum`.
//! - In `Input`: `GoOn` → `Continue`, `Arriving` → `PartialMessage`, `HungUp` → `InboundClosed`,
//!   `SnapshotBroken` → `SnapshotDiscarded`; the fields `goes_on` → `covers_committed`, `through` → `stored_bytes`.
//! - In `Effect`, `Batch`: `Serve` → `ServeRead`; the field `installs` → `snapshot`.
//! - In `Refusal`: `Unknown` → `OutcomeUnknown`, `NotRefused` → `NothingToReadmit`.
//! - In `Raft`, `Log`: `set_window` → `set_limits`, `durable` → `durable_index`, `recovered` → `recovered_index`.
//! - In `Rules`: `keeps_prefix` → `prev_log_matches`, `conflict` → `conflict_hint`,
//!   `next_index` → `next_index_after_rejection`, `heard_lately` → `is_leader_alive`,
//!   `may_lead_for` → `quorum_time_left`, `knows_committed` → `has_committed_in_term`,
//!   `compares_contents` → `compares_checksums`.
//! - In `TrustRules`: `heeds` → `filter_untrusted`, `believes_refusal` → `refusal_stops_voting`.
//! - In `policy`: `Window` → `Limits`; its fields `entries` → `max_entries_per_message`,
//!   `messages` → `max_inflight_messages`, `chunk_bytes` → `max_chunk_bytes`, `applied` → `max_applied_per_step`.
//! - In `types`: `Command::Names` → `RegisterDisks`, the struct `Names` → `DiskRegistration`,
//!   `Distrust::NotNamed` → `Unregistered`, each method `weight` → `memory_size`; the fields
//!   `KeyWrite::plain` → `legacy_quoting`, `Disk::since` → `readmitted_by`, `Persistent::base_sum` → `base_checksum`.
//! - In `types::message`: `Body::SnapshotTaken` → `InstallSnapshotReply`, `Conflict::Lacks` → `ResumeAt`,
//!   `Message::without_sum` → `without_checksum`; the fields `voter` → `voter_disk`, `through` → `stored_bytes`.
//! - In `EventKind`: `Granted` → `VoteGranted`, `Denied` → `VoteDenied`, `Received` → `VoteReceived`,
//!   `Refused` → `DenialReceived`, `AskedAgain` → `PreVoteRetried`; the field `pre` → `pre_vote`.
//! - In `Reason`: `ShorterLog` → `LogNotUpToDate`, `IsAt` → `HigherTerm`, `NoAnswers` → `QuorumLost`,
//!   `CameBack` → `ReadmittedInTerm`, `LeaderHas` → `ConflictingEntry`, `Refused` → `ConnectionRefused`; the fields
//!   `its` → `candidate_last`, `mine` → `own_last`.
//! - In the rest of `event`: `Source::OpensTerm` → `NewLeader`, `Source::NamesDisks` → `RegisterDisks`,
//!   `EntryText::Words` → `Formatted`; the fields `Event::fact` → `kind`, `Span::opening` → `first_text`,
//!   `Span::closing` → `last_text`.
//! - In `Answer`: `Faulted` → `FaultInjected`, `InForce` → `ActiveFault`; the fields `seen` → `freshness`,
//!   `changed` → `last_write`.
//! - In `wire::fault`: the enum `Held` → `HoldAction`, `MAX_ABSENCE` → `MAX_DOWNTIME`; the fields `what` → `action`,
//!   `runs` → `enabled`.
//! - In `wire::lines`, `wire::peer`: `Line::End` → `Eof`, `LineError::Cut` → `Truncated`,
//!   `LineError::NoRoom` → `OverBudget`, `LineReader::within` → `with_budget`,
//!   `arriving_term` → `partial_message_term`.
//! - In `session`: the module `question` → `idempotent`, `Probed` → `ProbeReply`.
//! - In `Target`: `Anybody` → `AnyNode`, `One` → `Node`, `OneAsLeader` → `NodeAsLeader`.
//! - In `Route`: `received` → `on_reply`, `is_slow` → `has_slow_disk`; the fields `whom` → `target`,
//!   `retries` → `keeps_searching`.
//! - In `Exchange`: `heard` → `on_reply`, `unsent` → `take_requests`, `reconnected` → `on_reconnect`.
//! - In `NoAnswer`, `NoAnswerKind`: `Silent` → `TimedOut`, `Ended` → `ProcessExited`, `Crowded` → `TooManyConnections`,
//!   `Declined` → `FaultRejected`; the fields `why` → `kind`, `words` → `message`.
//!
//! # 0.6.0
//!
//! Run `cargo check` on your program, and look up each item that it reports.
//!
//! - If it uses `session` without the default features, enable the feature `client`.
//! - If it calls `fault.meaning(node)`, call `fault.meaning()`. Its text says "this node". To name the node, add
//!   `.replace("this node", name)`.
//! - If it constructs `Reason::IsAt { node, term }`, add the field `timer_left: None`.
//! - If it constructs `Input::SnapshotStored { meta, identity }`, add the field `covers_committed`. `true` skips the
//!   check that the snapshot continues the node's own state.
//! - If it constructs `Body::AppendEntries { prev, commit, heartbeat, round, entries }`, add the field
//!   `checksum: None`.
//! - If it matches on `IsAt`, `SnapshotStored` or `AppendEntries`, add `..`, as in
//!   `Reason::HigherTerm { node, term, .. }`.
//! - If it has a `match` on `wire::client::Request` or `Answer`, add an arm for `Disk`.
