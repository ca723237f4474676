//! Encodes and decodes XML-RPC calls and responses (xmlrpc.com/spec.md), compatibly with Python's `xmlrpc`. XML-RPC
//! sends a method call as the body of an HTTP request. The call `add(5)` looks like this:
//!
//! ```text
//! <methodCall><methodName>add</methodName><params><param><value><int>5</int></value></param></params></methodCall>
//! ```
//!
//! The parser accepts more than the encoder writes: the types that other libraries add, and any character in a string.
//! It preserves strings exactly, whereas an XML library would convert `\r\n` to `\n` and reject `\u{1}`.
//!
//! This file has the two messages. `value.rs` has the values in them, and `reader.rs` parses the XML.

mod reader;
mod value;

use std::fmt;

use crate::text::escape_free_text;
use reader::XmlReader;
pub use value::Value;
use value::{escape, join_with_commas};

/// A request to call a method.
#[derive(Clone, Debug, PartialEq)]
pub struct MethodCall {
    pub method: String,
    pub params: Vec<Value>,
}

/// The result of a [`MethodCall`].
#[derive(Clone, Debug, PartialEq)]
pub enum MethodResponse {
    Value(Value),
    /// An error message. Python raises it as `xmlrpc.client.Fault`.
    Fault(String),
}

impl MethodCall {
    /// Parses a call. The error describes what was expected.
    pub fn read(body: &[u8]) -> Result<MethodCall, String> {
        // `expect` consumes the tag with this name, or returns an error.
        let mut reader = XmlReader::new(body)?;
        reader.expect("methodCall")?;

        reader.expect("methodName")?;
        let method = reader.text()?.trim().to_string();
        reader.expect("/methodName")?;

        let params = reader.params()?;
        reader.expect_last("/methodCall")?;
        Ok(MethodCall { method, params })
    }

    pub fn encode(&self) -> String {
        let method = escape(&self.method);
        let params = encode_params(&self.params);
        format!("<?xml version=\"1.0\"?>\n<methodCall><methodName>{method}</methodName>{params}</methodCall>\n")
    }
}

/// Formats the call like `request_vote(5, 2)`.
impl fmt::Display for MethodCall {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        // `escape_free_text` escapes the name without quoting it.
        let method = escape_free_text(&self.method);
        let params = join_with_commas(&self.params, Value::to_string);
        write!(f, "{method}({params})")
    }
}

impl MethodResponse {
    /// Parses a response. The error describes what was expected.
    pub fn read(body: &[u8]) -> Result<MethodResponse, String> {
        let mut reader = XmlReader::new(body)?;
        reader.expect("methodResponse")?;

        // `consume` returns false, and consumes nothing, if another tag comes next.
        let response = if reader.consume("fault") {
            let reason = read_fault(&mut reader)?;
            MethodResponse::Fault(reason)
        } else {
            let mut params = reader.params()?;
            if params.len() != 1 {
                return Err("expected one value in an answer".into());
            }
            MethodResponse::Value(params.remove(0))
        };

        reader.expect_last("/methodResponse")?;
        Ok(response)
    }

    pub fn encode(&self) -> String {
        let content = match self {
            MethodResponse::Value(value) => encode_params(std::slice::from_ref(value)),
            MethodResponse::Fault(reason) => encode_fault(reason),
        };
        format!("<?xml version=\"1.0\"?>\n<methodResponse>{content}</methodResponse>\n")
    }
}

/// Reads the rest of a `<fault>` element, and returns its error message. A fault is a struct with the members
/// `faultCode` and `faultString`.
fn read_fault(reader: &mut XmlReader) -> Result<String, String> {
    let fault = reader.value()?;
    let Value::Struct(members) = fault else { return Err("expected a struct in <fault>".into()) };
    reader.expect("/fault")?;

    let fault_string = members.into_iter().find(|(name, _)| name == "faultString");
    match fault_string {
        Some((_, Value::Text(reason))) => Ok(reason),
        Some((_, other_value)) => Ok(other_value.to_string()),
        None => Err("expected a faultString in <fault>".into()),
    }
}

fn encode_fault(reason: &str) -> String {
    // The format requires a code. All errors here have the same one.
    let code = ("faultCode".to_string(), Value::Int(1));
    let message = ("faultString".to_string(), Value::Text(reason.to_string()));
    let fault = Value::Struct(vec![code, message]);
    format!("<fault>{}</fault>", fault.encode())
}

fn encode_params(params: &[Value]) -> String {
    let params: String = params.iter().map(|value| format!("<param>{}</param>", value.encode())).collect();
    format!("<params>{params}</params>")
}

#[cfg(test)]
mod tests;
