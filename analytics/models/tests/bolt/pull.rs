//! Tests of downloading a model into a temporary cache. A mock of the Hugging Face hub serves
//! `chronos-bolt-tiny` on the loopback interface, at the commit `c0ffee`.

use std::fs;
use std::io::{BufRead, BufReader, Write};
use std::net::{TcpListener, TcpStream};
use std::sync::{Arc, Mutex};

use tempfile::TempDir;
use tidewire_models::bolt::{Bolt, BoltError, Cache, Hub, Name, Pulled};

use super::{assert_says, tiny_file};

const TINY: &str = "chronos-bolt-tiny";
/// The checksum of the published weights.
const SHA256: &str = "75068728d376d2bec670379eeef4bfb4d24c0cfe24d957451f8d19b447030a32";
const REPOSITORY: &str = "/amazon/chronos-bolt-tiny/resolve/";

/// What the mock serves, how it misbehaves, and which requests it has seen.
#[derive(Default)]
struct HubState {
    config: Vec<u8>,
    weights: Vec<u8>,
    /// The connection breaks after this many bytes of the weights.
    breaks_after: Option<usize>,
    ignores_ranges: bool,
    /// The token that a client must present.
    token: Option<&'static str>,
    /// The offset of each request for the weights.
    offsets: Vec<usize>,
    /// Whether such a request carried the token.
    token_leaked: bool,
}

struct MockHub {
    endpoint: String,
    state: Arc<Mutex<HubState>>,
    cache: Cache,
    _dir: TempDir,
}

impl MockHub {
    fn start() -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let endpoint = format!("http://{}/", listener.local_addr().unwrap());
        let config = tiny_file("config.json");
        let weights = tiny_file("model.safetensors");
        let state = Arc::new(Mutex::new(HubState { config, weights, ..HubState::default() }));
        let shared = state.clone();
        std::thread::spawn(move || {
            for stream in listener.incoming().flatten() {
                respond(stream, &mut shared.lock().unwrap());
            }
        });

        let dir = tempfile::tempdir().unwrap();
        let cache =
            Cache { own: Some(dir.path().join("own")), hugging_face: Some(dir.path().join("hub")) };
        Self { endpoint, state, cache, _dir: dir }
    }

    fn with_state<T>(&self, change: impl FnOnce(&mut HubState) -> T) -> T {
        change(&mut self.state.lock().unwrap())
    }

    fn pull(&self, name: &str, token: Option<&str>) -> Result<Pulled, BoltError> {
        Hub::new(&self.endpoint, token).pull(&Name::parse(name)?, &self.cache, &mut |_, _| {})
    }

    fn has_model(&self) -> bool {
        self.cache.find(&Name::parse(TINY).unwrap()).is_some()
    }
}

/// Answers one request. Like the hub, it redirects a request for the weights to another host name.
fn respond(mut stream: TcpStream, state: &mut HubState) {
    let lines = BufReader::new(&stream).lines().map_while(Result::ok);
    let lines: Vec<String> = lines.take_while(|line| !line.is_empty()).collect();
    let header = |name: &str| lines.iter().find_map(|line| line.strip_prefix(name));
    let path = lines[0].split(' ').nth(1).unwrap();
    let token = header("authorization: Bearer ");
    let total = state.weights.len();
    let port = stream.local_addr().unwrap().port();
    let mut send = |head: &str, length: usize, body: &[u8]| {
        let head =
            format!("HTTP/1.1 {head}\r\nconnection: close\r\ncontent-length: {length}\r\n\r\n");
        let _ = stream.write_all(head.as_bytes()).and_then(|()| stream.write_all(body));
    };

    // The redirect for the weights leads here.
    if path == "/content" {
        let range = if state.ignores_ranges { None } else { header("range: bytes=") };
        let offset = range.map_or(0, |range| range.trim_end_matches('-').parse().unwrap());
        state.offsets.push(offset);
        state.token_leaked |= token.is_some();
        let rest = &state.weights[offset..];
        let status = if range.is_some() { "206 Partial Content" } else { "200 OK" };
        return send(status, rest.len(), &rest[..state.breaks_after.unwrap_or(rest.len())]);
    }

    if token != state.token {
        return send("401 Unauthorized", 0, &[]);
    }
    if let Some(rest) = path.strip_prefix("/old/name/resolve/") {
        return send(&format!("307 Temporary Redirect\r\nlocation: {REPOSITORY}{rest}"), 0, &[]);
    }
    match path.strip_prefix(REPOSITORY) {
        Some("c0ffee/config.json") => send("200 OK", state.config.len(), &state.config),
        Some("main/model.safetensors" | "c0ffee/model.safetensors") => {
            let head = format!(
                "302 Found\r\nlocation: http://localhost:{port}/content\r\nx-repo-commit: c0ffee\r\n\
                 x-linked-etag: \"{SHA256}\"\r\nx-linked-size: {total}"
            );
            send(&head, 0, &[]);
        }
        _ => send("404 Not Found", 0, &[]),
    }
}

#[test]
fn a_model_is_downloaded_once_and_again_when_it_is_damaged() {
    let hub = MockHub::start();

    let pulled = hub.pull(TINY, None).unwrap();
    assert!(pulled.downloaded && pulled.sha256 == SHA256);
    Bolt::open(&pulled.dir).unwrap();

    assert!(!hub.pull("amazon/chronos-bolt-tiny", None).unwrap().downloaded);
    assert_eq!(hub.with_state(|state| state.offsets.len()), 1);

    fs::write(pulled.dir.join("model.safetensors"), "damaged").unwrap();
    assert!(hub.pull(TINY, None).unwrap().downloaded);
    Bolt::open(&pulled.dir).unwrap();
}

#[test]
fn a_broken_download_is_not_installed_and_is_resumed() {
    for (ignores_ranges, last_offset) in [(false, 4000), (true, 0)] {
        let hub = MockHub::start();

        // The client gives up after four attempts, each of which continues the one before.
        hub.with_state(|state| state.breaks_after = Some(1000));
        assert_says(hub.pull(TINY, None).unwrap_err(), "after 4000 of 34622352 bytes");
        assert!(!hub.has_model());

        // The next pull resumes, or starts over if the server ignores ranges.
        hub.with_state(|state| {
            state.breaks_after = None;
            state.ignores_ranges = ignores_ranges;
        });
        hub.pull(TINY, None).unwrap();
        assert_eq!(
            hub.with_state(|state| state.offsets.clone()),
            [0, 1000, 2000, 3000, last_offset]
        );
    }
}

#[test]
fn weights_with_another_checksum_are_discarded() {
    let hub = MockHub::start();

    hub.with_state(|state| state.weights[1_000_000] ^= 1);
    assert_says(hub.pull(TINY, None).unwrap_err(), "SHA-256");
    assert!(!hub.has_model());

    // Flipping the bit again repairs the weights.
    hub.with_state(|state| state.weights[1_000_000] ^= 1);
    hub.pull(TINY, None).unwrap();
}

#[test]
fn an_unknown_or_foreign_model_is_refused_before_its_weights_are_requested() {
    let hub = MockHub::start();
    assert_says(hub.pull("amazon/none", None).unwrap_err(), "404");

    hub.with_state(|state| state.config = br#"{"architectures": ["BertModel"]}"#.to_vec());
    assert_says(hub.pull(TINY, None).unwrap_err(), "the architecture is BertModel");

    assert!(hub.with_state(|state| state.offsets.is_empty()));
    assert!(!hub.cache.own.unwrap().exists());
}

#[test]
fn the_token_follows_a_renamed_model_but_goes_to_no_other_host() {
    let hub = MockHub::start();
    hub.with_state(|state| state.token = Some("secret"));

    assert_says(hub.pull("old/name", None).unwrap_err(), "HF_TOKEN");
    assert!(hub.pull("old/name", Some("secret")).unwrap().downloaded);
    assert!(!hub.with_state(|state| state.token_leaked));
}

#[test]
fn a_copy_in_the_cache_of_hugging_face_is_used() {
    let hub = MockHub::start();
    let repository =
        hub.cache.hugging_face.as_ref().unwrap().join("models--amazon--chronos-bolt-tiny");
    fs::create_dir_all(repository.join("refs")).unwrap();
    fs::create_dir_all(repository.join("snapshots")).unwrap();
    fs::write(repository.join("refs/main"), "c0ffee").unwrap();
    std::os::unix::fs::symlink(super::tiny_dir(), repository.join("snapshots/c0ffee")).unwrap();

    assert!(hub.has_model());
    let pulled = hub.pull(TINY, None).unwrap();
    assert!(!pulled.downloaded && pulled.dir.starts_with(repository));
}
