//! Tests the single-file web page that the script `.ci/playground` builds. The page embeds `client` as WebAssembly, and
//! must work offline in headless Chromium.
//!
//! For each story, the embedded client must produce the same output as the native `client`.
//!
//! To build the page, first run `rustup target add wasm32-wasip1`. To test an existing file instead, set
//! `PLAYGROUND=play.html`.

use std::io::Write;
use std::path::{Path, PathBuf};
use std::process::{Command, Output, Stdio};
use std::{env, fs};

use crate::common::browser::{Browser, file_url};
use crate::common::web::json::Json;
use crate::common::web::json_member;
use crate::common::{TempDir, binary_path, clean_command};

/// The command line that runs a story from stdin, written as a JavaScript array.
const PLAY_ARGUMENTS: &str = "['client', 'play', '--json', '-']";

/// Returns the command that runs `.ci/playground` in `dir`. It calls bash, because the script is not executable if the
/// project was unpacked without its permissions.
fn build_script(dir: &Path) -> Command {
    let script = Path::new(env!("CARGO_MANIFEST_DIR")).join(".ci/playground");
    let mut command = Command::new("bash");
    command.arg(script).current_dir(dir);
    command
}

fn run_build_script(arguments: &[&str], dir: &Path) -> Output {
    build_script(dir).args(arguments).output().unwrap()
}

/// Returns the file named by `PLAYGROUND`, or else builds a new page in `dir`.
fn find_or_build_page(dir: &Path) -> PathBuf {
    if let Some(file) = env::var_os("PLAYGROUND") {
        return fs::canonicalize(file).unwrap();
    }
    let output = run_build_script(&["a page.html"], dir);
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    dir.join("a page.html")
}

/// Returns the output of the native `client play --json LINK`. A link is a story encoded as a URL fragment. If `link`
/// is `-`, the client reads `story` from stdin instead.
fn native_output(link: &str, story: &str) -> String {
    let mut client = clean_command(binary_path("client"));
    client.args(["play", "--json", link]).stdin(Stdio::piped()).stdout(Stdio::piped());
    let mut client = client.spawn().unwrap();
    client.stdin.take().unwrap().write_all(story.as_bytes()).unwrap();
    String::from_utf8(client.wait_with_output().unwrap().stdout).unwrap()
}

/// Runs the page's WebAssembly client with `story` on stdin, and returns its output or the error message.
fn wasm_output(browser: &Browser, arguments: &str, story: &str) -> String {
    browser.run_script(&format!("return Page.core({arguments}, {}).catch(error => error.message)", Json::string(story)))
}

#[test]
#[ignore = "long, needs chromedriver and the target wasm32-wasip1"]
fn single_file_page_works_offline_and_matches_client() {
    let browser = Browser::start();
    let dir = TempDir::new();
    let file = find_or_build_page(dir.path());
    browser.go_offline();
    let url = file_url(&file);
    browser.open(&url);
    browser.wait_until("document.querySelector('[data-node=\"1\"]')");
    browser.run_script("document.querySelector('#ring .clock').dispatchEvent(new Event('click'))");
    browser.wait_until("document.querySelectorAll('.message').length === 2 && location.hash.endsWith('timer.1')");

    // Given the empty link `#`, the client prints its catalogue of example stories ("ready") and puzzles ("levels").
    let catalogue = Json::parse(&native_output("#", "")).unwrap();
    let story_text = |story: &Json| match json_member(story, "text") {
        Some(Json::String(text)) => text,
        _ => panic!("{story}"),
    };
    let mut stories: Vec<String> = Vec::new();
    for list_name in ["ready", "levels"] {
        let Some(Json::Array(list)) = json_member(&catalogue, list_name) else {
            panic!("the catalogue has no list {list_name}")
        };
        stories.extend(list.iter().map(story_text));
    }
    stories.extend(["", "lab 3\nappend 1 \"<b>é\u{1f600}</b>\"\nrun 600s", "lab 3\nfly 1"].map(str::to_string));
    assert!(stories.len() > 20);
    for story in stories {
        assert!(wasm_output(&browser, PLAY_ARGUMENTS, &story) == native_output("-", &story), "{story}");
    }

    // A failed call does not affect the next call, because each call starts a new WebAssembly instance.
    let error = wasm_output(&browser, "['client', 'cluster']", "");
    assert!(error.starts_with("the program in this file has failed: "), "{error}");
    assert_eq!(wasm_output(&browser, PLAY_ARGUMENTS, "lab 3"), native_output("-", "lab 3"));
    assert_eq!(browser.console_errors(), [""; 0]);
    assert_eq!(browser.eval("performance.getEntriesByType('resource').length"), "0");

    super::variables::assert_next_index_goes_back(&browser);

    browser.run_script("location.hash = '#basics'");
    let last_stop = super::course::walk_the_lessons(&browser);
    assert!(last_stop.ends_with("More stories Puzzles How Raft works A real cluster"), "{last_stop}");
    super::course::follow_the_other_stories(&browser);

    super::animation::assert_arc_shrinks(&browser);
    super::animation::assert_messages_fly_when_delivered(&browser);
    super::place::assert_keys_and_clicks_keep_the_place(&browser);
    super::place::assert_reload_and_back_keep_the_place(&browser);
    super::course::assert_stories_fit_a_phone(&browser);
    browser.set_viewport(1366, 625);

    // Solve a puzzle. The page must remember the result, even though it was opened from a `file://` URL.
    browser.run_script("location.hash = '#nobody-wins'");
    for node in 1..=3 {
        browser.wait_until(&format!("document.querySelector('[data-node=\"{node}\"]')?.ariaLabel.includes('term 0')"));
        browser.run_script(&format!(
            "document.querySelector('[data-node=\"{node}\"] + .clock').dispatchEvent(new Event('click'))"
        ));
    }
    browser.wait_until("document.body.innerText.includes('Solved in 3 moves.')");
    browser.run_script("location.hash = '#levels'");
    browser.wait_until("document.body.innerText.includes('Nobody wins ✓ 3 moves')");

    // Markup in a link is shown as plain text.
    browser.open(&format!("{url}#lab+3;%23+%3Cimg+src=x+onerror=alert(1)%3E;timer+1"));
    browser.run_script("location.reload()");
    browser.wait_until("document.body.innerText.includes('<img')");
    assert_eq!(browser.eval("document.images.length"), "0");

    // Remove `DecompressionStream` to imitate an old browser. The page must show an error message.
    browser.add_init_script("delete globalThis.DecompressionStream");
    browser.run_script("location.reload()");
    browser.wait_until("document.body.innerText.includes('needs a browser from 2024')");
}

#[test]
fn build_script_rejects_bad_output_path_without_overwriting() {
    let dir = TempDir::new();
    fs::write(dir.path().join("thesis.html"), "<p>mine").unwrap();
    for (arguments, expected) in [
        (&[][..], "expected the file to write"),
        (&["--help"], "expected the file to write"),
        (&["a.html", "b.html"], "expected the file to write"),
        (&["."], ". is a folder"),
        (&["no folder/a.html"], "there is no folder no folder"),
        (&["thesis.html"], "thesis.html is another file"),
    ] {
        let output = run_build_script(arguments, dir.path());
        let stderr = String::from_utf8_lossy(&output.stderr).to_string();
        assert!(output.status.code() == Some(2) && stderr.contains(expected), "{arguments:?}: {stderr}");
    }
    assert_eq!(fs::read_to_string(dir.path().join("thesis.html")).unwrap(), "<p>mine");
}

/// The build script must cope with the backslashes in Windows paths. A fake compiler prints a Windows path as its
/// sysroot, and exits with code 7 when asked to compile. That exit code shows that the build got as far as compiling.
#[test]
#[ignore = "needs gzip and openssl"]
fn build_script_accepts_compiler_with_windows_path() {
    use std::os::unix::fs::PermissionsExt;

    let dir = TempDir::new();
    let compiler = dir.path().join("rustc");
    let sysroot = r#"C:\Users\"Jane""#;
    let script_body = format!("case $* in *sysroot*) printf %s '{sysroot}';; *libdir*) echo .;; *) exit 7;; esac");
    fs::write(&compiler, format!("#!/bin/sh\n{script_body}\n")).unwrap();
    fs::set_permissions(&compiler, fs::Permissions::from_mode(0o755)).unwrap();
    let output = build_script(dir.path()).arg("a.html").env("RUSTC", compiler).output().unwrap();
    let stderr = String::from_utf8_lossy(&output.stderr);
    assert!(stderr.contains("exit status: 7"), "Cargo must accept its configuration and call the compiler: {stderr}");
}
