//! Checks who is calling an HTTP server, so that only non-browser clients and the server's own pages can use it.
//!
//! Any web page can make a browser send requests to a server on the local machine. Three checks of the headers block
//! such *cross-site* requests:
//!
//! - Host must be an IP address or a known name. Otherwise an attacker could point the name of their own site at this
//!   server, and the browser would treat the requests as same-origin (DNS rebinding).
//! - Origin, if present, must be this server. Browsers set it to the requesting page, and other programs omit it.
//! - A POST must have a Content-Type that HTML forms cannot send. Before a browser sends such a POST for another site's
//!   script, it asks the server for permission (a CORS preflight request), which this server does not give.
//!
//! A plain cross-site GET passes these checks, so GET must have no side effects.

use std::borrow::Borrow;
use std::net::{Ipv4Addr, Ipv6Addr};

use super::error::reject;
use super::{Head, HttpError};
use crate::text::quote_excerpt;

/// The length of the highest port number, 65535.
const MAX_PORT_DIGITS: usize = 5;

/// Checks the Host and Origin headers. `names` are the server's host names besides localhost, and `help` is the hint in
/// the error for an unknown host. `Borrow<str>` allows the names to be `String` or `&str`.
pub fn check(head: &Head, names: &[impl Borrow<str>], help: &str) -> Result<(), HttpError> {
    if !has_allowed_host(head, names) {
        let host = quote_excerpt(&head.host);
        // `reject` returns an `Err` with this HTTP status.
        return reject(421, format!("unknown host name {host} in the Host header; help: {help}"));
    }

    check_origin(head)
}

/// Returns true if Host is an IP address, localhost or one of `names`, with an optional port.
fn has_allowed_host(head: &Head, names: &[impl Borrow<str>]) -> bool {
    // Host is optional in HTTP/1.0, which no browser uses.
    let is_http_1_0 = head.is_http_1_0;
    if is_http_1_0 && head.host.is_empty() {
        return true;
    }

    let (name, port) = match head.host.rsplit_once(':') {
        Some((name, port)) if !port.ends_with(']') => (name, port),
        // There is no port, as in `localhost` or `[::1]`. The empty port passes the check below.
        _ => (head.host.as_str(), ""),
    };
    let is_valid_port = port.len() <= MAX_PORT_DIGITS && port.bytes().all(|byte| byte.is_ascii_digit());
    if !is_valid_port {
        return false;
    }

    if is_ip_address(name) || name.eq_ignore_ascii_case("localhost") {
        return true;
    }
    names.iter().any(|known| name.eq_ignore_ascii_case(known.borrow()))
}

/// Returns true for an IPv4 address, or an IPv6 address in brackets.
fn is_ip_address(name: &str) -> bool {
    let in_brackets = name.strip_circumfix('[', ']');
    match in_brackets {
        Some(address) => address.parse::<Ipv6Addr>().is_ok(),
        None => name.parse::<Ipv4Addr>().is_ok(),
    }
}

/// Rejects a request with an Origin other than this server.
fn check_origin(head: &Head) -> Result<(), HttpError> {
    let http_origin = format!("http://{}", head.host);
    // Behind a TLS proxy, the page's origin starts with https, but has the same host and port.
    let https_origin = format!("https://{}", head.host);

    for origin in head.header_values("origin") {
        let is_this_server = origin.eq_ignore_ascii_case(&http_origin) || origin.eq_ignore_ascii_case(&https_origin);
        if !is_this_server {
            let reason = format!(
                "requests from Origin {} are not allowed, expected {http_origin}; help: if there is a proxy, it must \
                 forward the Host header",
                quote_excerpt(origin)
            );
            return reject(403, reason);
        }
    }
    Ok(())
}

/// Rejects a request whose media type is not `expected`.
pub fn check_content_type(head: &Head, expected: &str) -> Result<(), HttpError> {
    let got = match head.single_header("content-type")? {
        Some(header) if media_type(header).eq_ignore_ascii_case(expected) => return Ok(()),
        Some(header) => quote_excerpt(header),
        None => "none".to_string(),
    };
    reject(415, format!("Content-Type: expected {expected}, got {got} (curl -H 'Content-Type: {expected}')"))
}

/// Returns a Content-Type without its parameters: `text/xml` for `text/xml; charset=utf-8`.
fn media_type(content_type: &str) -> &str {
    let before_parameters = content_type.split(';').next().unwrap_or_default();
    before_parameters.trim()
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
