//! Tests the error of a write that times out. It depends on whether a request is unanswered at that moment, so these
//! tests use virtual time.

use std::net::TcpListener;
use std::time::Duration;

use raft_lab::session::change::Change;
use raft_lab::session::changes::Changes;
use raft_lab::session::endpoints::{ProbeReply, Target};
use raft_lab::session::route::{Route, Step};
use raft_lab::settings::cluster::Cluster;
use raft_lab::wire::client::{Answer, Request};

use super::timeout;
use crate::net::Config;
use crate::net::connection::Connection;
use crate::net::write_error::WriteError;
use crate::terminal::output::Failure;

const LEADER_STATUS: &str = "status node=node_1 role=leader term=3 leader=node_1 last=7@3 commit=7 applied=7 \
    leader-commit=7 snapshot=0@0 log-len=7 log-bytes=0 snapshot-bytes=0 keys=1 peers=none progress=none heard=0.250 \
    size=3 uptime=1.0 syncs=0 sent=0";

const REJECTED: Option<&str> = Some("error no-leader an election is on");
const DEPOSED: Option<&str> = Some("unknown 8@3 node_1 is no longer the leader");
const SILENT: Option<&str> = None;

/// Appends "ü" until the timeout, and returns the error. The leader gives `first_reply` to the first attempt, and
/// `later_reply` to all others.
fn error_of_append(first_reply: Option<&str>, later_reply: Option<&str>) -> String {
    // The route holds a connection, but nothing is sent on it.
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let cluster = Cluster::parse(&listener.local_addr().unwrap().to_string()).unwrap();
    let config = Config::quiet(&cluster, Duration::from_millis(500));

    let mut changes = Changes::default();
    changes.push(Change::Append("ü".into()));

    let mut now = Duration::ZERO;
    let mut route = Route::new(&config.cluster, Target::Leader, config.timeout, now);
    let mut next_reply = first_reply;
    loop {
        match route.next(now, &mut changes) {
            Step::Probe(probe) => route.on_probe_result(now, &probe, Ok(probed_leader(&probe.address))),
            Step::Wait(duration) => now += duration,
            Step::Exchange { requests, limit, .. } => {
                let reply = match requests.first() {
                    Some(Request::Session) => Some("session 4-00000000000000aa"),
                    Some(_) => std::mem::replace(&mut next_reply, later_reply),
                    None => SILENT,
                };
                if let Some(line) = reply {
                    route.on_reply(now, Answer::decode(line).unwrap(), &mut changes).unwrap();
                } else {
                    now += limit;
                }
            }
            Step::GiveUp => break,
        }
    }

    let cause = timeout::error(&route, &config, &[]);
    Failure::from(WriteError::failed(&changes, cause)).message().to_string()
}

fn probed_leader(address: &str) -> ProbeReply<Connection> {
    let Ok(Answer::Status(status)) = Answer::decode(LEADER_STATUS) else { panic!("{LEADER_STATUS}") };
    let connection = Connection::open(address, Duration::from_secs(30)).unwrap();
    ProbeReply { connection, status: *status }
}

#[test]
fn write_is_not_written_if_every_attempt_was_rejected() {
    let error = error_of_append(REJECTED, REJECTED);
    assert!(error.starts_with("\"ü\" was not written: "), "{error}");
    assert!(error.ends_with("\nnote: no node accepted it, so it is not in the log"), "{error}");
}

#[test]
fn write_may_still_commit_if_one_attempt_was_not_rejected() {
    for (first_reply, later_reply) in [(DEPOSED, REJECTED), (REJECTED, SILENT), (SILENT, SILENT)] {
        let error = error_of_append(first_reply, later_reply);
        assert!(error.starts_with("\"ü\" was not confirmed: "), "{first_reply:?}: {error}");
        assert!(error.ends_with("\nnote: it may still be committed"), "{first_reply:?}: {error}");
    }
}

#[test]
fn silent_leader_is_not_reported_as_missing() {
    let error = error_of_append(SILENT, SILENT);
    let problem = "is the leader, but has not confirmed the request; it may lack a majority\nhelp: ";
    assert!(error.contains("within 0.5 s\n  node_1 at 127.0.0.1:") && error.contains(problem), "{error}");
    assert!(!error.contains("no leader"), "{error}");
}
