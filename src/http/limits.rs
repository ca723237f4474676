//! The limits on connections, on the size of a request, and on the time that a client may take.

use std::time::Duration;

/// The maximum number of open connections, across all listeners. To make room for another, the server closes the
/// one that has been idle longest. If none is idle and none closes soon, the new client gets the status 503.
pub const MAX_CONNECTIONS: usize = 160;
/// The maximum length of the request line, in bytes. A longer one gets a 414.
pub const MAX_REQUEST_LINE: usize = 8 * 1024;
/// The maximum size of a request head (request line and headers), in bytes. A larger one gets a 431.
pub const MAX_HEAD: usize = 16 * 1024;
/// The maximum number of headers. A request with more gets a 431.
pub const MAX_FIELDS: usize = 64;
/// The maximum size of a request body, in bytes. A larger one gets a 413.
pub const MAX_BODY: usize = 1024 * 1024;

/// How long a connection may be idle between requests before it is closed without a response.
pub const IDLE_TIMEOUT: Duration = Duration::from_secs(30);
/// The time limit for receiving a request head, from its first byte. A slower request gets a 408.
pub const HEAD_TIMEOUT: Duration = Duration::from_secs(10);
/// The time limit for receiving a request body. A slower request gets a 408.
pub const BODY_TIMEOUT: Duration = Duration::from_secs(20);
/// The time limit for writing a response. If the client reads more slowly, the connection is closed.
pub const RESPONSE_TIMEOUT: Duration = Duration::from_secs(30);
