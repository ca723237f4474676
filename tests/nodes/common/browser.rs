//! A minimal WebDriver client for testing the web UI in headless Chromium. Each [`Browser`] has its own chromedriver
//! process and session. To use another browser binary, such as `chromium-headless-shell`, set the environment variable
//! `CHROMIUM` to its path.
//!
//! WebDriver controls a browser through HTTP requests with JSON bodies, which chromedriver serves.

use std::cell::Cell;
use std::io::{self, BufRead, BufReader, Write};
use std::net::{Ipv4Addr, TcpStream};
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::{env, fs};

use super::prerequisites::require_program;
use super::web::json::Json;
use super::web::json_member;
use super::{TEST_TIMEOUT, TempDir, free_port, poll, temp_dir_env};

const CHROMIUM_FLAGS: [&str; 7] = [
    "--remote-debugging-pipe",
    "--headless=new",
    "--no-sandbox",
    "--disable-gpu",
    "--disable-dev-shm-usage",
    "--window-size=1280,720",
    // Disable the address bar popup and the spare renderer. The tests need neither, and they take half of the CPU time
    // at startup.
    "--disable-features=WebUIOmniboxPopup,WebUIOmniboxAimPopup,SpareRendererForSitePerProcess",
];

pub struct Browser {
    driver: Child,
    port: u16,
    /// The keep-alive connection to the driver, reused by the next request.
    idle_connection: Cell<Option<BufReader<TcpStream>>>,
    session: String,
    /// The browser's temporary directory.
    dir: TempDir,
}

impl Browser {
    pub fn start() -> Browser {
        require_program("chromedriver");

        // Chromium creates a Unix socket here, whose path is limited to about 100 bytes. `TMPDIR` may be too long.
        let dir = if cfg!(unix) { TempDir::new_in(Path::new("/tmp")) } else { TempDir::new() };
        let port = free_port();
        let mut command = driver_command(port);
        command.envs(temp_dir_env(dir.path()));
        let driver = command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::null()).spawn().unwrap();

        let mut browser = Browser { driver, port, idle_connection: Cell::default(), session: String::new(), dir };
        let request_status = || browser.http_request("GET", "/status", "");
        super::wait_until("chromedriver responds", request_status, Result::is_ok).unwrap();

        browser.session = browser.create_session();
        browser.set_viewport(1280, 720);
        browser
    }

    /// Makes chromedriver start the browser. Returns the id of the session.
    fn create_session(&self) -> String {
        // If `binary` is empty, chromedriver searches for the browser itself.
        let binary = Json::string(env::var("CHROMIUM").unwrap_or_default());
        let flags = Json::Array(CHROMIUM_FLAGS.map(Json::string).into());
        let capabilities = Json::object([
            ("goog:loggingPrefs", Json::object([("browser", Json::string("ALL"))])),
            ("goog:chromeOptions", Json::object([("binary", binary), ("args", flags)])),
        ]);
        let body = Json::object([("capabilities", Json::object([("alwaysMatch", capabilities)]))]);

        let session = self.webdriver_request("POST", "/session", &body.to_string());
        to_text(&json_member(&session, "sessionId").unwrap_or(Json::Null))
    }

    /// Sends a WebDriver request that concerns this browser. `path` is relative to its session.
    fn session_request(&self, method: &str, path: &str, body: &str) -> Json {
        self.webdriver_request(method, &format!("/session/{}{path}", self.session), body)
    }

    /// Returns the `value` member of the JSON response. Fails the test if that reports an error.
    fn webdriver_request(&self, method: &str, path: &str, body: &str) -> Json {
        let response = self.http_request(method, path, body).unwrap_or_else(|error| panic!("{method} {path}: {error}"));
        let json = Json::parse(&response).unwrap_or_else(|error| panic!("{error}: {response}"));
        let value = json_member(&json, "value").unwrap_or_else(|| panic!("no value in {response}"));

        // `console_errors` checks the response to its request itself.
        if !path.ends_with("/log") {
            assert!(json_member(&value, "error").is_none(), "{method} {path} {body}: {response}");
        }
        value
    }

    /// Sends an HTTP request to chromedriver, and returns the body of the response.
    fn http_request(&self, method: &str, path: &str, body: &str) -> io::Result<String> {
        let mut reader = match self.idle_connection.take() {
            Some(connection) => connection,
            None => BufReader::new(TcpStream::connect((Ipv4Addr::LOCALHOST, self.port))?),
        };
        reader.get_ref().set_read_timeout(Some(2 * TEST_TIMEOUT))?;

        let head = format!("{method} {path} HTTP/1.1\r\nHost: localhost:{}\r\n", self.port);
        let length_header =
            if method == "POST" { format!("Content-Length: {}\r\n", body.len()) } else { String::new() };
        let request = format!("{head}{length_header}Content-Type: application/json\r\n\r\n{body}");
        reader.get_mut().write_all(request.as_bytes())?;

        let response = read_response_body(&mut reader)?;
        self.idle_connection.set(Some(reader));
        String::from_utf8(response).map_err(io::Error::other)
    }

    /// Runs a command of the Chrome DevTools Protocol, for a feature that WebDriver lacks. `parameters` is JSON.
    fn devtools(&self, command: &str, parameters: &str) -> Json {
        self.session_request("POST", "/goog/cdp/execute", &format!(r#"{{"cmd":"{command}","params":{parameters}}}"#))
    }

    /// Returns the role and name of every element that is exposed to screen readers.
    pub fn accessibility_tree(&self) -> Vec<(String, String)> {
        let tree = self.devtools("Accessibility.getFullAXTree", "{}");
        let Some(Json::Array(nodes)) = json_member(&tree, "nodes") else { panic!("no nodes in {tree}") };
        let exposed = nodes.iter().filter(|node| json_member(node, "ignored") == Some(Json::Bool(false)));
        exposed.map(|node| (accessibility_property(node, "role"), accessibility_property(node, "name"))).collect()
    }

    /// Sets the size of the viewport in pixels. A width below 600 also enables mobile emulation.
    pub fn set_viewport(&self, width: u32, height: u32) {
        let is_mobile = width < 600;
        let metrics = format!(r#"{{"width":{width},"height":{height},"deviceScaleFactor":1,"mobile":{is_mobile}}}"#);
        self.devtools("Emulation.setDeviceMetricsOverride", &metrics);
    }

    /// Sets a CSS media feature, such as `prefers-color-scheme`.
    pub fn emulate_media_feature(&self, name: &str, value: &str) {
        self.devtools(
            "Emulation.setEmulatedMedia",
            &format!(r#"{{"features":[{{"name":"{name}","value":"{value}"}}]}}"#),
        );
    }

    /// Makes the page keep the focus, even when the Tab key moves into the browser's own controls.
    pub fn keep_focused(&self) {
        self.devtools("Emulation.setFocusEmulationEnabled", r#"{"enabled":true}"#);
    }

    /// Makes all further network requests fail.
    #[cfg(unix)]
    pub fn go_offline(&self) {
        let offline = r#"{"offline":true,"latency":0,"downloadThroughput":0,"uploadThroughput":0}"#;
        self.devtools("Network.enable", "{}");
        self.devtools("Network.emulateNetworkConditions", offline);
    }

    /// Makes requests fail if their URL matches one of the patterns.
    pub fn block_urls(&self, patterns: &[&str]) {
        self.devtools("Network.enable", "{}");
        self.devtools("Network.setBlockedURLs", &format!(r#"{{"urls":{patterns:?}}}"#));
    }

    /// Disables JavaScript, starting with the next page load.
    pub fn disable_scripts(&self) {
        self.devtools("Emulation.setScriptExecutionDisabled", r#"{"value":true}"#);
    }

    /// Runs `script` on every page load, before the page's own scripts.
    pub fn add_init_script(&self, script: &str) {
        let source = Json::object([("source", Json::string(script))]);
        self.devtools("Page.addScriptToEvaluateOnNewDocument", &source.to_string());
    }

    /// Delays each animation frame, as on a busy machine. Takes effect with the next page load.
    pub fn delay_frames(&self) {
        self.add_init_script(
            "{ const requestFrame = requestAnimationFrame;
               globalThis.requestAnimationFrame = draw => setTimeout(() => requestFrame(draw), 400); }",
        );
    }

    pub fn open(&self, url: &str) {
        self.session_request("POST", "/url", &Json::object([("url", Json::string(url))]).to_string());
    }

    /// Reloads the page, as the browser's button does.
    pub fn reload(&self) {
        self.session_request("POST", "/refresh", "{}");
    }

    /// Runs a function body on the page. Returns its result as text.
    pub fn run_script(&self, script: &str) -> String {
        let body = Json::object([("script", Json::string(script)), ("args", Json::Array(Vec::new()))]);
        to_text(&self.session_request("POST", "/execute/sync", &body.to_string()))
    }

    /// Evaluates a JavaScript expression, and returns its value as text.
    pub fn eval(&self, expression: &str) -> String {
        self.run_script(&format!("return {expression}"))
    }

    /// Waits until the JavaScript `expression` is true. Then waits for the next animation frame, so that the page has
    /// drawn the change. An exception counts as false, because the expression may use elements that do not exist yet.
    #[track_caller]
    pub fn wait_until(&self, expression: &str) {
        // Awaiting a promise would fail if the page reloads. So the script runs repeatedly, and keeps its progress in
        // the global `awaitedFrame`:
        // 1. It is undefined while the expression is false.
        // 2. It is 'requested' once the expression has been true.
        // 3. It is 'drawn' after the next frame. The script then deletes it for the next wait, and returns true.
        // A hidden tab gets no frames, so there the script returns true already in state 2.
        let script = format!(
            "if (!globalThis.awaitedFrame) {{
                 try {{
                     if (!({expression})) return false;
                 }} catch (error) {{
                     return String(error);
                 }}
                 globalThis.awaitedFrame = 'requested';
                 requestAnimationFrame(() => {{
                     if (globalThis.awaitedFrame) globalThis.awaitedFrame = 'drawn';
                 }});
             }}
             if (globalThis.awaitedFrame !== 'drawn' && !document.hidden) return false;
             delete globalThis.awaitedFrame;
             return true;"
        );
        let result = poll(TEST_TIMEOUT, || self.run_script(&script), |result| result == "true");
        assert!(result == "true", "timed out waiting for: {expression}\nlast result: {result}\n{}", self.dump_page());
    }

    /// Presses and releases each key in turn.
    pub fn press_keys(&self, keys: &str) {
        let mut actions = Vec::new();
        for key in keys.chars() {
            for kind in ["keyDown", "keyUp"] {
                actions.push(Json::object([("type", Json::string(kind)), ("value", Json::string(key))]));
            }
        }

        let keyboard = Json::object([
            ("type", Json::string("key")),
            ("id", Json::string("keyboard")),
            ("actions", Json::Array(actions)),
        ]);
        let body = Json::object([("actions", Json::Array(vec![keyboard]))]);
        self.session_request("POST", "/actions", &body.to_string());
    }

    /// Clicks the centre of the first element that matches `selector`. Unlike a script's click, this moves the focus.
    pub fn click_with_mouse(&self, selector: &str) {
        let position = self.run_script(&format!(
            r#"const {{ x, y, width, height }} = document.querySelector({selector:?}).getBoundingClientRect();
               return `"x":${{x + width / 2}},"y":${{y + height / 2}}`"#
        ));
        for kind in ["mousePressed", "mouseReleased"] {
            let event = format!(r#"{{"type":"{kind}",{position},"button":"left","clickCount":1}}"#);
            self.devtools("Input.dispatchMouseEvent", &event);
        }
    }

    /// Returns the warnings and errors on the browser console.
    pub fn console_errors(&self) -> Vec<String> {
        let log = self.session_request("POST", "/se/log", r#"{"type":"browser"}"#);
        let Json::Array(entries) = log else { panic!("{log}") };
        entries.iter().map(ToString::to_string).filter(|entry| !entry.contains("\"INFO\"")).collect()
    }

    /// Returns a description of the page for failure messages: the last 40 log lines that it has received from the
    /// nodes (without heartbeats), followed by its visible text.
    pub fn dump_page(&self) -> String {
        // The web UI (`client/page`) keeps the log lines in `Page.run.tape`. It calls a heartbeat a `beat`.
        self.run_script(
            "const lines = Page.run.tape.lines.filter(line => !line.kind.startsWith('beat')).slice(-40);
             const text = document.body.innerText.slice(0, 3000) + document.querySelector('#detail').innerText;
             return lines.map(line => line.raw).join('\\n') + '\\n' + text",
        )
    }
}

impl Drop for Browser {
    fn drop(&mut self) {
        let _ = self.http_request("DELETE", &format!("/session/{}", self.session), "");

        // On Unix, closing its standard input stops the driver: see `driver_command`.
        drop(self.driver.stdin.take());
        #[cfg(windows)]
        let _ = self.driver.kill();

        // Some browser processes still write to the directory after the driver has exited, so wait for them before
        // removing it. They all inherit the driver's stdout, so that pipe reaches EOF when the last process exits.
        if let Some(mut pipe) = self.driver.stdout.take() {
            let _ = io::copy(&mut pipe, &mut io::sink());
        }
        let _ = self.driver.wait();
        let _ = fs::remove_dir_all(self.dir.path());
    }
}

/// Returns a command that runs chromedriver under a shell. The shell kills chromedriver when its standard input closes,
/// which happens even if the test process is killed. The browser then exits too, because its pipe to chromedriver
/// closes.
#[cfg(unix)]
fn driver_command(port: u16) -> Command {
    // `read` blocks until the input closes. `$!` is the id of the process that `&` has started.
    let script = format!("chromedriver --port={port} & read -r unused; kill $!");
    let mut command = Command::new("sh");
    command.args(["-c", &script]);
    command
}

/// Returns a command that runs chromedriver directly, because Windows has no `sh`. Dropping the [`Browser`] kills it.
#[cfg(windows)]
fn driver_command(port: u16) -> Command {
    let mut command = Command::new("chromedriver");
    command.arg(format!("--port={port}"));
    command
}

/// Returns the URL of a file. Percent-encodes the path, in which `#`, `?` and `%` would have another meaning.
pub fn file_url(path: &Path) -> String {
    let mut url = String::from("file://");
    for byte in path.to_string_lossy().bytes() {
        if byte.is_ascii_alphanumeric() || matches!(byte, b'/' | b'\\' | b':' | b'.' | b'-' | b'_') {
            url.push(char::from(byte));
        } else {
            url.push_str(&format!("%{byte:02X}"));
        }
    }
    url
}

/// Reads an HTTP response, and returns its body.
fn read_response_body(reader: &mut impl BufRead) -> io::Result<Vec<u8>> {
    let mut length = 0;
    loop {
        let mut line = String::new();
        reader.read_line(&mut line)?;
        if line.trim().is_empty() {
            break;
        }
        if let Some(digits) = line.to_ascii_lowercase().strip_prefix("content-length:") {
            length = digits.trim().parse().map_err(io::Error::other)?;
        }
    }

    let mut body = vec![0; length];
    reader.read_exact(&mut body)?;
    Ok(body)
}

/// Returns the text of a property of an element in the accessibility tree, or an empty string if it has none.
fn accessibility_property(element: &Json, name: &str) -> String {
    let value = json_member(element, name).and_then(|property| json_member(&property, "value"));
    value.map_or(String::new(), |value| to_text(&value))
}

/// Returns the contents of `value` if it is a string. Otherwise returns `value` serialised as JSON.
fn to_text(value: &Json) -> String {
    match value {
        Json::String(text) => text.clone(),
        other => other.to_string(),
    }
}
