//! A small HTTP/1.1 server (RFC 9110, RFC 9112). It handles connections and parses requests, and a [`Service`] produces
//! the responses. A node uses it for XML-RPC calls, and the client program for its web page and API.
//!
//! If a proxy and this server disagreed on where a request ends, an attacker could hide a second request in the first
//! (*request smuggling*). Ambiguous input therefore gets a 400 and closes the connection: two Content-Length headers,
//! Content-Length with Transfer-Encoding, a CR or LF on its own, a header that continues on the next line, a space
//! before a colon, a malformed chunk, and a missing or duplicate Host.
//!
//! Keep-alive, pipelining (handled sequentially), HEAD, chunked request bodies and `Expect: 100-continue` are
//! supported. TLS, compression, ranges and upgrades are not.
//!
//! - [`server`]: accepts connections, and passes each request to the service
//! - `reader`: reads a request from a connection
//! - `head`: parses the request line and the headers
//! - `response`: encodes a response
//! - [`cross_site`]: rejects requests that another site's web page makes through a browser
//! - [`xml_rpc`]: encodes and decodes XML-RPC bodies

pub mod cross_site;
mod date;
mod error;
mod head;
mod limits;
mod reader;
mod response;
pub mod server;
pub mod xml_rpc;

pub use error::HttpError;
pub(crate) use head::starts_with_request_line;
pub use head::{Head, parse_head};
pub use limits::{MAX_BODY, MAX_CONNECTIONS, MAX_HEAD};
pub use response::Response;

/// The request handler of a server.
pub trait Service {
    /// What `admit` reserves for a request body, such as memory. The server passes it on to `answer` as `guard`.
    type Reservation;
    /// Checks a request before its body is read. An `Err` is sent as the response.
    fn admit(&self, head: &Head) -> Result<Self::Reservation, Response>;
    /// Handles a request that [`Service::admit`] has accepted, and returns the response.
    fn answer(&self, head: &Head, body: Vec<u8>, guard: Self::Reservation) -> Response;
    /// Builds the error response for a request that the server has already rejected.
    fn error_response(&self, error: &HttpError) -> Response;
}

#[cfg(test)]
mod tests;
