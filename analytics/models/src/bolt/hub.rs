//! Downloads models from huggingface.co or a mirror of it.

use std::fs::{self, File, OpenOptions};
use std::io::{self, Read, Write};
use std::path::{Path, PathBuf};
use std::time::Duration;

use sha2::{Digest, Sha256};
use tidewire_log::files::{OsFiles, make_root, replace};
use tidewire_log::{FolderLock, LockError};
use ureq::config::RedirectAuthHeaders;
use ureq::http::Response;
use ureq::tls::{Certificate, RootCerts, TlsConfig};
use ureq::typestate::WithoutBody;
use ureq::{Agent, Body, RequestBuilder};

use super::cache::{Cache, Name};
use super::checkpoint::{CONFIG, Checkpoint, WEIGHTS, parse_config};
use super::error::BoltError;
use super::network::Network;
use super::safetensors::Safetensors;

const ENDPOINT: &str = "https://huggingface.co";
const CONNECT_TIMEOUT: Duration = Duration::from_secs(15);
/// A caching mirror may fetch the whole file before it responds.
const READ_TIMEOUT: Duration = Duration::from_secs(120);
const MAX_CONFIG_BYTES: u64 = 1 << 20;
const MAX_REDIRECTS: usize = 5;
/// Requests for the weights in one pull. Each continues where the one before broke off.
const MAX_ATTEMPTS: usize = 4;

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
    /// Their SHA-256, which the hub has confirmed.
    pub sha256: String,
    /// False if a cache had these files already.
    pub downloaded: bool,
}

/// What the hub states about the weights.
struct Remote {
    revision: String,
    bytes: u64,
    sha256: String,
}

impl Hub {
    /// The hub that `HF_ENDPOINT` and `HF_TOKEN` name.
    pub fn from_env() -> Self {
        let var = |name| std::env::var(name).ok().filter(|it| !it.trim().is_empty());
        Self::new(var("HF_ENDPOINT").as_deref().unwrap_or(ENDPOINT), var("HF_TOKEN").as_deref())
    }

    /// A client that uses the system's certificate authorities and the environment's proxy.
    pub fn new(endpoint: &str, token: Option<&str>) -> Self {
        let system = rustls_native_certs::load_native_certs().certs;
        let roots = match system.is_empty() {
            true => RootCerts::WebPki,
            false => system.iter().map(|der| Certificate::from_der(der).to_owned()).into(),
        };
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
            .tls_config(TlsConfig::builder().root_certs(roots).build());
        Self {
            endpoint: endpoint.trim().trim_end_matches('/').into(),
            token: token.map(|token| token.trim().into()),
            agent: config.build().into(),
        }
    }

    /// Downloads the main branch of a model, unless a cache has the same files. An interrupted download is resumed, and the
    /// model is installed only when it matches the hub's checksum and loads. `progress` gets the bytes so far and in all.
    ///
    /// # Errors
    /// The hub cannot be reached or refuses, the model is no Chronos-Bolt, or the cache cannot be written.
    pub fn pull(
        &self,
        name: &Name,
        cache: &Cache,
        progress: &mut dyn FnMut(u64, u64),
    ) -> Result<Pulled, BoltError> {
        let url =
            |revision: &str, file| format!("{}/{name}/resolve/{revision}/{file}", self.endpoint);
        let remote = self.head(&url("main", WEIGHTS))?;
        let (config_url, weights_url) =
            (url(&remote.revision, CONFIG), url(&remote.revision, WEIGHTS));
        let mut response = self.send(self.agent.get(&config_url), &config_url)?;
        let config_text = response.body_mut().with_config().limit(MAX_CONFIG_BYTES).read_to_vec();
        let config_text = config_text.map_err(|error| failed(&config_url, error))?;
        let config = parse_config(&config_text, &without_password(&config_url))?;
        let pulled = |dir, downloaded| Pulled {
            dir,
            bytes: remote.bytes,
            sha256: remote.sha256.clone(),
            downloaded,
        };
        let is_current = |dir: &PathBuf| {
            fs::read(dir.join(CONFIG)).is_ok_and(|it| it == config_text)
                && fs::read(dir.join(WEIGHTS)).is_ok_and(|it| sha256(&it) == remote.sha256)
        };
        if let Some(dir) = cache.find(name).filter(is_current) {
            return Ok(pulled(dir, false));
        }

        let no_cache =
            || failed(&weights_url, "there is no folder for a cache: set XDG_CACHE_HOME");
        let dir = cache.own_folder(name).ok_or_else(no_cache)?;
        make_root(&OsFiles, &dir).map_err(BoltError::io(&dir))?;
        let _lock = lock(&dir, &weights_url)?;
        let part = dir.join(format!("{}.part", remote.sha256));
        remove_other_parts(&dir, &part);
        self.download(&weights_url, &part, remote.bytes, progress)?;
        let bytes = fs::read(&part).map_err(BoltError::io(&part))?;
        let check = || {
            let found = sha256(&bytes);
            if found != remote.sha256 {
                let stated = &remote.sha256;
                return Err(format!(
                    "its SHA-256 is {found}, and the hub states {stated}: pull it again"
                ));
            }
            let tensors = Safetensors::parse(bytes)?;
            let (name, dir, config_text) = (name.to_string(), dir.clone(), config_text.clone());
            match Network::load(&Checkpoint { name, dir, config, config_text, tensors }) {
                Ok(_) => Ok(()),
                Err(BoltError::Damaged { what, .. }) => Err(what),
                Err(other) => Err(other.to_string()),
            }
        };
        if let Err(what) = check() {
            let _ = fs::remove_file(&part);
            return Err(failed(&weights_url, what));
        }
        fs::rename(&part, dir.join(WEIGHTS)).map_err(BoltError::io(&dir))?;
        replace(&OsFiles, &dir.join(CONFIG), &config_text).map_err(BoltError::io(&dir))?;
        Ok(pulled(dir, true))
    }

    /// The hub states size and checksum in its redirect to the content delivery network, so that one is not followed.
    fn head(&self, url: &str) -> Result<Remote, BoltError> {
        let mut at = url.to_owned();
        for _ in 0..=MAX_REDIRECTS {
            let request = self.agent.head(&at).config().max_redirects(0).build();
            let response = self.send(request, url)?;
            let header = |name: &str| response.headers().get(name)?.to_str().ok();
            let is_redirect = response.status().is_redirection();
            // A renamed repository.
            if let Some(path) = header("location").filter(|it| is_redirect && it.starts_with('/'))
                && header("x-linked-etag").is_none()
            {
                let origin: Vec<&str> = self.endpoint.splitn(4, '/').take(3).collect();
                at = origin.join("/") + path;
                continue;
            }
            let is_hex = |text: &&str| text.bytes().all(|byte| byte.is_ascii_hexdigit());
            let tag = header("x-linked-etag").or_else(|| header("etag"));
            let tag = tag.map(|tag| tag.trim_start_matches("W/").trim_matches('"'));
            let sha256 = tag.filter(|tag| tag.len() == 64).filter(is_hex);
            let bytes =
                header("x-linked-size").or(header("content-length").filter(|_| !is_redirect));
            let (Some(sha256), Some(bytes)) = (sha256, bytes.and_then(|it| it.parse().ok())) else {
                let what = "the server states no size and SHA-256: check HF_ENDPOINT, or copy the model's folder by other means";
                return Err(failed(url, what));
            };
            let revision = header("x-repo-commit").filter(|it| !it.is_empty()).filter(is_hex);
            let revision = revision.unwrap_or("main").into();
            return Ok(Remote { revision, bytes, sha256: sha256.to_ascii_lowercase() });
        }
        Err(failed(url, "too many redirects: check HF_ENDPOINT"))
    }

    /// Completes `part` to `total` bytes.
    fn download(
        &self,
        url: &str,
        part: &Path,
        total: u64,
        progress: &mut dyn FnMut(u64, u64),
    ) -> Result<(), BoltError> {
        let io = BoltError::io(part);
        let mut file = OpenOptions::new().create(true).append(true).open(part).map_err(&io)?;
        let mut have = file.metadata().map_err(&io)?.len();
        let mut broken = None;
        for _ in 0..MAX_ATTEMPTS {
            if have >= total {
                break;
            }
            let request = self.agent.get(url).header("range", format!("bytes={have}-"));
            let response = self.send(request, url)?;
            // The server ignores ranges.
            if response.status() != 206 {
                file.set_len(0).map_err(&io)?;
                have = 0;
            }
            let mut body = response.into_body().into_reader().take(total - have);
            let mut advance = |bytes| {
                have += bytes;
                progress(have, total);
            };
            broken = copy(&mut body, &mut file, &mut advance).map_err(&io)?;
        }
        if have < total {
            let why = broken.map_or("the response ended".into(), |error| error.to_string());
            return Err(failed(
                url,
                format!("{why}, after {have} of {total} bytes: pull again to resume"),
            ));
        }
        file.sync_all().map_err(&io)
    }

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

/// Fails if the file cannot be written. An error of the connection is returned as a value, since a retry may get further.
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

fn lock(dir: &Path, url: &str) -> Result<FolderLock, BoltError> {
    FolderLock::exclusive(dir).and_then(FolderLock::with_pid).map_err(|error| match error {
        LockError::Held(pid) => {
            failed(url, format!("process {pid} is downloading it: wait for that"))
        }
        LockError::Io(_, error) => BoltError::io(dir)(error),
    })
}

/// Removes interrupted downloads of other revisions.
fn remove_other_parts(dir: &Path, own: &Path) {
    for path in fs::read_dir(dir).into_iter().flatten().flatten().map(|entry| entry.path()) {
        if path != own && path.extension().is_some_and(|it| it == "part") {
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
    let parts =
        url.split_once("://").and_then(|(scheme, rest)| Some((scheme, rest.rsplit_once('@')?.1)));
    parts.map_or_else(|| url.into(), |(scheme, rest)| format!("{scheme}://{rest}"))
}
