//! Tests for routing, key decoding and request validation.

use std::assert_matches;
use std::time::Duration;

use super::*;
use crate::page::tape::Tape;
use crate::server::live_source;
use crate::server::restart::Restarter;
use raft_lab::http::parse_head;
use raft_lab::settings::cluster::Cluster;
use raft_lab::text::random::Random;

/// Returns the HTTP service for node 1 of a cluster in which no node is running.
fn api_without_nodes() -> Api {
    let cluster = Cluster::parse("127.0.0.1:1,127.0.0.1:2").unwrap();
    let tape = Arc::new(Tape::new());
    let source = live_source(&cluster, Duration::from_millis(1), Restarter::Manual, &tape);
    Api { node: NodeId(1), site: Arc::new(Site::new(Vec::new(), tape, source)) }
}

#[test]
fn percent_encoding_is_decoded_or_rejected() {
    assert_eq!(percent_decode("a%2Fb%20c%C3%a9+").as_deref(), Some("a/b cé+"));
    for invalid in ["%", "%2", "%2x", "a%", "%ff", "%C3", "%+1"] {
        assert_eq!(percent_decode(invalid), None, "{invalid}");
    }
}

#[test]
fn paths_are_routed_or_rejected() {
    let route_or_status = |path: &str| parse_route(path).map_err(|response| response.status);
    assert_eq!(route_or_status("/keys/a%2Fb"), Ok(Route::Key("a/b".to_string())));
    assert_eq!(route_or_status("/keys"), Ok(Route::Keys));
    assert_eq!(route_or_status("/admin/status/explain"), Ok(Route::Explain));
    assert_matches!(route_or_status("/"), Ok(Route::Page(_)));
    for unknown in
        ["/page", "/page/", "/keys/", "/keys/a/b", "/keys/a/", "/Keys", "/admin", "/admin/status/", "*", "//keys"]
    {
        assert_eq!(route_or_status(unknown), Err(404), "{unknown}");
    }
    assert_eq!(route_or_status("/keys/%zz"), Err(400));
}

#[test]
fn only_the_web_page_ignores_an_unknown_query() {
    let rejection = |path: &str| {
        let request = format!("GET {path}?utm_source=chat&id=%C3%A9 HTTP/1.1\r\nHost: localhost\r\n\r\n");
        api_without_nodes().admit(&parse_head(request.as_bytes()).unwrap()).err().map(|response| response.body)
    };
    for path in ["/", "/page/saved.html", "/page/page.js", "/page/page.css"] {
        assert_eq!(rejection(path), None, "{path}");
    }
    for path in ["/keys", "/keys/a", "/admin/status", "/admin/cluster", "/page/news"] {
        assert!(rejection(path).is_some_and(|body| body.contains(" as the query, got ")), "{path}");
    }
}

/// Changes random bytes of valid requests. If the result still parses, the server must accept it or reject it with a
/// JSON error. The test needs no running node: GET and HEAD requests are only validated, and the POST body is invalid
/// JSON.
#[test]
fn mutated_requests_never_panic() {
    let templates = [
        "GET /keys/a%2Fb?consistency=local HTTP/1.1\r\nHost: [::1]:8080\r\n\r\n",
        "HEAD http://localhost:1/admin/status/explain HTTP/1.1\r\nHost: localhost\r\n\
         Origin: http://localhost:1\r\n\r\n",
        "POST /keys/a HTTP/1.1\r\nHost: localhost\r\nContent-Type: application/json\r\nContent-Length: 1\r\n\r\n{",
    ];
    let (api, mut rng) = (api_without_nodes(), Random::from_seed(9110));
    let mut status_counts = std::collections::BTreeMap::new();
    for _ in 0..20_000 {
        let mut bytes = templates[rng.below(3) as usize].as_bytes().to_vec();
        for _ in 0..rng.below(3) {
            let index = rng.below(bytes.len() as u64) as usize;
            let special_byte = b"%/?:[]@\xc3\xa9a"[rng.below(10) as usize];
            match rng.below(3) {
                0 => bytes.insert(index, special_byte),
                1 => bytes[index] = special_byte,
                _ => _ = bytes.remove(index),
            }
        }
        let head_len = bytes.windows(4).position(|window| window == b"\r\n\r\n").map_or(0, |index| index + 4);
        if let Ok(head) = parse_head(&bytes[..head_len]) {
            let response = match api.admit(&head) {
                Err(response) => response,
                Ok(admitted) if head.method == "POST" => api.answer(&head, bytes[head_len..].to_vec(), admitted),
                Ok(_) => Response::new(200, "{}".to_string()),
            };
            assert!(Json::parse(&response.body).is_ok(), "{head:?}: {}", response.body);
            *status_counts.entry(response.status).or_insert(0) += 1;
        }
    }
    for status in [200, 400, 403, 404, 415, 421] {
        assert!(status_counts.contains_key(&status), "no response had status {status}: {status_counts:?}");
    }
}

/// Windows PowerShell 5 sends Latin-1 by default, and removes the double quotes from the arguments of `curl.exe`.
#[test]
fn error_names_the_fix_for_a_body_that_powershell_has_changed() {
    let api = api_without_nodes();
    for path in ["/keys/a", "/page/append"] {
        let head = format!(
            "POST {path} HTTP/1.1\r\nHost: localhost\r\nContent-Type: application/json; charset=utf-8\r\n\
             Content-Length: 1\r\n\r\n"
        );
        let head = parse_head(head.as_bytes()).unwrap();
        let error = |body: &[u8]| {
            let response = api.answer(&head, body.to_vec(), api.admit(&head).ok().unwrap());
            assert_eq!(response.status, 400);
            response.body
        };
        assert!(error(b"{\"value\": \"K\xe4se\"}").contains("charset=utf-8"));
        assert!(error(b"{type: PUT, value: [cat, dog]}").contains("use Invoke-RestMethod"));
        for other_mistake in ["", "type=PUT", r#"{type: "Käse"}"#] {
            assert!(!error(other_mistake.as_bytes()).contains("PowerShell"), "{other_mistake}");
        }
    }
}
