//! Accepts HTTP connections, and serves each one on its own thread.

use std::io::{self, Write};
use std::net::{Shutdown, TcpListener, TcpStream};
use std::sync::Arc;
use std::thread;
use std::time::{Duration, Instant};

use crate::wire::linger::linger;
use crate::wire::slots::{Slot, Slots};

use super::{
    ACCEPT_PAUSE, ByteSource, CROWD_PATIENCE, End, HttpError, MAX_CONNECTIONS, RESPONSE_TIMEOUT, RequestReader, STACK,
    Service,
};

/// Runs the accept loop forever, with one thread per connection. All listeners share `slots`.
pub fn serve(listener: &TcpListener, service: &Arc<impl Service + Send + Sync + 'static>, slots: &Arc<Slots>) {
    loop {
        let Ok((stream, _)) = listener.accept() else {
            thread::sleep(ACCEPT_PAUSE);
            continue;
        };
        let stream = Arc::new(stream);
        let Some(slot) = slots.take_soon(&stream, CROWD_PATIENCE) else {
            let why = format!("too many active connections (limit {MAX_CONNECTIONS}); try again later");
            let _ = turn_away(&stream, &**service, why);
            continue;
        };
        let (caller, shared) = (stream.clone(), service.clone());
        let thread = thread::Builder::new().name("http".to_string()).stack_size(STACK);
        // The thread's result, the error that ended the connection, is ignored.
        if let Err(error) = thread.spawn(move || talk(&caller, Vec::new(), &*shared, &slot)) {
            let why =
                format!("cannot start a thread: {error}; help: raise the thread limit, or close some connections");
            let _ = turn_away(&stream, &**service, why);
        }
    }
}

/// Rejects a connection with a 503. This can run on the listener's thread, because a short write to a new socket does
/// not block.
fn turn_away(mut stream: &TcpStream, service: &impl Service, why: String) -> io::Result<()> {
    let response = service.refuse(&HttpError { status: 503, why }).with("Retry-After", 1);
    write_within(stream, &response.encode(false, true), Duration::from_millis(10))?;
    stream.shutdown(Shutdown::Write)?;
    stream.read_until(&mut [0; 8 * 1024], Instant::now()).map(drop)
}

/// Serves requests on a connection until it closes. `buffered` is the input that has already been read from it.
pub fn talk(stream: &TcpStream, begun: Vec<u8>, service: &impl Service, slot: &Slot) -> io::Result<()> {
    stream.set_nodelay(true)?;
    let mut input = RequestReader::new(stream, begun);
    loop {
        match exchange(&mut input, service, slot) {
            Ok(true) => {}
            Ok(false) => break,
            Err(End::Silent) => return Ok(()),
            Err(End::Refused(refusal)) => {
                write_within(stream, &service.refuse(&refusal).encode(false, true), RESPONSE_TIMEOUT)?;
                break;
            }
        }
    }
    linger(stream);
    Ok(())
}

/// Reads one request and writes its response. Returns false if the connection must be closed.
fn exchange(input: &mut RequestReader<&TcpStream>, service: &impl Service, slot: &Slot) -> Result<bool, End> {
    if input.bytes.is_empty() {
        slot.idle();
    }
    input.begin()?;
    if !slot.busy() {
        return Err(End::Silent);
    }
    let head = input.head()?;
    let gone = |_| End::Silent;
    let (admitted, has_body) = (service.admit(&head), head.longest_body() > 0);
    let mut close = head.closes() || (admitted.is_err() && has_body);
    let mut response = match admitted {
        Err(response) => response,
        Ok(room) => {
            // The client waits for this line before it sends the body (RFC 9110 §10.1.1).
            if head.waits && has_body && input.bytes.is_empty() {
                write_within(input.source, b"HTTP/1.1 100 Continue\r\n\r\n", RESPONSE_TIMEOUT).map_err(gone)?;
            }
            service.answer(&head, input.body(head.framing)?, room)
        }
    };
    close |= response.stream.is_some();
    if head.keeps_alive() && !close {
        response = response.with("Connection", "keep-alive");
    }
    let bytes = response.encode(head.method == "HEAD", close);
    let stream = response.stream.take().filter(|_| head.method != "HEAD");
    // Avoid keeping two copies of a large body while a slow client reads it.
    drop(response);
    write_within(input.source, &bytes, RESPONSE_TIMEOUT).map_err(gone)?;
    if let Some(stream) = stream {
        stream(&mut |piece| write_within(input.source, piece, RESPONSE_TIMEOUT)).map_err(gone)?;
    }
    Ok(!close)
}

/// Writes all of `bytes` within `timeout`. The deadline covers all writes, so a slow client cannot block the thread
/// forever.
fn write_within(mut stream: &TcpStream, bytes: &[u8], limit: Duration) -> io::Result<()> {
    let deadline = Instant::now() + limit;
    let mut rest = bytes;
    while !rest.is_empty() {
        let left = deadline.saturating_duration_since(Instant::now());
        if left.is_zero() {
            return Err(io::ErrorKind::TimedOut.into());
        }
        stream.set_write_timeout(Some(left))?;
        match stream.write(&rest[..rest.len().min(64 * 1024)]) {
            Ok(count) => rest = &rest[count..],
            Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
            Err(error) => return Err(error),
        }
    }
    Ok(())
}
