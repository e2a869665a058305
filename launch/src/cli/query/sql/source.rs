//! Where queries run: on a local recording, or on a server.

use std::io::{self, Write};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use anyhow::Context;
use tidewire_client::{Client, ClientError, ClientOptions};
use tidewire_graph::parse_size;
use tidewire_query::{Engine, Format, QueryError, Table};
use tokio::sync::oneshot;

use crate::base::Usage;
use crate::cli::recording::import_cache;

/// Slightly more than the server's own query timeout.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(330);

/// The options that select the recording or server.
#[derive(Clone, Debug, clap::Args)]
pub struct SourceArgs {
    /// Folder of the recording, or a file that can be imported
    #[arg(short, long, value_name = "DIR", required_unless_present = "server")]
    pub dir: Option<PathBuf>,
    /// Query a server (`tidewire serve`) instead, such as http://plant.example:8080
    #[arg(long, value_name = "URL", conflicts_with = "dir")]
    pub server: Option<String>,
    /// Token for the server; other users of this machine can see it in a command line
    #[arg(long, value_name = "TOKEN", env = "TIDEWIRE_TOKEN", hide_env_values = true)]
    pub token: Option<String>,
    /// File that holds the token for the server
    #[arg(long, value_name = "FILE", requires = "server")]
    pub token_file: Option<PathBuf>,
    /// CA certificates (PEM) for the server [default: the public authorities]
    #[arg(long, value_name = "FILE", requires = "server")]
    pub ca_file: Option<PathBuf>,
    /// Memory limit of a query, such as 2GiB [default: half of the free memory]
    #[arg(long, value_name = "SIZE", value_parser = memory, conflicts_with = "server")]
    pub memory: Option<usize>,
}

#[derive(Clone)]
pub enum Source {
    Folder(Arc<Engine>),
    Server(Arc<Client>),
}

impl SourceArgs {
    /// Opens the recording, or creates a client for the server.
    pub fn open(&self, json: bool) -> anyhow::Result<Source> {
        if let Some(server) = &self.server {
            let options = ClientOptions {
                server: server.clone(),
                token: self.token.clone(),
                token_file: self.token_file.clone(),
                ca_file: self.ca_file.clone(),
                timeout: REQUEST_TIMEOUT,
                ..ClientOptions::default()
            };
            return match Client::new(options) {
                Err(wrong @ ClientError::Server { .. }) => Err(Usage(wrong.to_string()).into()),
                client => Ok(Source::Server(Arc::new(client?))),
            };
        }
        let dir = self.dir.clone().unwrap_or_default();
        let dir = import_cache::folder(&dir, json)?;
        let engine = match self.memory {
            Some(memory) => Engine::open_within(&dir, memory),
            None => Engine::open(&dir),
        };
        let engine = engine.with_context(|| format!("cannot query {}", dir.display()))?;
        Ok(Source::Folder(Arc::new(engine)))
    }

    /// The name in the prompt.
    pub fn name(&self) -> String {
        match (&self.server, &self.dir) {
            (Some(server), _) => server.split("://").last().unwrap_or_default().to_owned(),
            (None, Some(dir)) => {
                let whole = dir.canonicalize();
                let name = whole.as_ref().unwrap_or(dir).file_name();
                name.unwrap_or_default().to_string_lossy().into_owned()
            }
            (None, None) => String::new(),
        }
    }
}

impl Source {
    /// Runs a statement. Dropping the future cancels SQL over a recording.
    pub async fn ask(&self, text: &str, influxql: bool) -> anyhow::Result<Table> {
        if let (Self::Folder(engine), false) = (self, influxql) {
            return Ok(engine.query(text).await?);
        }
        let (sender, received) = oneshot::channel();
        let (source, text) = (self.clone(), text.to_owned());
        std::thread::spawn(move || sender.send(source.answer(&text, influxql)));
        received.await?
    }

    /// Runs a statement on this thread.
    pub fn answer(&self, text: &str, influxql: bool) -> anyhow::Result<Table> {
        match self {
            Self::Folder(engine) if influxql => Ok(engine.influxql_past_damage(text)?),
            Self::Folder(engine) => Ok(engine.sql_past_damage(text)?),
            Self::Server(_) if influxql => Err(no_influxql()),
            Self::Server(client) => {
                let answer = client.sql(text, "arrow")?;
                let notes = answer.notes.clone().into_iter().collect();
                Ok(Table::read(answer, notes)?)
            }
        }
    }
}

/// Writes the result of a query to a server. CSV and JSON are streamed.
pub fn write(
    client: &Client,
    text: &str,
    format: Format,
    is_partial: bool,
    out: &mut dyn Write,
) -> Result<(), QueryError> {
    let name = match format {
        Format::Table => "arrow",
        Format::Csv => "csv",
        Format::Json => "json",
    };
    let sql = if is_partial { Client::partial_sql } else { Client::sql };
    let mut answer =
        sql(client, text, name).map_err(|error| QueryError::Plan(error.to_string()))?;
    let notes = answer.notes.take();
    if format == Format::Table {
        return Ok(super::show::write(
            &Table::read(answer, notes.into_iter().collect())?,
            format,
            out,
        )?);
    }
    notes.iter().for_each(|note| tracing::warn!("{note}"));
    io::copy(&mut answer, out)?;
    Ok(())
}

pub fn no_influxql() -> anyhow::Error {
    Usage("--server takes SQL; InfluxQL queries go to its path /query".into()).into()
}

/// Memory of `512MiB`, `2G` or plain bytes.
fn memory(text: &str) -> Result<usize, String> {
    let bytes = parse_size(text).and_then(|bytes| usize::try_from(bytes).ok());
    // A sort that spills to disk needs memory to merge its files.
    bytes.filter(|bytes| *bytes >= 32 << 20).ok_or_else(|| {
        format!("`{text}` is not a size of 32 MiB or more; write for example 512MiB or 2GiB")
    })
}

#[cfg(test)]
mod tests {
    use super::memory;

    #[test]
    fn a_statement_gets_memory_to_work_with() {
        assert_eq!(memory("2GiB"), Ok(2 << 30));
        assert_eq!(memory("33554432"), Ok(32 << 20));
        for wrong in ["2", "8MiB", "much"] {
            assert!(memory(wrong).unwrap_err().contains("2GiB"), "{wrong}");
        }
    }
}
