//! An HTTP response, and its encoding.

use super::date;

/// The status of a response that has neither a body nor a Content-Length.
const NO_CONTENT: u16 = 204;

pub struct Response {
    pub status: u16,
    /// The headers, as names and values.
    pub headers: Vec<(&'static str, String)>,
    pub body: String,
}

/// What happens to the connection after a response.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Connection {
    KeepOpen,
    Close,
}

impl Response {
    pub fn new(status: u16, body: String) -> Response {
        Response { status, headers: Vec::new(), body }
    }

    /// Adds a header.
    pub fn with(mut self, name: &'static str, value: impl ToString) -> Response {
        self.headers.push((name, value.to_string()));
        self
    }

    /// Serializes the response with its `body`.
    pub(super) fn encode(&self, connection: Connection) -> Vec<u8> {
        let mut bytes = self.encode_head(connection);
        if self.status != NO_CONTENT {
            bytes.extend_from_slice(self.body.as_bytes());
        }
        bytes
    }

    /// Serializes the status line, the headers, and the empty line after them.
    pub(super) fn encode_head(&self, connection: Connection) -> Vec<u8> {
        let mut head = format!("HTTP/1.1 {}\r\nDate: {}\r\n", status_text(self.status), date::now());

        for (name, value) in &self.headers {
            // Replace unprintable characters with spaces. A line break in a value could otherwise start a new header.
            let value: String = value.chars().map(|c| if c.is_ascii_graphic() { c } else { ' ' }).collect();
            head.push_str(&format!("{name}: {value}\r\n"));
        }

        if self.status != NO_CONTENT {
            head.push_str(&format!("Content-Length: {}\r\n", self.body.len()));
        }
        if connection == Connection::Close {
            head.push_str("Connection: close\r\n");
        }

        head.push_str("\r\n");
        head.into_bytes()
    }
}

const STATUS_TEXTS: &[&str] = &[
    "200 OK",
    "204 No Content",
    "400 Bad Request",
    "403 Forbidden",
    "404 Not Found",
    "405 Method Not Allowed",
    "408 Request Timeout",
    "409 Conflict",
    "411 Length Required",
    "413 Content Too Large",
    "414 URI Too Long",
    "415 Unsupported Media Type",
    "417 Expectation Failed",
    "421 Misdirected Request",
    "431 Request Header Fields Too Large",
    "500 Internal Server Error",
    "501 Not Implemented",
    "503 Service Unavailable",
    "505 HTTP Version Not Supported",
    "507 Insufficient Storage",
];

/// Returns a status code with its reason phrase, such as `404 Not Found`, or only the code if the table lacks it.
/// `status` must have three digits, like every HTTP status code.
fn status_text(status: u16) -> String {
    let code = status.to_string();
    match STATUS_TEXTS.iter().find(|text| text.starts_with(&code)) {
        Some(text) => text.to_string(),
        None => code,
    }
}
