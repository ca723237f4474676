//! Handles `POST /page/play`, the requests of the page's story player:
//!
//! - `{"story": …}` runs the given script.
//! - `{"link": …}` runs the story that is encoded in a shared URL. An empty link returns the list of stories, levels
//!   and commands instead.
//! - `{"version": …}` runs nothing. A student can run stories on their own node implementation. The page then polls
//!   with the last known version of the student's source file, and `saved` reports whether the file has changed since.

use std::sync::Mutex;

use raft_lab::http::Response;
use raft_lab::text::unpoisoned;

use super::body::Body;
use super::response::json_response;
use crate::json::{Json, members};
use crate::page::play::Player;

pub fn handle(player: &Mutex<Box<dyn Player>>, body: &[u8]) -> Result<Response, Response> {
    let body = Body::parse(body)?;
    let mut player = unpoisoned(player.lock());

    let link_or_version = body.members.iter().find(|(name, _)| name == "link" || name == "version");
    let answer = match link_or_version {
        None => player.play(body.string("story")?),
        Some((name, Json::String(known_version))) if name == "version" => {
            let has_changed = player.student_file().is_some_and(|file| file.version != *known_version);
            Json::from(members! { saved: has_changed })
        }
        Some(_) => player.play_link(body.string("link")?),
    };
    Ok(json_response(200, answer))
}
