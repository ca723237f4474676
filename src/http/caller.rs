//! Rejects cross-site requests, so that only non-browser clients and the server's own pages can use the server.
//!
//! Any web page can make a browser send requests to a server on the local machine. Three checks block them:
//!
//! - Host must be an IP address or a known name. Otherwise an attacker could point the name of their own site at this
//!   server, and the browser would treat the requests as same-origin (DNS rebinding).
//! - Origin, if present, must be this server. Browsers set it to the requesting page, and other programs omit it.
//! - A POST must have a Content-Type that HTML forms cannot send. A script on another site then needs a CORS preflight
//!   request, which this server does not approve.
//!
//! A plain cross-site GET passes these checks, so GET must have no side effects.

use std::borrow::Borrow;
use std::net::{Ipv4Addr, Ipv6Addr};

use super::error::reject;
use super::{Head, HttpError};
use crate::text::shorten;

/// Checks the Host and Origin headers. `names` are the server's host names besides localhost, and `help` is the hint in
/// the error for an unknown host.
pub fn check(head: &Head, names: &[impl Borrow<str>], help: &str) -> Result<(), HttpError> {
    if !has_allowed_host(head, names) {
        let host = shorten(&head.host);
        return reject(421, format!("unknown host name {host} in the Host header; help: {help}"));
    }
    // Behind a TLS proxy, the page's origin starts with https, but has the same host and port.
    let allowed = ["http", "https"].map(|scheme| format!("{scheme}://{}", head.host));
    match head.header_values("origin").find(|origin| !allowed.iter().any(|url| url.eq_ignore_ascii_case(origin))) {
        None => Ok(()),
        Some(origin) => reject(
            403,
            format!(
                "requests from Origin {} are not allowed, expected {}; help: a proxy must forward the Host header",
                shorten(origin),
                allowed[0]
            ),
        ),
    }
}

fn has_allowed_host(head: &Head, names: &[impl Borrow<str>]) -> bool {
    let (name, port) = match head.host.rsplit_once(':') {
        // The colons in `[::1]` do not separate a port.
        Some((name, port)) if !port.ends_with(']') => (name, port),
        _ => (head.host.as_str(), ""),
    };
    let v6 = name.strip_prefix('[').and_then(|name| name.strip_suffix(']'));
    let is_address = v6.map_or(name.parse::<Ipv4Addr>().is_ok(), |name| name.parse::<Ipv6Addr>().is_ok());
    let is_known = || names.iter().map(Borrow::borrow).chain(["localhost"]).any(|host| host.eq_ignore_ascii_case(name));
    // Host is optional in HTTP/1.0 (`head.old`), which no browser uses.
    (head.old && head.host.is_empty())
        || (port.len() <= 5 && port.bytes().all(|byte| byte.is_ascii_digit()) && (is_address || is_known()))
}

/// Rejects a request whose media type is not `expected`.
pub fn check_content_type(head: &Head, expected: &str) -> Result<(), HttpError> {
    let header = head.single_header("content-type")?;
    let media_type = header.map(|header| header.split(';').next().unwrap_or_default().trim());
    match media_type {
        Some(media_type) if media_type.eq_ignore_ascii_case(expected) => Ok(()),
        _ => {
            let got = header.map_or("none".to_string(), shorten);
            reject(415, format!("Content-Type: expected {expected}, got {got} (curl -H 'Content-Type: {expected}')"))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::parse_head;
    use super::*;

    #[test]
    fn host_must_be_known_and_origin_must_match_it() {
        let status = |request: String| {
            let head = parse_head(request.as_bytes()).unwrap_or_else(|error| panic!("{request}: {error:?}"));
            check(&head, &["node_1", "Lab.example"], "").err().map(|error| error.status)
        };
        for (host, origin, expected) in [
            ("localhost:8080", "http://localhost:8080", None),
            // Behind a TLS proxy, the browser omits the port and the proxy forwards Host.
            ("lab.example", "https://lab.example", None),
            ("lab.example", "https://evil.example", Some(403)),
            ("lab.example", "https://lab.example:8443", Some(403)),
            ("lab.example:8080", "https://lab.example", Some(403)),
            ("lab.example", "ftp://lab.example", Some(403)),
            ("lab.example", "null", Some(403)),
            ("evil.example", "https://evil.example", Some(421)),
        ] {
            let request = format!("GET / HTTP/1.1\r\nHost: {host}\r\nOrigin: {origin}\r\n\r\n");
            assert_eq!(status(request), expected, "{host} {origin}");
        }
        let with_host = |host: &str| status(format!("GET / HTTP/1.1\r\nHost: {host}\r\n\r\n"));
        for host in ["localhost", "NODE_1:1234", "lab.example", "127.0.0.1:65535", "10.0.0.7", "[::1]", "[fe80::1]:80"]
        {
            assert_eq!(with_host(host), None, "{host}");
        }
        for host in [
            "",
            "evil.example",
            "node_2:1234",
            "localhost.evil.example:8080",
            "127.0.0.1.evil.example",
            "evil.example:80@localhost",
            "localhost:80:80",
            "localhost:x",
            "[localhost]",
            "127.1",
        ] {
            assert_eq!(with_host(host), Some(421), "{host}");
        }
        assert_eq!(status("GET / HTTP/1.0\r\n\r\n".to_string()), None, "no browser uses HTTP/1.0");
        assert_eq!(status("GET http://evil.example/ HTTP/1.1\r\nHost: localhost\r\n\r\n".to_string()), Some(421));
    }
}
