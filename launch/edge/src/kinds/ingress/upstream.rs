//! Sends line protocol to a server, the "upstream", for `ingress --server` and `tidewire write`.
//!
//! Lines go either straight through a [`Client`], or through a [`Buffer`] on disk that keeps them
//! while the server is unreachable ("store and forward").

use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context, bail};
use serde::Deserialize;
use serde_json::{Value, json};
use tidewire_client::{
    Buffer, BufferError, BufferOptions, Client, ClientOptions, Precision, Status, WhenFull,
};
use tidewire_ingress::{Reason, Reject};

use crate::base::{Usage, output};
use crate::kinds::params::{self, Declared};
use crate::kinds::shared::retention::{Size, SizeError};

/// How long a stopping node keeps sending.
pub const FLUSH_TIMEOUT: Duration = Duration::from_secs(3);

/// A buffer refuses a piece that is large for its size, so it is filled in at least this many.
const MIN_PIECES_PER_BUFFER: u64 = 32;

/// A server that receives line protocol, and how lines get there.
#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(default)]
pub struct Upstream {
    /// The server's URL, such as `http://plant.example:8080`.
    pub server: String,
    #[serde(flatten)]
    pub sending: Sending,
}

params::declare! {
    /// How lines are sent to a server.
    #[derive(Default, PartialEq, Eq, Deserialize)]
    #[serde(default)]
    #[command(next_help_heading = "Store and forward")]
    pub struct Sending {
        /// Store and forward: buffer lines in this folder until the server has them
        #[arg(long, value_name = "DIR")]
        pub buffer: Option<PathBuf> => optional(Path),
        /// Maximum size of that buffer [default: 1GiB]
        #[arg(long, value_name = "SIZE", requires = "buffer")]
        pub buffer_size: Option<String> => optional(Text),
        /// Drop the oldest lines when the buffer is full
        #[arg(long, requires = "buffer")]
        pub drop_oldest: bool => optional(Bool),
        /// Database on the server, created if missing [default: tidewire]
        #[arg(long, value_name = "NAME")]
        pub db: Option<String> => optional(Text),
        /// File with the token for the server
        #[arg(long, value_name = "FILE")]
        pub token_file: Option<PathBuf> => optional(InputFile),
        /// CA certificates (PEM) for the server [default: the system's and the public ones]
        #[arg(long, value_name = "FILE")]
        pub ca_file: Option<PathBuf> => optional(InputFile),
        /// Timestamp lines without one here, not on the server
        #[arg(long)]
        pub stamp: bool => optional(Bool),
    }
}

impl Upstream {
    /// Removes these parameters from those of a node; `None` if they name no server.
    pub fn take(params: &mut Value) -> anyhow::Result<Option<Self>> {
        let Some(params) = params.as_object_mut() else { return Ok(None) };
        let mut given = serde_json::Map::new();
        given.extend(params.remove_entry("server"));
        for key in Sending::keys() {
            given.extend(params.remove_entry(key.spec.name));
        }
        given.retain(|_, value| params::is_given(value) && *value != "");

        let Some(param) = given.keys().next().cloned() else { return Ok(None) };
        let upstream: Self = serde_json::from_value(given.into())?;
        if upstream.server.is_empty() {
            bail!("`{param}` is for lines that go to a server: name it with `server`");
        }
        Ok(Some(upstream))
    }

    /// Validates the parameters without connecting.
    pub fn check(&self) -> Result<(), SizeError> {
        self.buffer_options().map(drop)
    }

    /// A client that retries a write for `retry_for`.
    pub fn client(&self, precision: Precision, retry_for: Duration) -> anyhow::Result<Client> {
        let defaults = ClientOptions::default();
        let options = ClientOptions {
            server: self.server.clone(),
            database: self.sending.db.clone().unwrap_or(defaults.database),
            precision,
            stamp: self.sending.stamp,
            token_file: self.sending.token_file.clone(),
            ca_file: self.sending.ca_file.clone(),
            patience: retry_for,
            ..defaults
        };
        Client::new(options).map_err(|error| match error {
            invalid_url @ tidewire_client::ClientError::Server { .. } => {
                Usage(invalid_url.to_string()).into()
            }
            other => other.into(),
        })
    }

    /// Opens the buffer and starts to send its contents.
    pub fn open(&self, dir: &Path, precision: Precision) -> anyhow::Result<Buffer> {
        let options = self.buffer_options().map_err(params::usage)?;
        Buffer::open(dir, self.client(precision, Duration::ZERO)?, options)
            .with_context(|| format!("cannot buffer lines for {}", self.server))
    }

    /// The most bytes to append to the buffer at once.
    pub fn piece(&self) -> usize {
        let max_bytes = self.buffer_options().unwrap_or_default().max_bytes / MIN_PIECES_PER_BUFFER;
        usize::try_from(max_bytes).unwrap_or(usize::MAX)
    }

    /// The options of a command line that sends a buffer to the same server. They need no `--db`,
    /// since a buffer stores the database of its lines.
    pub fn words(&self) -> String {
        let files =
            [("--token-file", &self.sending.token_file), ("--ca-file", &self.sending.ca_file)];
        let mut words = format!("--server {}", output::shell_word(&self.server));
        for (option, file) in files {
            if let Some(file) = file {
                words += &format!(" {option} {}", output::shell_word(&file.to_string_lossy()));
            }
        }
        words
    }

    fn buffer_options(&self) -> Result<BufferOptions, SizeError> {
        let mut options = BufferOptions::default();
        if let Some(size) = &self.sending.buffer_size {
            options.max_bytes = Size::try_from(size.clone())?.bytes();
        }
        if self.sending.drop_oldest {
            options.when_full = WhenFull::DropOldest;
        }
        Ok(options)
    }

    /// The status line: what was sent, what was not, and why.
    pub fn note(&self, status: &Status) -> String {
        let mut note =
            format!("{} sent to {}", output::number(status.sent_lines, "line"), self.server);
        for (count, what) in [
            (status.waiting_lines, "wait"),
            (status.refused_lines, "refused"),
            (status.dropped_lines, "dropped"),
        ] {
            if count > 0 {
                note += &format!(", {} {what}", output::count(count));
            }
        }
        if let Some(away) = &status.away {
            note += &format!(" (since {}: {})", output::time(away.since), away.why);
        } else if let Some(why) = &status.last_refusal {
            note += &format!(" (last: {why})");
        }
        note
    }

    /// The status as JSON, for the details of a node's report.
    pub fn details(&self, status: &Status) -> Value {
        let mut details = json!({ "server": self.server, "buffer": self.sending.buffer });
        if let Ok(Value::Object(fields)) = serde_json::to_value(status) {
            for (name, value) in fields {
                details[name] = value;
            }
        }
        details
    }
}

/// Appends a line to a buffer, with errors as the ingress reports them.
pub fn push_line(buffer: &Buffer, line: &[u8]) -> Result<(), Reject> {
    buffer.push(line).map_err(|error| {
        let reason = match &error {
            full if full.is_full() => Reason::Backpressure,
            BufferError::TooLong { .. } => Reason::TooLarge,
            _ => Reason::Bus,
        };
        Reject::new(reason, error.to_string())
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn its_parameters_need_a_server() {
        let take = |mut params: Value| {
            Upstream::take(&mut params)
                .map(|found| (found, params))
                .map_err(|error| error.to_string())
        };
        assert_eq!(take(json!({"listen": []})), Ok((None, json!({"listen": []}))));
        let given = json!({"listen": [], "server": "http://plant:8080", "db": null, "stamp": true});
        let server = "http://plant:8080".to_owned();
        let found = Upstream { server, sending: Sending { stamp: true, ..Sending::default() } };
        assert_eq!(take(given), Ok((Some(found), json!({"listen": []}))));
        assert!(take(json!({"db": "plant"})).unwrap_err().contains("name it with `server`"));
    }

    #[test]
    fn its_options_are_quoted_for_a_shell() {
        let sending = Sending { token_file: Some("my token".into()), ..Sending::default() };
        let upstream = Upstream { server: "http://[::1]:8080".into(), sending };
        assert_eq!(upstream.words(), "--server 'http://[::1]:8080' --token-file 'my token'");
    }

    #[test]
    fn the_note_reports_the_backlog_and_its_cause() {
        let upstream = Upstream { server: "http://plant".into(), ..Upstream::default() };
        let away = tidewire_client::Outage { since: 0, why: "it answers 503".into() };
        let status =
            Status { sent_lines: 1, waiting_lines: 2000, away: Some(away), ..Status::default() };
        assert_eq!(
            upstream.note(&status),
            "1 line sent to http://plant, 2,000 wait (since 1970-01-01T00:00:00.000Z: it answers 503)"
        );
        assert_eq!(upstream.details(&status)["waiting_lines"], 2000);
    }
}
