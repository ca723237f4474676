//! Reads the body of a POST request from the web page, which is a JSON object with strings.

use raft_lab::http::Response;

use super::response::error_response;
use crate::json::Json;

pub struct Body {
    pub members: Vec<(String, Json)>,
}

impl Body {
    pub fn parse(bytes: &[u8]) -> Result<Body, Response> {
        let members = Json::parse_object(bytes).map_err(invalid_body_response)?;
        Ok(Body { members })
    }

    pub fn string(&self, name: &str) -> Result<&str, Response> {
        let Some((_, value)) = self.members.iter().find(|(member_name, _)| member_name == name) else {
            return Err(invalid_body_response(format!("{name:?} is missing")));
        };

        match value {
            Json::String(text) => Ok(text),
            _ => Err(invalid_body_response(format!("{name:?} is {}, expected a string", value.describe_type()))),
        }
    }
}

fn invalid_body_response(problem: String) -> Response {
    error_response(400, format!("the body: {problem}"))
}
