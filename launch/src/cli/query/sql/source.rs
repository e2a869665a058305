//! Where the statements of `tidewire query` and `tidewire sql` run: on a local recording, or on a
//! server over HTTP.

use std::io::{self, Write};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use anyhow::Context;
use tidewire_client::{Client, ClientError, ClientOptions};
use tidewire_edge::base::Usage;
use tidewire_graph::parse_size;
use tidewire_query::{Engine, Format, QueryError, Table};
use tokio::sync::oneshot;

use crate::cli::recording::file_options::FileOptions;
use crate::cli::recording::import_cache;
use crate::recording::WHOLE_RECORDING;

/// The client waits slightly longer than the server's own query timeout.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(330);

/// A sort that spills to disk needs memory to merge its files.
const MIN_QUERY_MEMORY: usize = 32 << 20;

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
    /// CA certificates (PEM) for the server [default: the system's and the public ones]
    #[arg(long, value_name = "FILE", requires = "server")]
    pub ca_file: Option<PathBuf>,
    /// Memory limit of a query, such as 2GiB [default: half of the free memory]
    #[arg(long, value_name = "SIZE", value_parser = parse_memory, conflicts_with = "server")]
    pub memory: Option<usize>,
}

#[derive(Clone)]
pub enum QuerySource {
    Folder(Arc<Engine>),
    Server(Arc<Client>),
}

impl SourceArgs {
    /// Opens the recording, or creates a client for the server.
    pub fn open(&self, file_options: &FileOptions, json: bool) -> anyhow::Result<QuerySource> {
        if !self.dir.as_deref().is_some_and(import_cache::needs_import) {
            file_options.require_unset()?;
        }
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
                Err(invalid_url @ ClientError::Server { .. }) => {
                    Err(Usage(invalid_url.to_string()).into())
                }
                client => Ok(QuerySource::Server(Arc::new(client?))),
            };
        }

        // Without a server, the parser requires a folder.
        let dir = self.dir.clone().unwrap_or_default();
        let dir = import_cache::folder_as(&dir, &file_options.settings(), json)?;
        let engine = match self.memory {
            Some(memory) => Engine::open_with(&dir, WHOLE_RECORDING.with_memory(memory)),
            None => Engine::open_with(&dir, WHOLE_RECORDING),
        };
        let engine = engine.with_context(|| format!("cannot query {}", dir.display()))?;
        Ok(QuerySource::Folder(Arc::new(engine)))
    }

    /// The name in the prompt.
    pub fn name(&self) -> String {
        match (&self.server, &self.dir) {
            (Some(server), _) => server.split("://").last().unwrap_or_default().to_owned(),
            (None, Some(dir)) => {
                let absolute = dir.canonicalize();
                let name = absolute.as_ref().unwrap_or(dir).file_name();
                name.unwrap_or_default().to_string_lossy().into_owned()
            }
            (None, None) => String::new(),
        }
    }
}

impl QuerySource {
    /// Runs a statement. Dropping the future cancels SQL over a recording.
    pub async fn query(&self, text: &str, is_influxql: bool) -> anyhow::Result<Table> {
        if let Self::Folder(engine) = self
            && !is_influxql
        {
            return Ok(engine.query(text).await?);
        }

        // The other ways to query block. They get a thread, so that the caller can stop waiting.
        let (sender, received) = oneshot::channel();
        let source = self.clone();
        let text = text.to_owned();
        std::thread::spawn(move || sender.send(source.query_blocking(&text, is_influxql)));
        received.await?
    }

    /// Runs a statement on this thread.
    pub fn query_blocking(&self, text: &str, is_influxql: bool) -> anyhow::Result<Table> {
        match self {
            Self::Folder(engine) if is_influxql => Ok(engine.influxql_past_damage(text)?),
            Self::Folder(engine) => Ok(engine.sql_past_damage(text)?),
            Self::Server(_) if is_influxql => Err(no_influxql()),
            Self::Server(client) => {
                let response = client.sql(text, "arrow")?;
                let notes = response.notes.clone().into_iter().collect();
                Ok(Table::read(response, notes)?)
            }
        }
    }
}

/// Runs a query on a server, and writes the result to `out`. CSV and JSON are streamed.
pub fn query_server(
    client: &Client,
    text: &str,
    format: Format,
    is_partial: bool,
    out: &mut dyn Write,
) -> Result<(), QueryError> {
    let wire_format = match format {
        Format::Table => "arrow",
        Format::Csv => "csv",
        Format::Json => "json",
    };
    let sql = if is_partial { Client::partial_sql } else { Client::sql };
    let mut response =
        sql(client, text, wire_format).map_err(|error| QueryError::Plan(error.to_string()))?;
    let notes = response.notes.take();
    if format == Format::Table {
        let table = Table::read(response, notes.into_iter().collect())?;
        return Ok(super::show::write(&table, format, out)?);
    }
    if let Some(note) = notes {
        tracing::warn!("{note}");
    }
    io::copy(&mut response, out)?;
    Ok(())
}

/// The error for InfluxQL with `--server`.
pub fn no_influxql() -> anyhow::Error {
    Usage("--server takes SQL; InfluxQL queries go to its path /query".into()).into()
}

/// The value of `--memory` is no size, or too small.
#[derive(Debug, PartialEq, thiserror::Error)]
#[error("`{0}` is not a size of 32 MiB or more; write for example 512MiB or 2GiB")]
struct InvalidMemoryLimit(String);

/// Parses a memory limit: `512MiB`, `2G` or plain bytes.
fn parse_memory(text: &str) -> Result<usize, InvalidMemoryLimit> {
    match parse_size(text).map(usize::try_from) {
        Some(Ok(bytes)) if bytes >= MIN_QUERY_MEMORY => Ok(bytes),
        _ => Err(InvalidMemoryLimit(text.to_owned())),
    }
}

#[cfg(test)]
mod tests {
    use super::parse_memory;

    #[test]
    fn a_statement_gets_memory_to_work_with() {
        assert_eq!(parse_memory("2GiB"), Ok(2 << 30));
        assert_eq!(parse_memory("33554432"), Ok(32 << 20));
        for wrong in ["2", "8MiB", "much"] {
            assert!(parse_memory(wrong).unwrap_err().to_string().contains("2GiB"), "{wrong}");
        }
    }
}
