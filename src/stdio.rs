//! Standard input, output and error that always block.
//!
//! The flag `O_NONBLOCK` is shared by all processes that have inherited a pipe, and some programs, such as Node.js, set
//! it. A read or write then fails with `WouldBlock` instead of waiting. std has no `poll`, so this sleeps and retries.

use std::io::{self, BufRead, ErrorKind, Read, StderrLock, StdinLock, StdoutLock, Write};
use std::thread;
use std::time::Duration;

/// The delay between retries starts short, for throughput, and doubles, so that a long wait costs little CPU time.
const FIRST_RETRY_DELAY: Duration = Duration::from_micros(100);
const MAX_RETRY_DELAY: Duration = Duration::from_millis(20);

pub struct Blocking<T>(T);

pub fn stdin() -> Blocking<StdinLock<'static>> {
    Blocking(io::stdin().lock())
}

pub fn stdout() -> Blocking<StdoutLock<'static>> {
    Blocking(io::stdout().lock())
}

pub fn stderr() -> Blocking<StderrLock<'static>> {
    Blocking(io::stderr().lock())
}

impl<T: Read> Read for Blocking<T> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        retry(|| self.0.read(buffer))
    }
}

impl<T: BufRead> BufRead for Blocking<T> {
    fn fill_buf(&mut self) -> io::Result<&[u8]> {
        // The closure cannot return the borrowed bytes, so a second call gets them from the buffer.
        let is_at_end = retry(|| self.0.fill_buf().map(|bytes| bytes.is_empty()))?;
        if is_at_end { Ok(&[]) } else { self.0.fill_buf() }
    }

    fn consume(&mut self, count: usize) {
        self.0.consume(count);
    }
}

// A failed `write` has written nothing. A failed `write_all` may have, so retrying that would repeat bytes.
impl<T: Write> Write for Blocking<T> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        retry(|| self.0.write(bytes))
    }

    fn flush(&mut self) -> io::Result<()> {
        retry(|| self.0.flush())
    }
}

fn retry<T>(mut operation: impl FnMut() -> io::Result<T>) -> io::Result<T> {
    let mut delay = FIRST_RETRY_DELAY;
    loop {
        match operation() {
            Err(error) if matches!(error.kind(), ErrorKind::WouldBlock | ErrorKind::Interrupted) => {}
            result => return result,
        }

        thread::sleep(delay);
        delay = (delay * 2).min(MAX_RETRY_DELAY);
    }
}
