//! `client columns --html`: writes the table of log lines as a standalone web page.
//!
//! The page contains the lines twice: as JSON, from which its script draws the diagram, and as plain text for browsers
//! without JavaScript. A row of the table is *visible* unless `--from`, `--to` or `--no-heartbeats` hides it.

use raft_lab::text::escape_free_text;
use raft_lab::verify::logs::{Logs, check_properties};

use super::table::{Row, Table};
use crate::commands::verify::verdict::{Outcome, judge_run};
use crate::json::{Json, members};
use crate::page::markup::line_to_html;
use crate::page::{self, browser};
use crate::terminal::file::{OutputFile, OutputFileKind, WayOut};
use crate::terminal::output::{Failure, may_share_output, pluralize, print_line};

const HTML_FILE: OutputFileKind = OutputFileKind {
    flag: "--html",
    description: "a page of client columns",
    has_expected_format: browser::is_standalone_page,
    in_container: WayOut::Redirect,
};
/// The maximum number of rows in an HTML page. Browsers become slow with more.
const MAX_PAGE_ROWS: usize = 20_000;

/// The destination of the page: a file, or standard output if the name is `-`.
pub struct PageFile<'a> {
    name: &'a str,
    file: OutputFile,
}

impl<'a> PageFile<'a> {
    pub fn check(name: &'a str) -> Result<PageFile<'a>, Failure> {
        let file = OutputFile::check(&HTML_FILE, name.as_ref())?;
        Ok(PageFile { name, file })
    }

    /// Returns true if a message on standard error could become a part of the page.
    pub fn may_include_stderr(&self) -> bool {
        self.file.is_stdout() && may_share_output()
    }

    /// Writes the page, and prints a summary unless the page itself went to standard output.
    pub fn write(self, table: &Table) -> Result<(), Failure> {
        let row_count = table.visible_rows().count();
        if row_count > MAX_PAGE_ROWS {
            return Err(too_many_rows_error(table, row_count));
        }

        self.file.write(&build_page(table))?;
        if self.file.is_stdout() {
            return Ok(());
        }

        let name = escape_free_text(self.name);
        let rows = pluralize(row_count, "row");
        let (start, end) = table.visible_time_range();
        print_line(format_args!("{name}: {rows}, {start} to {end}"))
    }
}

fn too_many_rows_error(table: &Table, row_count: usize) -> Failure {
    let problem = format!("the page would have {row_count} rows; the limit is {MAX_PAGE_ROWS}");

    let mut help = String::new();
    let heartbeat_count = table.visible_rows().filter(|row| row.is_heartbeat).count();
    if heartbeat_count > 0 {
        help += &format!("use --no-heartbeats (remaining rows: {}), ", row_count - heartbeat_count);
    }
    let (start, end) = table.visible_time_range();
    help += &format!("select a range with --from and --to (between {start} and {end}), or omit --html");

    Failure::Failed(format!("{problem}\nhelp: {help}"))
}

fn build_page(table: &Table) -> String {
    let html = browser::standalone_page(&page_data(table));
    // A browser without JavaScript would show only a notice. Show the log lines in its place.
    html.replacen(browser::NO_SCRIPT_NOTICE, &lines_as_html(table), 1)
}

/// Builds the JSON object that the page's script reads. `members!` lists the names and values of an object.
pub fn page_data(table: &Table) -> Json {
    let earlier_lines: Vec<Json> = rows_before_visible_range(table).map(row_to_json).collect();
    let visible_lines: Vec<Json> = table.visible_rows().map(row_to_json).collect();

    let files = escape_free_text(&table.logs.files.join(", "));
    let mut header_notes = vec![format!("{} from {files}", pluralize(visible_lines.len(), "line"))];
    header_notes.extend(table.notes());

    Json::object(members! {
        before: earlier_lines,
        lines: visible_lines,
        notes: header_notes,
        verdict: page_verdict(table.logs),
        // Show a burst of lines in full. The page still collapses heartbeats.
        whole: true,
    })
}

/// Returns the rows that precede the first visible one. The page computes each node's initial role from them. To keep
/// the page small, goes back at most [`MAX_PAGE_ROWS`] rows, and omits heartbeats.
fn rows_before_visible_range<'a>(table: &'a Table) -> impl Iterator<Item = &'a Row<'a>> {
    let first_visible = table.rows.iter().position(|row| row.is_visible).unwrap_or(0);
    let first_included = first_visible.saturating_sub(MAX_PAGE_ROWS);

    let earlier_rows = &table.rows[first_included..first_visible];
    earlier_rows.iter().filter(|row| !row.is_heartbeat)
}

fn row_to_json(row: &Row) -> Json {
    Json::object(page::line::saved_line_members(row.line, row.shows_stop))
}

/// Returns the result of checking the log output against the rules of Raft, which the page displays.
///
/// If the log output is not sufficient to pass, returns `{"error": message}` with the message of `client verify`.
fn page_verdict(logs: &Logs) -> Json {
    let verdict = judge_run(logs, &check_properties(logs));
    match verdict.outcome {
        Outcome::Pass | Outcome::Fail => page::verdict::check_logs(logs),
        Outcome::Incomplete => Json::object(members! { error: verdict.to_string() }),
    }
}

/// Formats the visible lines for browsers without JavaScript.
fn lines_as_html(table: &Table) -> String {
    let lines: String = table.visible_rows().map(|row| line_to_html(&row.line.event.to_string()) + "\n").collect();
    format!("<p>Times are UTC.</p>\n<pre class=\"notranslate\" translate=\"no\">{lines}</pre>")
}
