//! API tokens, which authenticate clients on other hosts.
//!
//! A recording stores them in `tokens.json`, with only a hash of each secret. A server notices
//! changes within a second.
//!
//! ```
//! use tidewire_server::tokens::{Scope, Tokens};
//!
//! let dir = tempfile::tempdir()?;
//! let tokens = Tokens::of(dir.path());
//! let scope = Scope { write: vec!["cpu*".into()], ..Scope::default() };
//! let text = tokens.add("telegraf", scope)?;
//! assert!(text.starts_with("tw_"));
//!
//! let telegraf = &tokens.list()?[0];
//! assert_eq!(telegraf.name, "telegraf");
//! assert!(telegraf.scope.may_write("cpu_usage") && !telegraf.scope.may_read("cpu_usage"));
//! assert!(tokens.revoke("telegraf")?);
//! assert!(tokens.list()?.is_empty());
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```

use std::collections::BTreeSet;
use std::fs::{self, File, OpenOptions};
use std::io::{self, Write};
use std::os::unix::fs::{MetadataExt, OpenOptionsExt, fchown};
use std::path::PathBuf;
use std::time::{SystemTime, UNIX_EPOCH};

use rustix::fs::{FlockOperation, flock};
use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};
use tidewire_store::json;
use tidewire_store::manifest::MANIFEST;
use tidewire_store::tables::matches_pattern;
use tidewire_text::hex;

use crate::companions::TOKENS_FILE;

/// The prefix of every token's secret.
pub const PREFIX: &str = "tw_";

const SECRET_BYTES: usize = 24;

/// On a full disk a token is revoked by a hard link to the file, which takes no space. Its name is
/// this prefix and the token's hash.
const REVOCATION_LINK: &str = "tokens.revoked-";

/// The tokens of a recording.
#[derive(Clone, Debug)]
pub struct Tokens {
    dir: PathBuf,
}

/// A token, without its secret.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Token {
    /// The token's name, such as that of the program that uses it.
    pub name: String,
    /// Creation time in seconds since the Unix epoch.
    pub created: u64,
    /// What it allows.
    #[serde(flatten)]
    pub scope: Scope,
    /// SHA-256 of its secret, in hexadecimal.
    hash: String,
    /// Whether it may silence alerts. A token from before that right does not say.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    silence: Option<bool>,
}

impl Token {
    /// Whether it may add and end the silences of alerts.
    pub fn may_silence(&self) -> bool {
        self.scope.admin || self.silence.unwrap_or_else(|| self.scope.may_write("alert"))
    }
}

/// What a token allows. Names of topics and tables are patterns, in which `*` is a wildcard.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Scope {
    /// What may be queried.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub read: Vec<String>,
    /// What may be written.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub write: Vec<String>,
    /// Full access, including create, drop and delete.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub admin: bool,
}

impl Scope {
    /// Full access.
    pub fn all() -> Self {
        Self { admin: true, ..Self::default() }
    }

    /// Whether a topic or table may be queried.
    pub fn may_read(&self, table: &str) -> bool {
        self.admin || self.read.iter().any(|pattern| matches_pattern(pattern, table))
    }

    /// Whether a table may be written.
    pub fn may_write(&self, table: &str) -> bool {
        self.admin || self.write.iter().any(|pattern| matches_pattern(pattern, table))
    }
}

/// Tokens could not be read or changed.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum TokenError {
    /// The file cannot be read or written.
    #[error("{}: {source}", file.display())]
    Io {
        /// The file or its folder.
        file: PathBuf,
        source: io::Error,
    },
    /// The file is not a valid token list.
    #[error("{}: {what}; repair the file, or remove it and add all tokens again", file.display())]
    Damaged { file: PathBuf, what: String },
    /// A token of this name exists.
    #[error("there is a token {0:?} already: choose another name, or revoke that one first")]
    Taken(String),
    /// The name is blank or has invisible characters.
    #[error("{0:?} is not a valid name for a token: write a word such as telegraf")]
    Name(String),
    /// The token would allow nothing.
    #[error("the token {0:?} would allow nothing: specify what it may read or write")]
    Useless(String),
}

/// The content of the file.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(super) struct List {
    pub tokens: Vec<Token>,
    /// Hashes of revoked tokens, so that another recorder does not bring them back.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    revoked: BTreeSet<String>,
    /// Some revocations exist only as a [`REVOCATION_LINK`], and are not in the file yet.
    #[serde(skip)]
    pub has_links: bool,
}

impl List {
    /// Looks up a token by its secret. Hashes are compared, so the timing reveals nothing.
    pub fn find(&self, secret: &str) -> Option<&Token> {
        let hash = hash(secret);
        self.tokens.iter().find(|token| token.hash == hash)
    }

    pub fn is_revoked(&self, secret: &str) -> bool {
        self.revoked.contains(&hash(secret))
    }

    fn revoke(&mut self, hashes: impl IntoIterator<Item = String>) {
        self.revoked.extend(hashes);
        self.tokens.retain(|token| !self.revoked.contains(&token.hash));
    }

    /// The tokens of both lists that neither has revoked, in order of creation.
    fn merged_with(&self, other: Self) -> Self {
        let known: BTreeSet<&str> = self.tokens.iter().map(|token| &*token.hash).collect();
        let new_tokens = other.tokens.into_iter().filter(|token| !known.contains(&*token.hash));

        let mut merged = self.clone();
        merged.tokens.extend(new_tokens);
        merged.revoke(other.revoked);
        merged.tokens.sort_by_key(|token| token.created);
        merged
    }
}

impl Tokens {
    /// The tokens of the recording in a folder.
    pub fn of(dir: impl Into<PathBuf>) -> Self {
        Self { dir: dir.into() }
    }

    /// The token file. It is created with the first token.
    pub fn file(&self) -> PathBuf {
        self.dir.join(TOKENS_FILE)
    }

    /// All tokens, in order of creation.
    ///
    /// # Errors
    /// The file cannot be read, or is invalid.
    pub fn list(&self) -> Result<Vec<Token>, TokenError> {
        Ok(self.read()?.tokens)
    }

    pub(super) fn read(&self) -> Result<List, TokenError> {
        // IMPORTANT: the links are read first, since a link is removed only after the file has its
        // revocation.
        let linked = self.linked_revocations()?;
        let mut list = match fs::read(self.file()) {
            Ok(text) => self.parse(&text)?,
            Err(error) if error.kind() == io::ErrorKind::NotFound => List::default(),
            Err(source) => return Err(TokenError::Io { file: self.file(), source }),
        };
        list.has_links = !linked.is_empty();
        list.revoke(linked);
        Ok(list)
    }

    /// The hashes of the tokens that were revoked while the disk was full.
    fn linked_revocations(&self) -> Result<Vec<String>, TokenError> {
        let failed = |source| TokenError::Io { file: self.dir.clone(), source };
        let entries = match fs::read_dir(&self.dir) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Vec::new()),
            entries => entries.map_err(failed)?,
        };
        let mut hashes = Vec::new();
        for entry in entries {
            let name = entry.map_err(failed)?.file_name();
            if let Some(hash) = name.to_string_lossy().strip_prefix(REVOCATION_LINK) {
                hashes.push(hash.to_owned());
            }
        }
        Ok(hashes)
    }

    fn link_path(&self, hash: &str) -> PathBuf {
        self.dir.join(format!("{REVOCATION_LINK}{hash}"))
    }

    /// Revokes tokens without writing the file.
    fn link_revocations<'t>(&self, tokens: impl IntoIterator<Item = &'t Token>) -> io::Result<()> {
        for token in tokens {
            fs::hard_link(self.file(), self.link_path(&token.hash))?;
        }
        File::open(&self.dir)?.sync_all()
    }

    /// Moves the revocations that are only links into the file, where backups find them.
    pub(super) fn save_links(&self) -> Result<(), TokenError> {
        let _lock = self.lock()?;
        self.replace(&self.read()?)
    }

    fn parse(&self, text: &[u8]) -> Result<List, TokenError> {
        json::decode(text).map_err(|what| TokenError::Damaged { file: self.file(), what })
    }

    /// All tokens and revocations, for [`Self::merge`] on another recorder. Equal contents give
    /// equal bytes.
    ///
    /// # Errors
    /// The file cannot be read, or is invalid.
    pub fn export(&self) -> Result<Vec<u8>, TokenError> {
        let mut list = self.read()?;
        list.tokens.sort_by(|a, b| a.hash.cmp(&b.hash));
        Ok(serde_json::to_vec(&list).unwrap_or_default())
    }

    /// Adds the tokens and revocations of another recorder. A revocation wins.
    ///
    /// # Errors
    /// The file cannot be changed, or the bytes are not an [export](Self::export).
    pub fn merge(&self, export: &[u8]) -> Result<(), TokenError> {
        let mut other = self.parse(export)?;
        let _lock = self.lock()?;
        let before = match self.read() {
            Err(TokenError::Damaged { file, what }) => {
                tracing::warn!(
                    "{} is damaged ({what}): it is replaced with that of another recorder",
                    file.display()
                );
                other.revoke(self.linked_revocations()?);
                return self.replace(&other);
            }
            read => read?,
        };

        let merged = before.merged_with(other);
        if merged == before {
            return Ok(());
        }
        if let Err(error) = self.replace(&merged) {
            // The merge is retried, but a revoked token must not work until then.
            let revoked_tokens =
                before.tokens.iter().filter(|token| merged.revoked.contains(&token.hash));
            let _ = self.link_revocations(revoked_tokens);
            return Err(error);
        }
        Ok(())
    }

    /// Creates a token and returns its secret, which is not stored.
    ///
    /// # Errors
    /// The name is taken or invalid, the scope is empty, or the file cannot be changed.
    pub fn add(&self, name: &str, scope: Scope) -> Result<String, TokenError> {
        self.insert(name, scope, false)
    }

    /// Like [`Self::add`], for a token that may also silence alerts.
    ///
    /// # Errors
    /// The name is invalid or taken, or the file cannot be changed.
    pub fn add_silencing(&self, name: &str, scope: Scope) -> Result<String, TokenError> {
        self.insert(name, scope, true)
    }

    fn insert(&self, name: &str, scope: Scope, may_silence: bool) -> Result<String, TokenError> {
        if name.trim().is_empty() || name.chars().any(char::is_control) {
            return Err(TokenError::Name(name.to_owned()));
        }
        if scope == Scope::default() && !may_silence {
            return Err(TokenError::Useless(name.to_owned()));
        }

        let _lock = self.lock()?;
        let mut list = self.read()?;
        if list.tokens.iter().any(|token| token.name == name) {
            return Err(TokenError::Taken(name.to_owned()));
        }

        let secret = format!("{PREFIX}{}", hex(&rand::random::<[u8; SECRET_BYTES]>()));
        let created = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_secs();
        list.tokens.push(Token {
            name: name.to_owned(),
            created,
            scope,
            hash: hash(&secret),
            silence: Some(may_silence),
        });
        self.replace(&list)?;
        Ok(secret)
    }

    /// Revokes a token; `false` if there is none of this name.
    ///
    /// # Errors
    /// The file cannot be changed.
    pub fn revoke(&self, name: &str) -> Result<bool, TokenError> {
        let _lock = self.lock()?;
        let mut list = self.read()?;
        let revoked_tokens: Vec<Token> =
            list.tokens.extract_if(.., |token| token.name == name).collect();
        if revoked_tokens.is_empty() {
            return Ok(false);
        }

        list.revoke(revoked_tokens.iter().map(|token| token.hash.clone()));
        if let Err(error) = self.replace(&list) {
            // A revocation must also work on a full disk.
            self.link_revocations(&revoked_tokens).map_err(|_| error)?;
        }
        Ok(true)
    }

    /// Serialises changes across processes.
    fn lock(&self) -> Result<File, TokenError> {
        let failed = |source| TokenError::Io { file: self.dir.clone(), source };
        let dir = File::open(&self.dir).map_err(failed)?;
        flock(&dir, FlockOperation::LockExclusive).map_err(|error| failed(error.into()))?;
        Ok(dir)
    }

    /// Replaces the file atomically. The caller holds the lock, and `list` includes the revocations
    /// that are links.
    fn replace(&self, list: &List) -> Result<(), TokenError> {
        let linked = self.linked_revocations()?;
        let failed = |source| TokenError::Io { file: self.file(), source };
        self.write_atomically(&json::encode(list)).map_err(failed)?;

        // The file has these revocations now.
        for hash in &linked {
            fs::remove_file(self.link_path(hash)).map_err(failed)?;
        }
        Ok(())
    }

    fn write_atomically(&self, content: &[u8]) -> io::Result<()> {
        let new_path = self.dir.join(format!("{TOKENS_FILE}.new"));
        let mut file = OpenOptions::new()
            .write(true)
            .create(true)
            .truncate(true)
            .mode(0o600)
            .open(&new_path)?;
        // The server runs as the owner of its recording, also if root adds the token.
        let owner = fs::metadata(self.dir.join(MANIFEST)).or_else(|_| fs::metadata(&self.dir))?;
        if file.metadata()?.uid() != owner.uid() && rustix::process::geteuid().is_root() {
            fchown(&file, Some(owner.uid()), Some(owner.gid()))?;
        }

        file.write_all(content)?;
        file.sync_all()?;
        fs::rename(&new_path, self.file())?;
        File::open(&self.dir)?.sync_all()
    }
}

fn hash(secret: &str) -> String {
    hex(&Sha256::digest(secret))
}
