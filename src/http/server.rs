//! Accepts HTTP connections, and serves each one on its own thread.
//!
//! [`Slots`] limits the number of open connections. Each connection holds one [`Slot`], and may be evicted for a new
//! connection while it is marked idle.

use std::io::{self, Write};
use std::net::{Shutdown, TcpListener, TcpStream};
use std::sync::Arc;
use std::thread;
use std::time::{Duration, Instant};

use super::reader::{ByteSource, ReadError, RequestReader};
use super::{HttpError, MAX_CONNECTIONS, RESPONSE_TIMEOUT, Service};
use crate::wire::linger::linger;
use crate::wire::slots::{Slot, Slots};
use crate::wire::socket;

/// How long a new connection waits at [`MAX_CONNECTIONS`]. The timer restarts whenever another one gets a slot.
const SLOT_TIMEOUT: Duration = Duration::from_secs(2);
/// The delay after a failed accept, for example when the process is out of file descriptors.
const ACCEPT_RETRY_DELAY: Duration = Duration::from_millis(100);
/// The stack size of a connection's thread, in bytes.
const STACK_SIZE: usize = 512 * 1024;

/// Runs the accept loop forever, with one thread per connection. All listeners share `slots`.
pub fn serve(listener: &TcpListener, service: &Arc<impl Service + Send + Sync + 'static>, slots: &Arc<Slots>) {
    loop {
        let Ok((stream, _)) = listener.accept() else {
            thread::sleep(ACCEPT_RETRY_DELAY);
            continue;
        };
        let stream = Arc::new(stream);
        let Some(slot) = slots.wait_for_slot(&stream, SLOT_TIMEOUT) else {
            let reason = format!("too many active connections (limit {MAX_CONNECTIONS}); try again later");
            let _ = reject_unavailable(&stream, &**service, reason);
            continue;
        };
        let (thread_stream, thread_service) = (stream.clone(), service.clone());
        let thread = thread::Builder::new().name("http".to_string()).stack_size(STACK_SIZE);
        // The thread returns the I/O error that ended the connection, if any. Nobody joins it, so that is ignored.
        if let Err(error) = thread.spawn(move || talk(&thread_stream, Vec::new(), &*thread_service, &slot)) {
            let reason =
                format!("cannot start a thread: {error}; help: raise the thread limit, or close some connections");
            let _ = reject_unavailable(&stream, &**service, reason);
        }
    }
}

/// Rejects a connection with a 503. This can run on the listener's thread, because a short write to a new socket does
/// not block.
fn reject_unavailable(mut stream: &TcpStream, service: &impl Service, reason: String) -> io::Result<()> {
    // `refuse` only builds the error response.
    let response = service.refuse(&HttpError { status: 503, why: reason }).with("Retry-After", 1);
    write_with_timeout(stream, &response.encode(false, true), Duration::from_millis(10))?;
    stream.shutdown(Shutdown::Write)?;
    // Discard the request if it has arrived. Closing with unread input would reset the connection and lose the 503.
    stream.read_with_deadline(&mut [0; 8 * 1024], Instant::now()).map(drop)
}

/// Serves requests on a connection until it closes. `buffered` is the input that has already been read from it.
pub fn talk(stream: &TcpStream, buffered: Vec<u8>, service: &impl Service, slot: &Slot) -> io::Result<()> {
    socket::set_nodelay(stream);
    let mut input = RequestReader::new(stream, buffered);
    loop {
        match serve_next(&mut input, service, slot) {
            Ok(true) => {}
            Ok(false) => break,
            Err(ReadError::Closed) => return Ok(()),
            Err(ReadError::Rejected(error)) => {
                write_with_timeout(stream, &service.refuse(&error).encode(false, true), RESPONSE_TIMEOUT)?;
                break;
            }
        }
    }
    linger(stream);
    Ok(())
}

/// Reads one request and writes its response. Returns false if the connection must be closed.
fn serve_next(input: &mut RequestReader<&TcpStream>, service: &impl Service, slot: &Slot) -> Result<bool, ReadError> {
    if input.bytes.is_empty() {
        slot.mark_idle();
    }
    input.wait_for_request()?;
    if !slot.mark_busy() {
        return Err(ReadError::Closed);
    }
    let head = input.read_head()?;
    let disconnected = |_| ReadError::Closed;
    let (admission, has_body) = (service.admit(&head), head.max_body_len() > 0);
    // The body of a rejected request stays unread, so the connection cannot be used for another request.
    let mut close = head.wants_close() || (admission.is_err() && has_body);
    let mut response = match admission {
        Err(response) => response,
        Ok(guard) => {
            // The client waits for this line before it sends the body (RFC 9110 §10.1.1).
            if head.expects_continue && has_body && input.bytes.is_empty() {
                write_with_timeout(input.source, b"HTTP/1.1 100 Continue\r\n\r\n", RESPONSE_TIMEOUT)
                    .map_err(disconnected)?;
            }
            service.answer(&head, input.read_body(head.framing)?, guard)
        }
    };
    close |= response.stream.is_some();
    if head.wants_keep_alive() && !close {
        response = response.with("Connection", "keep-alive");
    }
    let bytes = response.encode(head.method == "HEAD", close);
    let write_body = response.stream.take().filter(|_| head.method != "HEAD");
    // Avoid keeping two copies of a large body while a slow client reads it.
    drop(response);
    write_with_timeout(input.source, &bytes, RESPONSE_TIMEOUT).map_err(disconnected)?;
    if let Some(write_body) = write_body {
        write_body(&mut |chunk| write_with_timeout(input.source, chunk, RESPONSE_TIMEOUT)).map_err(disconnected)?;
    }
    Ok(!close)
}

/// Writes all of `bytes` within `timeout`. The deadline covers all writes, so a slow client cannot block the thread
/// forever.
fn write_with_timeout(mut stream: &TcpStream, bytes: &[u8], timeout: Duration) -> io::Result<()> {
    let deadline = Instant::now() + timeout;
    let mut rest = bytes;
    while !rest.is_empty() {
        let remaining = deadline.saturating_duration_since(Instant::now());
        if remaining.is_zero() {
            return Err(io::ErrorKind::TimedOut.into());
        }
        socket::set_write_timeout(stream, remaining);
        match stream.write(&rest[..rest.len().min(64 * 1024)]) {
            Ok(count) => rest = &rest[count..],
            Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
            Err(error) => return Err(error),
        }
    }
    Ok(())
}
