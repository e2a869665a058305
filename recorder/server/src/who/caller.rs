//! Who sends a request, and what is let in.

use std::collections::HashMap;
use std::fmt::Display;
use std::fs;
use std::net::IpAddr;
use std::os::unix::fs::MetadataExt;
use std::sync::Arc;
use std::time::{Duration, Instant};

use hyper::HeaderMap;
use parking_lot::Mutex;
use tidewire_query::Sight;
use tidewire_store::{Batch, Store};
use tokio::sync::watch;

use super::Permission;
use super::credential::secret;
use super::tokens::{List, PREFIX, Scope, Token, Tokens};
use crate::reply::Problem;
use crate::request::Parameters;

/// How often the file of tokens is checked for changes.
const RELOAD_INTERVAL: Duration = Duration::from_millis(250);

/// So many callers are remembered to limit their rates.
const MOST: usize = 10_000;

/// Who sends a request, and what that allows.
#[derive(Clone, Debug)]
pub struct Caller {
    scope: Arc<Scope>,
    /// Its token, and all that are valid.
    token: Option<(Arc<Token>, watch::Receiver<Known>)>,
}

impl Caller {
    /// One that may do nothing.
    pub fn nobody() -> Self {
        Self { scope: Arc::default(), token: None }
    }

    /// Status 403 unless it may do this.
    pub fn authorize(&self, permission: Permission<'_>) -> Result<(), Problem> {
        self.scope.check(permission)
    }

    /// What its queries see.
    pub fn sight(&self) -> Sight {
        if self.reads_all() { Sight::all() } else { Sight::only(self.scope.read.clone()) }
    }

    pub fn may_read(&self, table: &str) -> bool {
        self.scope.may_read(table)
    }

    /// Whether no name is hidden from it.
    pub fn reads_all(&self) -> bool {
        self.scope.admin || self.scope.read.iter().any(|pattern| pattern == "*")
    }

    /// A batch that takes rows of the tables that it may write.
    pub fn batch(&self, store: &Store) -> Batch {
        if self.scope.admin || self.scope.write.iter().any(|pattern| pattern == "*") {
            return store.batch();
        }
        let (scope, catalog) = (self.scope.clone(), store.catalog());
        store.batch().restrict(move |table| scope.may_write(&catalog.title(table)))
    }

    /// Returns when its token is revoked or changed.
    pub async fn revoked(&self) -> Problem {
        if let Some((token, mut known)) = self.token.clone()
            && known.wait_for(|known| !known.list.tokens.contains(&token)).await.is_ok()
        {
            return Problem::unknown("this token was revoked");
        }
        std::future::pending().await
    }
}

/// Authenticates requests.
#[derive(Debug)]
pub struct Guard {
    tokens: Tokens,
    known: watch::Sender<Known>,
    /// The version of the file that was read last.
    stamp: Mutex<Stamp>,
    /// Whether everybody may do everything.
    open: bool,
    /// Requests of one caller in a second; 0 is any number.
    rate: u32,
    rates: Mutex<HashMap<String, (Instant, f64)>>,
    everything: Arc<Scope>,
}

/// Inode, length, and time of the last change.
type Stamp = Option<(u64, u64, i64, i64)>;

#[derive(Debug, Default)]
struct Known {
    list: List,
    /// The file cannot be read: the list is an earlier one.
    is_stale: bool,
}

impl Guard {
    pub fn new(tokens: Tokens, open: bool, rate: u32) -> Self {
        let (known, stamp, rates) = Default::default();
        Self { tokens, known, stamp, open, rate, rates, everything: Arc::new(Scope::all()) }
    }

    /// Who this is; a problem if it may not come in. `is_synced` says whether the cluster's tokens have all arrived here.
    pub fn admit(
        &self,
        peer: IpAddr,
        host: Option<&str>,
        headers: &HeaderMap,
        parameters: &Parameters,
        is_synced: impl Fn() -> bool,
    ) -> Result<Caller, Problem> {
        let secret = secret(headers, parameters);
        // Programs on this machine often send a password because they must have one.
        if let Some(secret) = secret.as_ref().filter(|secret| secret.starts_with(PREFIX)) {
            self.reload();
            let known = self.known.borrow();
            let Some(token) = known.list.find(secret).cloned().map(Arc::new) else {
                // After 401 a sender drops its points.
                if (known.is_stale || !is_synced()) && !known.list.is_revoked(secret) {
                    return Err(Problem::busy("this server cannot check tokens now"));
                }
                return Err(Problem::unknown(
                    "this token is not known here: it was revoked, or is another recording's",
                ));
            };
            self.limit(&token.name)?;
            let scope = Arc::new(token.scope.clone());
            return Ok(Caller { scope, token: Some((token, self.known.subscribe())) });
        }
        let is_here = peer.to_canonical().is_loopback() && !is_passed_on(headers);
        if !self.open && !is_here {
            let why =
                if secret.is_some() { "what was sent as a password is no token; " } else { "" };
            return Err(Problem::unknown(format!(
                "{why}a token is needed from other machines: `tidewire token add` makes one; send it as \
                 `Authorization: Bearer …`, or as the password of any user"
            )));
        }
        if !self.open && !host.is_none_or(is_name_of_here) {
            // A page of the web can call its own server by any address, this one too.
            return Err(Problem::new(
                403,
                "the address in this request is a name of the internet: use localhost or a number, \
                 or send a token",
            ));
        }
        self.limit(peer)?;
        Ok(Caller { scope: self.everything.clone(), token: None })
    }

    /// Notices revocations while requests with a token are open. It never returns.
    pub async fn watch(&self) {
        loop {
            tokio::time::sleep(RELOAD_INTERVAL).await;
            if self.known.receiver_count() > 0 {
                self.reload();
            }
        }
    }

    /// Reads the file of tokens if it has changed.
    fn reload(&self) {
        let mut stamp = self.stamp.lock();
        let file = fs::metadata(self.tokens.file()).ok();
        let now = file.map(|file| (file.ino(), file.len(), file.ctime(), file.ctime_nsec()));
        if now == *stamp && !self.known.borrow().is_stale {
            return;
        }
        match self.tokens.read() {
            Ok(list) => drop(self.known.send_replace(Known { list, is_stale: false })),
            Err(error) if now != *stamp => {
                tracing::error!(%error, "the tokens from before count");
                self.known.send_modify(|known| known.is_stale = true);
            }
            Err(_) => {}
        }
        *stamp = now;
    }

    /// A caller may save up the requests of one second.
    fn limit(&self, name: impl Display) -> Result<(), Problem> {
        if self.rate == 0 {
            return Ok(());
        }
        let (now, most) = (Instant::now(), f64::from(self.rate));
        let mut rates = self.rates.lock();
        if rates.len() >= MOST {
            rates.retain(|_, (since, _)| now - *since < Duration::from_secs(1));
        }
        let (since, left) = rates.entry(name.to_string()).or_insert((now, most));
        *left = (*left + (now - *since).as_secs_f64() * most).min(most);
        *since = now;
        if *left < 1.0 {
            return Err(Problem::too_often(self.rate));
        }
        *left -= 1.0;
        Ok(())
    }
}

/// Whether a proxy on this machine passes on what others send.
fn is_passed_on(headers: &HeaderMap) -> bool {
    ["forwarded", "x-forwarded-for", "x-real-ip"].iter().any(|name| headers.contains_key(*name))
}

/// Whether a name in a request can only mean a machine that is near. Others can be made to mean any address.
fn is_name_of_here(host: &str) -> bool {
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
            assert!(is_name_of_here(host), "{host}");
        }
        for host in [
            "evil.example",
            "evil.example:8080",
            "127.0.0.1.evil.example",
            "localhost.evil.example.",
        ] {
            assert!(!is_name_of_here(host), "{host}");
        }
    }
}
