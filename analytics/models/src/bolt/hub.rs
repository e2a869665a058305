//! Downloads models from the *hub*: huggingface.co, or a mirror of it.
//!
//! A pull first asks for the revision, size and SHA-256 of the weights. It downloads them to a
//! *part file*, `SHA256.part` in the model's cache folder, which a later pull can resume. That file
//! gets its final name only when it matches the checksum and loads.

use std::fs::{self, File, OpenOptions};
use std::io::{self, Read, Write};
use std::path::{Path, PathBuf};
use std::time::Duration;

use sha2::{Digest, Sha256};
use thiserror::Error;
use tidewire_log::files::{OsFiles, make_root, replace};
use tidewire_log::{FolderLock, LockError};
use ureq::config::RedirectAuthHeaders;
use ureq::http::{Response, StatusCode};
use ureq::typestate::WithoutBody;
use ureq::{Agent, Body, RequestBuilder};

use super::cache::{Cache, Name};
use super::checkpoint::{CONFIG, Checkpoint, WEIGHTS, parse_config};
use super::config::BoltConfig;
use super::error::BoltError;
use super::network::BoltNetwork;
use super::safetensors::{Safetensors, SafetensorsError};

const DEFAULT_ENDPOINT: &str = "https://huggingface.co";
const CONNECT_TIMEOUT: Duration = Duration::from_secs(15);
/// A caching mirror may fetch the whole file before it responds.
const READ_TIMEOUT: Duration = Duration::from_secs(120);
const MAX_CONFIG_BYTES: u64 = 1 << 20;
const MAX_REDIRECTS: usize = 5;
/// Requests for the weights in one pull. Each continues where the one before broke off.
const MAX_ATTEMPTS: usize = 4;
const SHA256_HEX_DIGITS: usize = 64;

/// A client of the hub.
pub struct Hub {
    endpoint: String,
    token: Option<String>,
    agent: Agent,
}

/// The result of [`Hub::pull`].
#[derive(Clone, Debug)]
pub struct Pulled {
    /// The folder that holds the model.
    pub dir: PathBuf,
    /// The size of the weights.
    pub bytes: u64,
    /// The SHA-256 of the weights, which the hub has confirmed.
    pub sha256: String,
    /// False if a cache had these files already.
    pub downloaded: bool,
}

/// What the hub states about the weights.
struct RemoteWeights {
    /// The commit of the main branch, so that both files come from the same one; else `main`.
    revision: String,
    bytes: u64,
    sha256: String,
}

impl RemoteWeights {
    /// Reads the response to a HEAD request. `None` unless it states a size and a SHA-256.
    fn from_headers(response: &Response<Body>) -> Option<Self> {
        let etag = header(response, "x-linked-etag").or_else(|| header(response, "etag"))?;
        let sha256 = etag.trim_start_matches("W/").trim_matches('"');
        if sha256.len() != SHA256_HEX_DIGITS || !is_hex(sha256) {
            return None;
        }

        let size = match header(response, "x-linked-size") {
            Some(size) => size,
            // The content length of a redirect is not that of the file.
            None if response.status().is_redirection() => return None,
            None => header(response, "content-length")?,
        };
        let revision = match header(response, "x-repo-commit") {
            Some(commit) if !commit.is_empty() && is_hex(commit) => commit,
            _ => "main",
        };
        Some(Self {
            revision: revision.into(),
            bytes: size.parse().ok()?,
            sha256: sha256.to_ascii_lowercase(),
        })
    }
}

/// All that is known of a model on the hub before its weights are downloaded.
struct RemoteModel {
    weights: RemoteWeights,
    config: BoltConfig,
    config_text: Vec<u8>,
}

/// Why downloaded weights are not installed.
#[derive(Debug, Error)]
enum RejectedWeights {
    #[error("its SHA-256 is {found}, and the hub states {stated}: pull it again")]
    Checksum { found: String, stated: String },
    #[error(transparent)]
    Format(#[from] SafetensorsError),
    /// This is [`BoltError::Damaged`] without its path, where the weights are not yet.
    #[error("{0}")]
    Damaged(String),
    #[error(transparent)]
    Load(BoltError),
}

impl RemoteModel {
    /// Whether a folder has exactly these files.
    fn is_in(&self, dir: &Path) -> bool {
        fs::read(dir.join(CONFIG)).is_ok_and(|text| text == self.config_text)
            && fs::read(dir.join(WEIGHTS)).is_ok_and(|bytes| sha256(&bytes) == self.weights.sha256)
    }

    /// Checks that downloaded weights are those that the hub has stated, and that they load.
    fn verify(&self, bytes: Vec<u8>, name: &Name, dir: &Path) -> Result<(), RejectedWeights> {
        let found = sha256(&bytes);
        if found != self.weights.sha256 {
            return Err(RejectedWeights::Checksum { found, stated: self.weights.sha256.clone() });
        }

        let checkpoint = Checkpoint {
            name: name.to_string(),
            dir: dir.to_owned(),
            config: self.config.clone(),
            config_text: self.config_text.clone(),
            tensors: Safetensors::parse(bytes)?,
        };
        match BoltNetwork::load(&checkpoint) {
            Ok(_) => Ok(()),
            Err(BoltError::Damaged { what, .. }) => Err(RejectedWeights::Damaged(what)),
            Err(other) => Err(RejectedWeights::Load(other)),
        }
    }
}

impl Hub {
    /// The hub that `HF_ENDPOINT` and `HF_TOKEN` name.
    pub fn from_env() -> Self {
        let var = |name| std::env::var(name).ok().filter(|value| !value.trim().is_empty());
        Self::new(
            var("HF_ENDPOINT").as_deref().unwrap_or(DEFAULT_ENDPOINT),
            var("HF_TOKEN").as_deref(),
        )
    }

    /// A client that uses the default authorities and the environment's proxy.
    pub fn new(endpoint: &str, token: Option<&str>) -> Self {
        let config = Agent::config_builder()
            .proxy(tidewire_proxy::for_url(endpoint.trim()))
            .http_status_as_error(false)
            // The token is not for the content delivery network.
            .redirect_auth_headers(RedirectAuthHeaders::SameHost)
            .accept_encoding("identity")
            .user_agent(concat!("tidewire/", env!("CARGO_PKG_VERSION")))
            .timeout_resolve(Some(CONNECT_TIMEOUT))
            .timeout_connect(Some(CONNECT_TIMEOUT))
            .timeout_per_read(Some(READ_TIMEOUT))
            .tls_config(tidewire_tls::https());
        Self {
            endpoint: endpoint.trim().trim_end_matches('/').into(),
            token: token.map(|token| token.trim().into()),
            agent: config.build().into(),
        }
    }

    /// Downloads the main branch of a model, unless a cache has the same files. An interrupted
    /// download is resumed, and the model is installed only when it matches the hub's checksum and
    /// loads. `progress` gets the bytes so far and in all.
    ///
    /// # Errors
    /// The hub cannot be reached or refuses, the model is no Chronos-Bolt, or the cache cannot be
    /// written.
    pub fn pull(
        &self,
        name: &Name,
        cache: &Cache,
        progress: &mut dyn FnMut(u64, u64),
    ) -> Result<Pulled, BoltError> {
        let remote = self.look_up(name)?;
        let cached = cache.find(name).filter(|dir| remote.is_in(dir));
        let downloaded = cached.is_none();
        let dir = match cached {
            Some(dir) => dir,
            None => self.install(name, &remote, cache, progress)?,
        };
        Ok(Pulled { dir, bytes: remote.weights.bytes, sha256: remote.weights.sha256, downloaded })
    }

    fn file_url(&self, name: &Name, revision: &str, file: &str) -> String {
        format!("{}/{name}/resolve/{revision}/{file}", self.endpoint)
    }

    /// Fetches all but the weights, so that another architecture is refused before a long download.
    fn look_up(&self, name: &Name) -> Result<RemoteModel, BoltError> {
        let weights = self.head(&self.file_url(name, "main", WEIGHTS))?;

        let url = self.file_url(name, &weights.revision, CONFIG);
        let mut response = self.send(self.agent.get(&url), &url)?;
        let body = response.body_mut().with_config().limit(MAX_CONFIG_BYTES);
        let config_text = body.read_to_vec().map_err(|error| failed(&url, error))?;
        let config = parse_config(&config_text, &without_password(&url))?;
        Ok(RemoteModel { weights, config, config_text })
    }

    /// Downloads the weights, and puts both files into Tidewire's cache. Returns their folder.
    fn install(
        &self,
        name: &Name,
        remote: &RemoteModel,
        cache: &Cache,
        progress: &mut dyn FnMut(u64, u64),
    ) -> Result<PathBuf, BoltError> {
        let url = self.file_url(name, &remote.weights.revision, WEIGHTS);
        let Some(dir) = cache.own_folder(name) else {
            return Err(failed(&url, "there is no folder for a cache: set XDG_CACHE_HOME"));
        };
        make_root(&OsFiles, &dir).map_err(BoltError::io(&dir))?;
        let _lock = lock(&dir, &url)?;

        let part = dir.join(format!("{}.part", remote.weights.sha256));
        remove_other_parts(&dir, &part);
        self.download(&url, &part, remote.weights.bytes, progress)?;

        let bytes = fs::read(&part).map_err(BoltError::io(&part))?;
        if let Err(rejection) = remote.verify(bytes, name, &dir) {
            // The next pull must not resume this file.
            let _ = fs::remove_file(&part);
            return Err(failed(&url, rejection));
        }

        tidewire_log::output::sync(&part).map_err(BoltError::io(&part))?;
        fs::rename(&part, dir.join(WEIGHTS)).map_err(BoltError::io(&dir))?;
        replace(&OsFiles, &dir.join(CONFIG), &remote.config_text).map_err(BoltError::io(&dir))?;
        Ok(dir)
    }

    /// Asks for the size and checksum of the weights. The hub states them in its redirect to the
    /// content delivery network, so that one is not followed.
    fn head(&self, url: &str) -> Result<RemoteWeights, BoltError> {
        let mut location = url.to_owned();
        for _ in 0..=MAX_REDIRECTS {
            let request = self.agent.head(&location).config().max_redirects(0).build();
            let response = self.send(request, url)?;
            if let Some(path) = renamed_to(&response) {
                location = self.origin() + path;
                continue;
            }
            let what = "the server states no size and SHA-256: check HF_ENDPOINT, or copy the model's folder by other means";
            return RemoteWeights::from_headers(&response).ok_or_else(|| failed(url, what));
        }
        Err(failed(url, "too many redirects: check HF_ENDPOINT"))
    }

    /// The endpoint without its path: `scheme://host`.
    fn origin(&self) -> String {
        let parts: Vec<&str> = self.endpoint.splitn(4, '/').take(3).collect();
        parts.join("/")
    }

    /// Completes `part` to `total` bytes.
    fn download(
        &self,
        url: &str,
        part: &Path,
        total: u64,
        progress: &mut dyn FnMut(u64, u64),
    ) -> Result<(), BoltError> {
        let io_error = BoltError::io(part);
        let mut file =
            OpenOptions::new().create(true).append(true).open(part).map_err(&io_error)?;
        let mut received = file.metadata().map_err(&io_error)?.len();

        let mut connection_error = None;
        for _ in 0..MAX_ATTEMPTS {
            if received >= total {
                break;
            }
            let request = self.agent.get(url).header("range", format!("bytes={received}-"));
            let response = self.send(request, url)?;
            // A server that ignores ranges sends the whole file again.
            if response.status() != StatusCode::PARTIAL_CONTENT {
                file.set_len(0).map_err(&io_error)?;
                received = 0;
            }

            let mut body = response.into_body().into_reader().take(total - received);
            let mut advance = |bytes| {
                received += bytes;
                progress(received, total);
            };
            connection_error = copy(&mut body, &mut file, &mut advance).map_err(&io_error)?;
        }

        if received < total {
            let why =
                connection_error.map_or("the response ended".into(), |error| error.to_string());
            return Err(failed(
                url,
                format!("{why}, after {received} of {total} bytes: pull again to resume"),
            ));
        }
        file.sync_all().map_err(&io_error)
    }

    /// Sends a request with the token, and turns a failure into an error with a remedy.
    fn send(
        &self,
        mut request: RequestBuilder<WithoutBody>,
        url: &str,
    ) -> Result<Response<Body>, BoltError> {
        if let Some(token) = &self.token {
            request = request.header("authorization", format!("Bearer {token}"));
        }
        let response = request.call().map_err(|error| {
            let remedy = "check the network, HF_ENDPOINT, HTTPS_PROXY and SSL_CERT_FILE, or copy the model's folder from another host";
            failed(url, format!("{error}: {remedy}"))
        })?;

        let remedy = match response.status().as_u16() {
            ..=399 => return Ok(response),
            // The hub does not reveal whether a private model exists.
            401 | 403 => "check the name; a private model needs HF_TOKEN",
            404 => "check the name, and that the model has this file",
            _ => "try again later",
        };
        Err(failed(url, format!("status {}: {remedy}", response.status())))
    }
}

fn header<'a>(response: &'a Response<Body>, name: &str) -> Option<&'a str> {
    response.headers().get(name)?.to_str().ok()
}

fn is_hex(text: &str) -> bool {
    text.bytes().all(|byte| byte.is_ascii_hexdigit())
}

/// The new path on the same host, if the response redirects because a repository was renamed.
fn renamed_to(response: &Response<Body>) -> Option<&str> {
    if !response.status().is_redirection() || header(response, "x-linked-etag").is_some() {
        return None;
    }
    header(response, "location").filter(|location| location.starts_with('/'))
}

/// Appends `body` to `file`. Fails if the file cannot be written. An error of the connection is
/// returned as a value, since a retry may get further.
fn copy(
    body: &mut dyn Read,
    file: &mut File,
    advance: &mut dyn FnMut(u64),
) -> io::Result<Option<io::Error>> {
    let mut buffer = vec![0; 1 << 16];
    loop {
        match body.read(&mut buffer) {
            Ok(0) => return Ok(None),
            Ok(length) => {
                file.write_all(&buffer[..length])?;
                advance(length as u64);
            }
            Err(error) => return Ok(Some(error)),
        }
    }
}

/// Keeps a second pull from appending to the same part file.
fn lock(dir: &Path, url: &str) -> Result<FolderLock, BoltError> {
    FolderLock::exclusive(dir).and_then(FolderLock::with_pid).map_err(|error| match error {
        LockError::Held(pid) => {
            failed(url, format!("process {pid} is downloading it: wait for that"))
        }
        LockError::Io(_, error) => BoltError::io(dir)(error),
    })
}

/// Removes interrupted downloads of other revisions.
fn remove_other_parts(dir: &Path, current_part: &Path) {
    let Ok(entries) = fs::read_dir(dir) else { return };
    for path in entries.flatten().map(|entry| entry.path()) {
        if path != current_part && path.extension().is_some_and(|extension| extension == "part") {
            let _ = fs::remove_file(path);
        }
    }
}

fn sha256(bytes: &[u8]) -> String {
    tidewire_text::hex(&Sha256::digest(bytes))
}

/// The URL is shown without the user and password that `HF_ENDPOINT` may have.
fn failed(url: &str, what: impl ToString) -> BoltError {
    BoltError::Download { url: without_password(url), what: what.to_string() }
}

fn without_password(url: &str) -> String {
    if let Some((scheme, rest)) = url.split_once("://")
        && let Some((_credentials, address)) = rest.rsplit_once('@')
    {
        return format!("{scheme}://{address}");
    }
    url.into()
}
