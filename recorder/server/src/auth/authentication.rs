//! Authentication: decides who has sent a request.
//!
//! A request with a token gets that token's scope. One without gets full access, but only if it
//! comes from this machine or the server is open to all. The tokens are cached, and read again
//! whenever their file changes.

use std::fs;
use std::net::IpAddr;
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use hyper::HeaderMap;
use parking_lot::Mutex;
use tokio::sync::watch;

use super::Caller;
use super::credential::secret;
use super::rate_limit::RateLimiter;
use super::tokens::{List, PREFIX, Scope, Tokens};
use crate::api_error::ApiError;
use crate::request::Parameters;

/// How often the file of tokens is checked for changes.
const RELOAD_INTERVAL: Duration = Duration::from_millis(250);

#[derive(Debug)]
pub struct Authenticator {
    tokens: Tokens,
    /// Open requests watch the cache, so that they end when their token is revoked.
    cache: watch::Sender<TokenCache>,
    /// The version of the file that was read last, or `None` if there was no file.
    stamp: Mutex<Option<TokenFileStamp>>,
    /// Whether requests from other machines have full access without a token.
    is_open: bool,
    rate_limiter: RateLimiter,
    full_access: Arc<Scope>,
}

/// File metadata that changes with the tokens.
#[derive(Debug, PartialEq)]
struct TokenFileStamp {
    inode: u64,
    /// On a full disk, a token is revoked by a hard link to the file.
    links: u64,
    length: u64,
    ctime: i64,
    ctime_nsec: i64,
}

impl TokenFileStamp {
    fn read(file: &Path) -> Option<Self> {
        let metadata = fs::metadata(file).ok()?;
        Some(Self {
            inode: metadata.ino(),
            links: metadata.nlink(),
            length: metadata.len(),
            ctime: metadata.ctime(),
            ctime_nsec: metadata.ctime_nsec(),
        })
    }
}

#[derive(Debug, Default)]
pub(super) struct TokenCache {
    pub list: List,
    /// The file cannot be read, so the list is outdated.
    is_stale: bool,
}

impl Authenticator {
    pub fn new(tokens: Tokens, is_open: bool, max_rate: u32) -> Self {
        Self {
            tokens,
            cache: watch::Sender::default(),
            stamp: Mutex::default(),
            is_open,
            rate_limiter: RateLimiter::new(max_rate),
            full_access: Arc::new(Scope::all()),
        }
    }

    /// Authenticates a request. `is_synced` returns whether this recorder has all tokens of the
    /// cluster.
    pub fn authenticate(
        &self,
        peer: IpAddr,
        host: Option<&str>,
        headers: &HeaderMap,
        parameters: &Parameters,
        is_synced: impl Fn() -> bool,
    ) -> Result<Caller, ApiError> {
        let secret = secret(headers, parameters);
        // Many clients insist on sending a password, so one without the prefix counts as no token.
        if let Some(secret) = &secret
            && secret.starts_with(PREFIX)
        {
            return self.authenticate_token(secret, is_synced);
        }

        if !self.is_open {
            let is_from_this_machine = peer.to_canonical().is_loopback() && !is_proxied(headers);
            if !is_from_this_machine {
                return Err(token_required(secret.is_some()));
            }
            check_host(host)?;
        }
        self.rate_limiter.check(peer)?;
        Ok(Caller::without_token(self.full_access.clone()))
    }

    fn authenticate_token(
        &self,
        secret: &str,
        is_synced: impl Fn() -> bool,
    ) -> Result<Caller, ApiError> {
        self.reload();
        let cache = self.cache.borrow();
        let Some(token) = cache.list.find(secret) else {
            // After 401 a sender drops its points, so it is told to retry if the token may be
            // valid.
            let may_lack_tokens = cache.is_stale || !is_synced();
            if may_lack_tokens && !cache.list.is_revoked(secret) {
                return Err(ApiError::busy("this server cannot check tokens now"));
            }
            return Err(ApiError::unauthorized(
                "this token is not known here: it was revoked, or is another recording's",
            ));
        };
        self.rate_limiter.check(&token.name)?;
        Ok(Caller::with_token(token.clone(), self.cache.subscribe()))
    }

    /// Reloads the tokens periodically, so that open requests notice a revocation. It also writes
    /// the revocations into the file that a full disk has left as links. It never returns.
    pub async fn watch(&self) {
        loop {
            tokio::time::sleep(RELOAD_INTERVAL).await;
            self.reload();
            if self.cache.borrow().list.has_links {
                let tokens = self.tokens.clone();
                // This fails for as long as the disk is full.
                let _ = tokio::task::spawn_blocking(move || tokens.save_links()).await;
            }
        }
    }

    /// Reloads the token file if it has changed.
    fn reload(&self) {
        let mut last_stamp = self.stamp.lock();
        let stamp = TokenFileStamp::read(&self.tokens.file());
        let has_changed = stamp != *last_stamp;
        if !has_changed && !self.cache.borrow().is_stale {
            return;
        }

        match self.tokens.read() {
            Ok(list) => {
                self.cache.send_replace(TokenCache { list, is_stale: false });
            }
            Err(error) if has_changed => {
                tracing::error!(%error, "keeping the previous tokens");
                self.cache.send_modify(|cache| cache.is_stale = true);
            }
            // The error of this version of the file is logged already.
            Err(_) => {}
        }
        *last_stamp = stamp;
    }
}

fn token_required(has_password: bool) -> ApiError {
    let why = if has_password { "what was sent as a password is not a token; " } else { "" };
    ApiError::unauthorized(format!(
        "{why}a token is needed from other machines: `tidewire token add` makes one; send it as \
         `Authorization: Bearer …`, or as the password of any user"
    ))
}

/// Protects against DNS rebinding: a web page can point its own host name at this address.
fn check_host(host: Option<&str>) -> Result<(), ApiError> {
    if host.is_none_or(is_local_host_name) {
        return Ok(());
    }
    Err(ApiError::new(
        403,
        "the address in this request is a public host name: use localhost or an IP address, \
         or send a token",
    ))
}

/// Whether a local proxy has forwarded the request.
fn is_proxied(headers: &HeaderMap) -> bool {
    ["forwarded", "x-forwarded-for", "x-real-ip"].iter().any(|name| headers.contains_key(*name))
}

/// Whether a host name can only resolve locally. A public name can be pointed at any address.
fn is_local_host_name(host: &str) -> bool {
    if let Some(ipv6_address) = host.strip_prefix('[') {
        return ipv6_address.contains(']');
    }
    let without_port = host.rsplit_once(':').map_or(host, |(name, _)| name);
    let name = without_port.trim_end_matches('.').to_ascii_lowercase();
    if name.parse::<IpAddr>().is_ok() {
        return true;
    }
    match name.rsplit_once('.') {
        Some((_, top_level)) => {
            ["localhost", "local", "lan", "internal", "arpa"].contains(&top_level)
        }
        None => true,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_of_the_internet_are_not_of_here() {
        for host in [
            "localhost:8080",
            "127.0.0.1",
            "[::1]:80",
            "recorder",
            "recorder.local:1",
            "a.localhost",
        ] {
            assert!(is_local_host_name(host), "{host}");
        }
        for host in [
            "evil.example",
            "evil.example:8080",
            "127.0.0.1.evil.example",
            "localhost.evil.example.",
        ] {
            assert!(!is_local_host_name(host), "{host}");
        }
    }
}
