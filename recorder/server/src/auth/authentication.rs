//! Authentication and rate limiting.

use std::collections::HashMap;
use std::fmt::Display;
use std::fs;
use std::net::IpAddr;
use std::os::unix::fs::MetadataExt;
use std::sync::Arc;
use std::time::{Duration, Instant};

use hyper::HeaderMap;
use parking_lot::Mutex;
use tidewire_query::ReadScope;
use tidewire_store::{Batch, Store};
use tokio::sync::watch;

use super::Permission;
use super::credential::secret;
use super::tokens::{List, PREFIX, Scope, Token, Tokens};
use crate::request::Parameters;
use crate::response::ApiError;

/// How often the file of tokens is checked for changes.
const RELOAD_INTERVAL: Duration = Duration::from_millis(250);

/// Maximum number of callers whose request rates are tracked.
const MAX_RATE_BUCKETS: usize = 10_000;

/// An authenticated client and its scope.
#[derive(Clone, Debug)]
pub struct Caller {
    scope: Arc<Scope>,
    /// Its token, and a watch on the valid tokens.
    token: Option<(Arc<Token>, watch::Receiver<TokenCache>)>,
}

impl Caller {
    /// A caller without any permission.
    pub fn anonymous() -> Self {
        Self { scope: Arc::default(), token: None }
    }

    #[cfg(test)]
    pub(crate) fn admin() -> Self {
        Self { scope: Arc::new(Scope::all()), token: None }
    }

    /// Status 403 unless the caller has the permission.
    pub fn authorize(&self, permission: Permission<'_>) -> Result<(), ApiError> {
        self.scope.check(permission)
    }

    /// The read scope of its queries.
    pub fn read_scope(&self) -> ReadScope {
        if self.reads_all() { ReadScope::all() } else { ReadScope::only(self.scope.read.clone()) }
    }

    pub fn may_read(&self, table: &str) -> bool {
        self.scope.may_read(table)
    }

    pub fn may_write(&self, table: &str) -> bool {
        self.scope.may_write(table)
    }

    /// Whether it may read every topic and table.
    pub fn reads_all(&self) -> bool {
        self.scope.admin || self.scope.read.iter().any(|pattern| pattern == "*")
    }

    /// Whether it may write every topic and table.
    pub fn writes_all(&self) -> bool {
        self.scope.admin || self.scope.write.iter().any(|pattern| pattern == "*")
    }

    /// A batch that accepts rows only for the tables that it may write.
    pub fn batch(&self, store: &Store) -> Batch {
        if self.writes_all() {
            return store.routed_batch();
        }
        let (scope, catalog) = (self.scope.clone(), store.catalog());
        store.routed_batch().restrict(move |table| scope.may_write(&catalog.title(table)))
    }

    /// Returns when its token is revoked or changed.
    pub async fn revoked(&self) -> ApiError {
        if let Some((token, mut known)) = self.token.clone()
            && known.wait_for(|known| !known.list.tokens.contains(&token)).await.is_ok()
        {
            return ApiError::unauthorized("this token was revoked");
        }
        std::future::pending().await
    }
}

#[derive(Debug)]
pub struct Authenticator {
    tokens: Tokens,
    known: watch::Sender<TokenCache>,
    /// The version of the file that was read last.
    stamp: Mutex<Stamp>,
    /// Whether requests without a token have full access.
    open: bool,
    /// Requests per second and caller; 0 is unlimited.
    rate: u32,
    rates: Mutex<HashMap<String, (Instant, f64)>>,
    everything: Arc<Scope>,
}

/// Inode, links, length, and modification time.
type Stamp = Option<(u64, u64, u64, i64, i64)>;

#[derive(Debug, Default)]
struct TokenCache {
    list: List,
    /// The file cannot be read, so the list is outdated.
    is_stale: bool,
}

impl Authenticator {
    pub fn new(tokens: Tokens, open: bool, rate: u32) -> Self {
        let (known, stamp, rates) = Default::default();
        Self { tokens, known, stamp, open, rate, rates, everything: Arc::new(Scope::all()) }
    }

    /// Authenticates a request. `is_synced` returns whether this recorder has all tokens of the cluster.
    pub fn admit(
        &self,
        peer: IpAddr,
        host: Option<&str>,
        headers: &HeaderMap,
        parameters: &Parameters,
        is_synced: impl Fn() -> bool,
    ) -> Result<Caller, ApiError> {
        let secret = secret(headers, parameters);
        // Local clients often send a dummy password because they require one.
        if let Some(secret) = secret.as_ref().filter(|secret| secret.starts_with(PREFIX)) {
            self.reload();
            let known = self.known.borrow();
            let Some(token) = known.list.find(secret).cloned().map(Arc::new) else {
                // After 401 a sender drops its points.
                if (known.is_stale || !is_synced()) && !known.list.is_revoked(secret) {
                    return Err(ApiError::busy("this server cannot check tokens now"));
                }
                return Err(ApiError::unauthorized(
                    "this token is not known here: it was revoked, or is another recording's",
                ));
            };
            self.check_rate(&token.name)?;
            let scope = Arc::new(token.scope.clone());
            return Ok(Caller { scope, token: Some((token, self.known.subscribe())) });
        }
        let is_here = peer.to_canonical().is_loopback() && !is_proxied(headers);
        if !self.open && !is_here {
            let why =
                if secret.is_some() { "what was sent as a password is not a token; " } else { "" };
            return Err(ApiError::unauthorized(format!(
                "{why}a token is needed from other machines: `tidewire token add` makes one; send it as \
                 `Authorization: Bearer …`, or as the password of any user"
            )));
        }
        if !self.open && !host.is_none_or(is_local_host_name) {
            // DNS rebinding: a web page can point its own host name at this address.
            return Err(ApiError::new(
                403,
                "the address in this request is a public host name: use localhost or an IP address, \
                 or send a token",
            ));
        }
        self.check_rate(peer)?;
        Ok(Caller { scope: self.everything.clone(), token: None })
    }

    /// Detects revocations while requests with a token are open, and saves those of a full disk. It never returns.
    pub async fn watch(&self) {
        loop {
            tokio::time::sleep(RELOAD_INTERVAL).await;
            self.reload();
            if self.known.borrow().list.has_links {
                let tokens = self.tokens.clone();
                // It fails for as long as the disk is full.
                let _ = tokio::task::spawn_blocking(move || tokens.save_links()).await;
            }
        }
    }

    /// Reloads the token file if it has changed.
    fn reload(&self) {
        let mut stamp = self.stamp.lock();
        let file = fs::metadata(self.tokens.file()).ok();
        let now = file
            .map(|file| (file.ino(), file.nlink(), file.len(), file.ctime(), file.ctime_nsec()));
        if now == *stamp && !self.known.borrow().is_stale {
            return;
        }
        match self.tokens.read() {
            Ok(list) => drop(self.known.send_replace(TokenCache { list, is_stale: false })),
            Err(error) if now != *stamp => {
                tracing::error!(%error, "keeping the previous tokens");
                self.known.send_modify(|known| known.is_stale = true);
            }
            Err(_) => {}
        }
        *stamp = now;
    }

    /// A token bucket that holds one second's worth of requests.
    fn check_rate(&self, name: impl Display) -> Result<(), ApiError> {
        if self.rate == 0 {
            return Ok(());
        }
        let (now, limit) = (Instant::now(), f64::from(self.rate));
        let mut rates = self.rates.lock();
        if rates.len() >= MAX_RATE_BUCKETS {
            rates.retain(|_, (since, _)| now - *since < Duration::from_secs(1));
        }
        let (since, left) = rates.entry(name.to_string()).or_insert((now, limit));
        *left = (*left + (now - *since).as_secs_f64() * limit).min(limit);
        *since = now;
        if *left < 1.0 {
            return Err(ApiError::rate_limited(self.rate));
        }
        *left -= 1.0;
        Ok(())
    }
}

/// Whether a local proxy has forwarded the request.
fn is_proxied(headers: &HeaderMap) -> bool {
    ["forwarded", "x-forwarded-for", "x-real-ip"].iter().any(|name| headers.contains_key(*name))
}

/// Whether a host name can only resolve locally. A public name can be pointed at any address.
fn is_local_host_name(host: &str) -> bool {
    let name = match host.strip_prefix('[') {
        Some(rest) => return rest.contains(']'),
        None => host.rsplit_once(':').map_or(host, |(name, _)| name),
    };
    let name = name.trim_end_matches('.').to_ascii_lowercase();
    let last = name.rsplit_once('.').map(|(_, last)| last);
    name.parse::<IpAddr>().is_ok()
        || last.is_none_or(|last| ["localhost", "local", "lan", "internal", "arpa"].contains(&last))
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
