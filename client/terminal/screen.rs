//! Detects the terminal's current width and whether its rows can be redrawn.

use std::sync::{Mutex, Once};
use std::time::{Duration, Instant};
use std::{fs, io, thread};

use raft_lab::event::paint::is_ansi_terminal;
use raft_lab::text::unpoisoned;

use super::width;

/// The assumed width of a terminal that does not say it.
const DEFAULT_WIDTH: usize = 80;
/// A person needs longer than this for Ctrl-Z and `fg`.
const SUSPEND_THRESHOLD: Duration = Duration::from_secs(1);

#[derive(Clone, Copy)]
pub struct Screen {
    pub width: usize,
    /// Whether the program may move the cursor up and rewrite its last rows.
    pub is_rewritable: bool,
}

impl Screen {
    /// Ask before each write: the window may be resized, and a job in the background shares it with the shell.
    pub fn current() -> Screen {
        let width = width::terminal_width_now().and_then(|columns| columns.try_into().ok()).unwrap_or(DEFAULT_WIDTH);
        let can_rewrite = is_ansi_terminal(&io::stdout()) && !in_background();
        Screen { width, is_rewritable: !was_suspended() && can_rewrite }
    }
}

/// Was the program suspended since the last call, as by Ctrl-Z? Then the shell has written below its rows. std has no
/// signal handlers, so a thread notes the time at short intervals, and a gap shows it.
fn was_suspended() -> bool {
    /// When the program was last seen running, and whether there was a gap before.
    static LAST_TICK: Mutex<Option<(Instant, bool)>> = Mutex::new(None);
    static START_TICKER: Once = Once::new();
    let tick = |keep_gap: bool| {
        let mut last_tick = unpoisoned(LAST_TICK.lock());
        let had_gap = last_tick.is_some_and(|(ticked_at, had_gap)| had_gap || ticked_at.elapsed() > SUSPEND_THRESHOLD);
        *last_tick = Some((Instant::now(), had_gap && keep_gap));
        had_gap
    };
    START_TICKER.call_once(|| {
        // Without the thread each pause looks like a gap, which only keeps rows from being rewritten.
        let _ = thread::Builder::new().name("suspension".to_string()).spawn(move || {
            loop {
                thread::sleep(SUSPEND_THRESHOLD / 4);
                tick(true);
            }
        });
    });
    tick(false)
}

/// Whether this program runs in the background, as after `client cluster &`. Without `/proc` the answer is false.
pub fn in_background() -> bool {
    let Ok(stat) = fs::read_to_string("/proc/self/stat") else { return false };
    // The fields after the program's name in parentheses: state, parent, group, session, terminal, foreground group.
    let Some((_, rest)) = stat.rsplit_once(')') else { return false };
    let fields: Vec<&str> = rest.split_whitespace().collect();
    matches!((fields.get(2), fields.get(5)), (Some(group), Some(foreground)) if group != foreground && *foreground != "-1")
}
