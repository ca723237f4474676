//! Detects the terminal's current width and whether its rows can be redrawn.

use std::sync::{Mutex, Once};
use std::time::{Duration, Instant};
use std::{fs, io, thread};

use raft_lab::event::paint::is_ansi_terminal;
use raft_lab::text::unpoisoned;

use super::width;

/// The width to assume if the terminal does not report its size.
const DEFAULT_WIDTH: usize = 80;
/// The shortest pause in execution that counts as a suspension. A user needs more than a second to type Ctrl-Z and then
/// `fg`.
const SUSPEND_THRESHOLD: Duration = Duration::from_secs(1);

#[derive(Clone, Copy)]
pub struct Screen {
    pub width: usize,
    /// Whether the program may move the cursor up and redraw the rows that it printed last.
    pub is_rewritable: bool,
}

impl Screen {
    /// Returns the current state of the terminal. Call it before each write, because the state can change. The window
    /// may have been resized. The program may also have become a background job, which shares the terminal with the
    /// shell.
    pub fn current() -> Screen {
        let width = width::terminal_width_without_waiting()
            .and_then(|columns| columns.try_into().ok())
            .unwrap_or(DEFAULT_WIDTH);
        let can_rewrite = is_ansi_terminal(&io::stdout()) && !in_background();
        Screen { width, is_rewritable: !was_suspended() && can_rewrite }
    }
}

/// Returns true if the program was suspended since the last call, for example by Ctrl-Z. During a suspension the shell
/// prints its prompt below the program's rows, so redrawing them would overwrite the wrong lines.
///
/// The standard library has no signal handlers. Instead, a background thread ticks: it records the time at short
/// intervals. A long gap between two ticks indicates a suspension.
fn was_suspended() -> bool {
    /// The time of the last tick, and whether a gap has occurred that `was_suspended` has not reported yet.
    static LAST_TICK: Mutex<Option<(Instant, bool)>> = Mutex::new(None);
    static START_TICKER: Once = Once::new();
    // Records a tick, and returns whether there is an unreported gap. The background thread leaves the gap pending, so
    // that the next call of `was_suspended` reports it.
    let tick = |leave_gap_pending: bool| {
        let mut last_tick = unpoisoned(LAST_TICK.lock());
        let had_gap = last_tick.is_some_and(|(ticked_at, had_gap)| had_gap || ticked_at.elapsed() > SUSPEND_THRESHOLD);
        *last_tick = Some((Instant::now(), had_gap && leave_gap_pending));
        had_gap
    };
    START_TICKER.call_once(|| {
        // A failure to spawn is harmless. A long interval between two calls then looks like a suspension, and the
        // caller merely skips a redraw.
        let _ = thread::Builder::new().name("suspension".to_string()).spawn(move || {
            loop {
                thread::sleep(SUSPEND_THRESHOLD / 4);
                tick(true);
            }
        });
    });
    tick(false)
}

/// Returns true if this program is a background job, as after `client cluster &`. Returns false on systems that have no
/// `/proc`.
pub fn in_background() -> bool {
    let Ok(stat) = fs::read_to_string("/proc/self/stat") else { return false };
    // The parenthesised program name is followed by: state, parent pid, process group, session, terminal, and the
    // terminal's foreground process group (-1 if there is none).
    let Some((_, rest)) = stat.rsplit_once(')') else { return false };
    let fields: Vec<&str> = rest.split_whitespace().collect();
    matches!(
        (fields.get(2), fields.get(5)),
        (Some(group), Some(foreground)) if group != foreground && *foreground != "-1"
    )
}
