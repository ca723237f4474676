//! Detects the terminal's current size and whether its rows can be redrawn.
//!
//! `client watch` and `client cluster` update the rows that they printed last: they move the cursor up, and print the
//! rows again. That is safe only if the shell has printed nothing in between. `client cluster` also inserts rows above
//! the text that the user is typing, for which it needs the screen's height. See `bottom_rows.rs`.

use std::sync::{Mutex, Once};
use std::time::{Duration, Instant};
use std::{fs, io, mem, thread};

use raft_lab::event::paint::is_ansi_terminal;
use raft_lab::text::unpoisoned;

use super::width;

/// The width to assume if the terminal does not report its size.
const DEFAULT_WIDTH: usize = 80;

#[derive(Clone, Copy)]
pub struct Screen {
    /// The number of columns.
    pub width: usize,
    /// The number of lines. It is `None` if the terminal does not report its size, in which case `width` is a guess.
    pub height: Option<usize>,
    /// Whether the program may move the cursor, and change the text on the screen.
    pub is_rewritable: bool,
    /// Whether the program was suspended since it last asked for the state. The shell has then printed its prompt below
    /// the program's rows, so redrawing them would overwrite the wrong lines.
    pub was_suspended: bool,
}

impl Screen {
    /// Returns the current state of the terminal. Call it before each write, because the state can change. The window
    /// may have been resized. The program may also have become a background job, which shares the terminal with the
    /// shell.
    pub fn current() -> Screen {
        let size = width::terminal_size().unwrap_or_default();
        let width = if size.columns > 0 { usize::from(size.columns) } else { DEFAULT_WIDTH };
        let height = if size.columns > 0 && size.rows > 0 { Some(usize::from(size.rows)) } else { None };

        let is_rewritable = is_ansi_terminal(&io::stdout()) && !in_background();
        Screen { width, height, is_rewritable, was_suspended: take_suspension() }
    }
}

/// Returns true if this program is a background job, as after `client cluster &`. Returns false on systems that have no
/// `/proc`.
pub fn in_background() -> bool {
    // The file is one line, like `4242 (client) S 4100 4242 4100 34816 4242 …`. The name in parentheses may contain
    // spaces, so split only the text after it.
    let Ok(stat) = fs::read_to_string("/proc/self/stat") else { return false };
    let Some((_, after_name)) = stat.rsplit_once(')') else { return false };
    let fields: Vec<&str> = after_name.split_whitespace().collect();
    let [_state, _parent, own_group, _session, _terminal, foreground_group, ..] = fields[..] else { return false };

    // A program is in the foreground if its process group is the terminal's foreground process group. That group is -1
    // if there is no terminal.
    let has_foreground_group = foreground_group != "-1";
    has_foreground_group && own_group != foreground_group
}

/// The shortest pause in execution that counts as a suspension. A user needs more than a second to type Ctrl-Z and then
/// `fg`.
const SUSPEND_THRESHOLD: Duration = Duration::from_secs(1);

/// Detects that the program was suspended, for example by Ctrl-Z. The standard library has no signal handlers. Instead,
/// a background thread *ticks*: it records the time at short intervals. A long gap between two ticks is a suspension.
struct SuspensionDetector {
    last_tick: Option<Instant>,
    /// Whether there was a long gap that [`take_suspension`] has not reported yet.
    has_unreported_gap: bool,
}

static DETECTOR: Mutex<SuspensionDetector> =
    Mutex::new(SuspensionDetector { last_tick: None, has_unreported_gap: false });

impl SuspensionDetector {
    fn tick(&mut self) {
        if self.last_tick.is_some_and(|last_tick| last_tick.elapsed() > SUSPEND_THRESHOLD) {
            self.has_unreported_gap = true;
        }
        self.last_tick = Some(Instant::now());
    }
}

/// Returns true if the program was suspended since the last call.
fn take_suspension() -> bool {
    static START_THREAD: Once = Once::new();
    START_THREAD.call_once(|| {
        // A failure to spawn is harmless. A long interval between two calls then looks like a suspension, and the
        // caller merely skips a redraw.
        let _ = thread::Builder::new().name("suspension".to_string()).spawn(tick_forever);
    });

    let mut detector = unpoisoned(DETECTOR.lock());
    // Right after a suspension, the background thread may not have ticked yet.
    detector.tick();
    mem::take(&mut detector.has_unreported_gap)
}

/// Ticks much more often than [`SUSPEND_THRESHOLD`], so that a tick that is slightly late is no suspension.
fn tick_forever() {
    loop {
        thread::sleep(SUSPEND_THRESHOLD / 4);
        unpoisoned(DETECTOR.lock()).tick();
    }
}
