//! Reads the terminal only while this program is the foreground job. A read in the background, for example after Ctrl-Z
//! and `bg`, would suspend the program and its nodes with SIGTTIN. A blocking read could not notice such a move, so
//! this module polls.
//!
//! This works only on Linux. On macOS, the program cannot detect that it is in the background, so it is suspended until
//! the user runs `fg`.

use std::fs::File;
use std::io::{self, ErrorKind, IsTerminal, Read};
use std::sync::mpsc::{Receiver, Sender, channel};
use std::time::Duration;

use crate::terminal::screen::in_background;

/// The interval between two reads, unless a [`Poller`] asks for one.
pub const POLL_INTERVAL: Duration = Duration::from_millis(200);
/// How long a [`Poller`] waits at most. The reading thread may itself be waiting for the poller's thread.
const POLL_TIMEOUT: Duration = Duration::from_secs(1);

/// Asks for a read at once. The answer is sent through it.
type PollRequest = Sender<()>;

pub struct ForegroundTerminal {
    device: File,
    poller: Poller,
    requests: Receiver<PollRequest>,
    /// The requests to answer once the terminal has no more input.
    open_requests: Vec<PollRequest>,
}

impl ForegroundTerminal {
    /// Returns `None` if standard input is not a terminal, or if the terminal cannot be opened.
    pub fn open() -> Option<ForegroundTerminal> {
        if !io::stdin().is_terminal() {
            return None;
        }

        let device = open_without_blocking().ok()?;
        let (sender, requests) = channel();
        Some(ForegroundTerminal { device, poller: Poller(sender), requests, open_requests: Vec::new() })
    }

    pub fn poller(&self) -> Poller {
        self.poller.clone()
    }

    fn answer_requests(&mut self) {
        for request in self.open_requests.drain(..) {
            // An error means that the poller has stopped waiting.
            let _ = request.send(());
        }
    }
}

fn open_without_blocking() -> io::Result<File> {
    cfg_select! {
        target_os = "linux" => {
            use std::os::unix::fs::OpenOptionsExt;

            const O_NONBLOCK: i32 = 0o4000;
            File::options().read(true).custom_flags(O_NONBLOCK).open("/dev/tty")
        }
        _ => Err(ErrorKind::Unsupported.into()),
    }
}

impl Read for ForegroundTerminal {
    /// Waits until the program is in the foreground and the terminal has input.
    fn read(&mut self, bytes: &mut [u8]) -> io::Result<usize> {
        loop {
            self.open_requests.extend(self.requests.try_iter());
            let result = if in_background() { Err(ErrorKind::WouldBlock.into()) } else { self.device.read(bytes) };

            match result {
                // Nothing more has been typed.
                Err(error) if error.kind() == ErrorKind::WouldBlock => self.answer_requests(),
                // A series of Ctrl-D may never end, so a poller must not wait for that.
                Ok(0) => {
                    self.answer_requests();
                    return Ok(0);
                }
                result => return result,
            }

            self.open_requests.extend(self.requests.recv_timeout(POLL_INTERVAL));
        }
    }
}

/// Lets another thread wake the thread that reads a [`ForegroundTerminal`].
#[derive(Clone)]
pub struct Poller(Sender<PollRequest>);

impl Poller {
    /// Returns when the reading thread has handled all lines that the user has entered so far.
    pub fn poll_now(&self) {
        let (request, answer) = channel();
        // If the reading thread has exited, the request is dropped, which ends the wait at once.
        let _ = self.0.send(request);
        let _ = answer.recv_timeout(POLL_TIMEOUT);
    }
}
