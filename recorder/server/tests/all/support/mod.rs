//! The fixture of the server's tests: a new recording with a server on a free port, `curl` as its
//! client, and functions that run other programs.

use std::io::Write;
use std::path::PathBuf;
use std::process::{Command, Stdio};
use std::sync::Arc;

use serde_json::Value as Json;
use tempfile::TempDir;
use tidewire_server::{Server, ServerOptions};
use tidewire_skip::{skip_without_package, venv};
use tidewire_store::{Store, StoreOptions};

/// A recording with its server.
pub struct TestServer {
    pub dir: TempDir,
    pub store: Arc<Store>,
    pub server: Server,
}

impl TestServer {
    pub fn open() -> Self {
        Self::with(StoreOptions::default(), ServerOptions::default())
    }

    pub fn with(store: StoreOptions, server: ServerOptions) -> Self {
        let dir = tempfile::tempdir().unwrap();
        let store = Arc::new(Store::open(dir.path(), store).unwrap());
        let options = ServerOptions { http: "127.0.0.1:0".parse().unwrap(), ..server };
        let server = Server::start(store.clone(), options).unwrap();
        Self { dir, store, server }
    }

    pub fn url(&self, path: &str) -> String {
        format!("http://{}{path}", self.server.address())
    }

    /// Sends a body with POST.
    pub fn post(&self, path: &str, body: impl AsRef<[u8]>) -> HttpResponse {
        curl(&["--data-binary", "@-", &self.url(path)], body.as_ref())
    }

    /// Sends a body with POST and a content type.
    pub fn post_as(&self, path: &str, content_type: &str, body: &str) -> HttpResponse {
        let header = format!("Content-Type: {content_type}");
        curl(&["-H", &header, "--data-binary", "@-", &self.url(path)], body.as_bytes())
    }

    pub fn get(&self, path: &str) -> HttpResponse {
        curl(&[&self.url(path)], b"")
    }

    pub fn put(&self, path: &str, body: impl AsRef<[u8]>) -> HttpResponse {
        curl(&["-X", "PUT", "--data-binary", "@-", &self.url(path)], body.as_ref())
    }

    pub fn delete(&self, path: &str) -> HttpResponse {
        curl(&["-X", "DELETE", &self.url(path)], b"")
    }

    /// Writes line protocol to the default database.
    pub fn write(&self, lines: impl AsRef<[u8]>) -> HttpResponse {
        self.post("/write", lines)
    }

    /// The result of a query, as compact JSON.
    pub fn influxql(&self, query: &str) -> String {
        let query = format!("q={query}");
        let url = self.url("/query?epoch=ns");
        let response = curl(&["--data-urlencode", &query, &url], b"");
        assert_eq!(response.status, 200, "{query}: {}", response.body);
        response.json()["results"][0].to_string()
    }

    /// Runs an InfluxQL query, and returns the rows of its first series as compact JSON. Each row
    /// of a `SELECT` begins with its time in nanoseconds.
    pub fn values(&self, query: &str) -> String {
        let response: Json = serde_json::from_str(&self.influxql(query)).unwrap();
        response["series"][0]["values"].to_string()
    }
}

#[derive(Debug)]
pub struct HttpResponse {
    pub status: u16,
    pub head: String,
    pub body: String,
}

impl HttpResponse {
    pub fn json(&self) -> Json {
        serde_json::from_str(&self.body).unwrap_or_else(|error| panic!("{error}: {self:?}"))
    }

    /// The message in `{"error": …}`.
    pub fn error(&self) -> String {
        self.json()["error"].as_str().unwrap_or_else(|| panic!("{self:?}")).to_owned()
    }

    /// Asserts the status, and that the error message contains `phrase`.
    #[track_caller]
    pub fn assert_error(&self, status: u16, phrase: &str) {
        assert!(self.status == status && self.error().contains(phrase), "{self:?}");
    }

    pub fn header(&self, name: &str) -> Option<&str> {
        let mut headers = self.head.lines().filter_map(|line| line.split_once(": "));
        headers.find(|(key, _)| key.eq_ignore_ascii_case(name)).map(|(_, value)| value)
    }
}

/// Runs `curl` with these arguments. It reads `input` where an argument is `@-`.
pub fn curl(arguments: &[&str], input: &[u8]) -> HttpResponse {
    let mut command = Command::new("curl");
    command.args(["--silent", "--show-error", "--include", "--max-time", "60"]).args(arguments);
    let output = run(&mut command, input);

    // An interim "100 Continue" may precede the response.
    let (mut head, mut body) = split_head(&output);
    while head.starts_with("HTTP/1.1 100") {
        (head, body) = split_head(body);
    }
    let status = head.split(' ').nth(1).and_then(|status| status.parse().ok());
    let status = status.unwrap_or_else(|| panic!("{arguments:?}: {output}"));
    HttpResponse { status, head: head.to_owned(), body: body.to_owned() }
}

fn split_head(text: &str) -> (&str, &str) {
    text.split_once("\r\n\r\n").unwrap_or_else(|| panic!("no response: {text:?}"))
}

/// Runs a program, which must succeed, and returns what it prints.
pub fn run(command: &mut Command, input: &[u8]) -> String {
    let child = command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn();
    let mut child = child.unwrap_or_else(|error| {
        panic!("{command:?}: {error}; run deploy/setup.sh test (make test does)")
    });
    // It may end before it has read everything.
    let _ = child.stdin.take().unwrap().write_all(input);
    let output = child.wait_with_output().unwrap();

    let out = String::from_utf8_lossy(&output.stdout);
    let err = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success(), "{command:?}: {out}{err}");
    out.into_owned()
}

/// Returns whether a program can be run, and reports its missing package if not.
pub fn is_installed(program: &str, package: &str) -> bool {
    if Command::new(program).arg("-version").output().is_ok() {
        return true;
    }
    skip_without_package(package);
    false
}

/// Returns the interpreter that has the packages which tests need.
pub fn python() -> Command {
    Command::new(venv().join("bin/python"))
}

/// Returns a command that runs a file of this crate's `tests/python`.
pub fn script(name: &str) -> Command {
    let mut command = python();
    command.arg(format!("{}/tests/python/{name}", env!("CARGO_MANIFEST_DIR")));
    command
}

/// Runs a [`script`], which must succeed, and returns what it prints.
pub fn run_script(name: &str, arguments: &[&str]) -> String {
    run(script(name).args(arguments), b"")
}

/// Looks for a program on this system and beside the tests' Python. Returns `None` if the system
/// has no package of it.
pub fn find_program(name: &str) -> Option<PathBuf> {
    let path = std::env::var_os("PATH").unwrap_or_default();
    let mut folders: Vec<PathBuf> = std::env::split_paths(&path).collect();
    folders.extend(["/usr/sbin".into(), venv().join("programs/bin"), venv().join("programs/sbin")]);
    let found = folders.iter().map(|folder| folder.join(name)).find(|file| file.exists());
    if found.is_none() {
        skip_without_package(name);
    }
    found
}
