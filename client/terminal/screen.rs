//! What the terminal of standard output allows at this moment.

use std::{env, fs};

use super::width;

/// The assumed width of a terminal that does not say it.
const USUAL_WIDTH: usize = 80;

#[derive(Clone, Copy)]
pub struct Screen {
    pub width: usize,
    /// Whether the program may move the cursor up and rewrite its last rows.
    pub rewrites: bool,
}

impl Screen {
    /// Ask before each write: the window may be resized, and a job in the background shares it with the shell.
    pub fn now() -> Screen {
        let width = width::columns_now().and_then(|columns| columns.try_into().ok()).unwrap_or(USUAL_WIDTH);
        let is_dumb = env::var_os("TERM").is_some_and(|term| term == "dumb");
        Screen { width, rewrites: !is_dumb && !in_background() }
    }
}

/// Whether this program runs in the background, as after `client cluster &`. Without `/proc` the answer is false.
pub fn in_background() -> bool {
    let Ok(stat) = fs::read_to_string("/proc/self/stat") else { return false };
    // The fields after the program's name in parentheses: state, parent, group, session, terminal, foreground group.
    let Some((_, rest)) = stat.rsplit_once(')') else { return false };
    let fields: Vec<&str> = rest.split_whitespace().collect();
    matches!((fields.get(2), fields.get(5)), (Some(group), Some(foreground)) if group != foreground && *foreground != "-1")
}
