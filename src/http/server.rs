//! Accepts HTTP connections, and serves each one on its own thread.
//!
//! For each request, the server reads the head, and asks the [`Service`] to `admit` the request. It then reads the
//! body, and sends the service's `answer`. If the server itself rejects a request, the service's `error_response`
//! builds the error response.
//!
//! Each connection holds a `Slot`. While the connection is marked idle, it may be evicted (`wire/slots.rs`).

use std::io::{self, Write};
use std::net::{Shutdown, TcpListener, TcpStream};
use std::sync::Arc;
use std::thread;
use std::time::{Duration, Instant};

use super::limits::RESPONSE_TIMEOUT;
use super::reader::{READ_BYTES, ReadError, RequestReader};
use super::response::Connection;
use super::{Head, HttpError, MAX_CONNECTIONS, Response, Service};
use crate::wire::linger::linger;
use crate::wire::slots::{Slot, Slots};
use crate::wire::socket;

/// How long a new connection waits if all slots are in use, counted from the last time that any connection got one.
const SLOT_TIMEOUT: Duration = Duration::from_secs(2);
/// The delay after a failed accept, for example when the process is out of file descriptors.
const ACCEPT_RETRY_DELAY: Duration = Duration::from_millis(100);
/// The stack size of a connection's thread, in bytes.
const STACK_SIZE: usize = 512 * 1024;
/// The time limit for writing a 503 (Service Unavailable). It is short, because no connection is accepted meanwhile.
const UNAVAILABLE_TIMEOUT: Duration = Duration::from_millis(10);
/// The maximum number of bytes in one write to a socket.
const WRITE_BYTES: usize = 64 * 1024;

/// Runs the accept loop forever, with one thread per connection. A server with several listeners calls this once
/// for each, with the same `slots`.
pub fn serve(listener: &TcpListener, service: &Arc<impl Service + Send + Sync + 'static>, slots: &Arc<Slots>) {
    loop {
        let Ok((stream, _)) = listener.accept() else {
            thread::sleep(ACCEPT_RETRY_DELAY);
            continue;
        };
        let stream = Arc::new(stream);

        let Some(slot) = slots.wait_for_slot(&stream, SLOT_TIMEOUT) else {
            let reason = format!("too many active connections (limit {MAX_CONNECTIONS}); try again later");
            let _ = reject_unavailable(&stream, service.as_ref(), reason);
            continue;
        };

        let thread_stream = stream.clone();
        let thread_service = service.clone();
        let builder = thread::Builder::new().name("http".to_string()).stack_size(STACK_SIZE);
        // The thread returns the I/O error that ended the connection, if any. Nobody joins it, so that is ignored.
        let spawned =
            builder.spawn(move || serve_connection(&thread_stream, Vec::new(), thread_service.as_ref(), &slot));

        if let Err(error) = spawned {
            let reason =
                format!("cannot start a thread: {error}; help: raise the thread limit, or close some connections");
            let _ = reject_unavailable(&stream, service.as_ref(), reason);
        }
    }
}

/// Rejects a connection with a 503. This can run on the listener's thread, because a short write to a new socket does
/// not block.
fn reject_unavailable(stream: &TcpStream, service: &impl Service, reason: String) -> io::Result<()> {
    let error = HttpError { status: 503, message: reason };
    let response = service.error_response(&error).with("Retry-After", 1);
    write_with_timeout(stream, &response.encode(Connection::Close), UNAVAILABLE_TIMEOUT)?;
    stream.shutdown(Shutdown::Write)?;

    // Discard the request if it has arrived. Closing with unread input would reset the connection and lose the 503.
    let mut discarded = [0; READ_BYTES];
    socket::read_with_timeout(stream, &mut discarded, Duration::ZERO)?;
    Ok(())
}

/// Serves requests on a connection until it closes. `buffered` is the input that has already been read from it.
pub(crate) fn serve_connection(
    stream: &TcpStream,
    buffered: Vec<u8>,
    service: &impl Service,
    slot: &Slot,
) -> io::Result<()> {
    socket::set_nodelay(stream);
    let mut input = RequestReader::new(stream, buffered);

    loop {
        match serve_next(&mut input, service, slot) {
            Ok(Connection::KeepOpen) => {}
            Ok(Connection::Close) => break,
            Err(ReadError::Closed) => return Ok(()),
            Err(ReadError::Rejected(error)) => {
                let response = service.error_response(&error);
                write_with_timeout(stream, &response.encode(Connection::Close), RESPONSE_TIMEOUT)?;
                break;
            }
        }
    }

    // `linger` discards the remaining input. Closing with unread input would reset the connection, and could lose the
    // last response.
    linger(stream);
    Ok(())
}

/// Reads one request and writes its response.
fn serve_next(
    input: &mut RequestReader<&TcpStream>,
    service: &impl Service,
    slot: &Slot,
) -> Result<Connection, ReadError> {
    let head = wait_for_head(input, slot)?;
    let has_body = head.max_body_len() > 0;

    let admission = service.admit(&head);
    // The body of a rejected request stays unread, so the connection cannot be used for another request.
    let leaves_body_unread = admission.is_err() && has_body;

    let response = match admission {
        // `reservation` is what the service has set aside for the body, such as memory.
        Ok(reservation) => {
            let is_body_outstanding = has_body && input.buffered.is_empty();
            if head.expects_continue && is_body_outstanding {
                // The client waits for this line before it sends the body (RFC 9110 §10.1.1).
                let line = b"HTTP/1.1 100 Continue\r\n\r\n";
                write_with_timeout(input.source, line, RESPONSE_TIMEOUT).map_err(|_| ReadError::Closed)?;
            }

            let body = input.read_body(head.framing)?;
            service.answer(&head, body, reservation)
        }
        Err(refusal) => refusal,
    };

    let must_close = head.wants_close() || leaves_body_unread;
    let connection = if must_close { Connection::Close } else { Connection::KeepOpen };

    write_response(input.source, &head, response, connection).map_err(|_| ReadError::Closed)?;
    Ok(connection)
}

/// Waits for the next request, and reads its head. Until its first byte arrives, the connection may be evicted.
fn wait_for_head(input: &mut RequestReader<&TcpStream>, slot: &Slot) -> Result<Head, ReadError> {
    // Buffered input normally means that the next request has already begun.
    if input.buffered.is_empty() {
        slot.mark_idle();
    }
    input.wait_for_request()?;

    let still_has_slot = slot.mark_busy();
    if !still_has_slot {
        return Err(ReadError::Closed);
    }

    input.read_head()
}

fn write_response(
    stream: &TcpStream,
    request: &Head,
    mut response: Response,
    connection: Connection,
) -> io::Result<()> {
    // An HTTP/1.0 client assumes that the connection closes, unless the response says otherwise.
    if connection == Connection::KeepOpen && request.is_http_1_0_keep_alive() {
        response = response.with("Connection", "keep-alive");
    }

    // The response to the method HEAD has the usual headers, but no body.
    let omits_body = request.method == "HEAD";
    let bytes = if omits_body { response.encode_head(connection) } else { response.encode(connection) };
    // `bytes` has a copy of the body. Free the original, because a slow client may take long to read it.
    drop(response);

    write_with_timeout(stream, &bytes, RESPONSE_TIMEOUT)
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

        let length = rest.len().min(WRITE_BYTES);
        match stream.write(&rest[..length]) {
            Ok(count) => rest = &rest[count..],
            Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
            Err(error) => return Err(error),
        }
    }
    Ok(())
}
