//! Detects the terminal's current width and whether its rows can be redrawn.

use std::sync::{Mutex, Once};
use std::time::{Duration, Instant};
use std::{env, fs, thread};

use raft_lab::text::unpoisoned;

use super::width;

/// The assumed width of a terminal that does not say it.
const USUAL_WIDTH: usize = 80;
/// A person needs longer than this for Ctrl-Z and `fg`.
const GAP: Duration = Duration::from_secs(1);

#[derive(Clone, Copy)]
pub struct Screen {
    pub width: usize,
    /// Whether the program may move the cursor up and rewrite its last rows.
    pub rewrites: bool,
}

impl Screen {
    /// Ask before each write: the window may be resized, and a job in the background shares it with the shell.
    pub fn now() -> Screen {
        let width = width::columns_now().and_then(|columns| columns.try_into().ok()).unwrap_or(USUAL_WIDTH);
        let can_rewrite = env::var_os("TERM").is_none_or(|term| term != "dumb") && !in_background();
        Screen { width, rewrites: !was_suspended() && can_rewrite }
    }
}

/// Was the program suspended since the last call, as by Ctrl-Z? Then the shell has written below its rows. std has no
/// signal handlers, so a thread notes the time at short intervals, and a gap shows it.
fn was_suspended() -> bool {
    /// When the program was last seen running, and whether there was a gap before.
    static SEEN: Mutex<Option<(Instant, bool)>> = Mutex::new(None);
    static TICKS: Once = Once::new();
    let note = |keeps_gap: bool| {
        let mut seen = unpoisoned(SEEN.lock());
        let gap = seen.is_some_and(|(at, gap)| gap || at.elapsed() > GAP);
        *seen = Some((Instant::now(), gap && keeps_gap));
        gap
    };
    TICKS.call_once(|| {
        // Without the thread each pause looks like a gap, which only keeps rows from being rewritten.
        let _ = thread::Builder::new().name("suspension".to_string()).spawn(move || {
            loop {
                thread::sleep(GAP / 4);
                note(true);
            }
        });
    });
    note(false)
}

/// Whether this program runs in the background, as after `client cluster &`. Without `/proc` the answer is false.
pub fn in_background() -> bool {
    let Ok(stat) = fs::read_to_string("/proc/self/stat") else { return false };
    // The fields after the program's name in parentheses: state, parent, group, session, terminal, foreground group.
    let Some((_, rest)) = stat.rsplit_once(')') else { return false };
    let fields: Vec<&str> = rest.split_whitespace().collect();
    matches!((fields.get(2), fields.get(5)), (Some(group), Some(foreground)) if group != foreground && *foreground != "-1")
}
