//! Who answers: a recording on this machine, or a server.

use std::io::{self, Write};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use anyhow::Context;
use tidewire_client::{Client, ClientError, ClientOptions};
use tidewire_graph::parse_size;
use tidewire_query::{Engine, Format, QueryError, Table};
use tokio::sync::oneshot;

use crate::base::error::Usage;
use crate::cli::recording::import_cache;

/// The longest that a server takes for an answer, and a little more.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(330);

/// Whom to ask.
#[derive(Clone, Debug, clap::Args)]
pub struct SourceArgs {
    /// Folder of the recording, or a file that can be imported
    #[arg(short, long, value_name = "DIR", required_unless_present = "server")]
    pub dir: Option<PathBuf>,
    /// Ask a server (`tidewire serve`) instead, such as http://plant.example:8080
    #[arg(long, value_name = "URL", conflicts_with = "dir")]
    pub server: Option<String>,
    /// Token for the server; other users of this machine can see it in a command line
    #[arg(long, value_name = "TOKEN", env = "TIDEWIRE_TOKEN", hide_env_values = true)]
    pub token: Option<String>,
    /// File that holds the token for the server
    #[arg(long, value_name = "FILE", requires = "server")]
    pub token_file: Option<PathBuf>,
    /// Certificates (PEM) that may sign the server's [default: the public authorities]
    #[arg(long, value_name = "FILE", requires = "server")]
    pub ca_file: Option<PathBuf>,
    /// Memory a statement may take, e.g. 2GiB [default: half of what is free]
    #[arg(long, value_name = "SIZE", value_parser = memory, conflicts_with = "server")]
    pub memory: Option<usize>,
}

/// Who answers.
#[derive(Clone)]
pub enum Source {
    Folder(Arc<Engine>),
    Server(Arc<Client>),
}

impl SourceArgs {
    /// Opens the recording, or gets ready to ask the server.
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

    /// What it is called before the cursor.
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
    /// Answers a statement. SQL over a recording stops when nobody waits for it any more.
    pub async fn ask(&self, text: &str, influxql: bool) -> anyhow::Result<Table> {
        if let (Self::Folder(engine), false) = (self, influxql) {
            return Ok(engine.ask(text).await?);
        }
        let (sender, received) = oneshot::channel();
        let (source, text) = (self.clone(), text.to_owned());
        std::thread::spawn(move || sender.send(source.answer(&text, influxql)));
        received.await?
    }

    /// Answers on this thread.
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

/// Writes what a server answers: CSV and JSON as they come.
pub fn write(
    client: &Client,
    text: &str,
    format: Format,
    out: &mut dyn Write,
) -> Result<(), QueryError> {
    let name = match format {
        Format::Table => "arrow",
        Format::Csv => "csv",
        Format::Json => "json",
    };
    let mut answer = client.sql(text, name).map_err(|error| QueryError::Plan(error.to_string()))?;
    let notes = answer.notes.take();
    if format == Format::Table {
        return Ok(Table::read(answer, notes.into_iter().collect())?.write(format, out)?);
    }
    notes.iter().for_each(|note| tracing::warn!("{note}"));
    io::copy(&mut answer, out)?;
    Ok(())
}

/// What cannot be asked of a server.
pub fn no_influxql() -> anyhow::Error {
    Usage("--server takes SQL; questions in InfluxQL go to its address /query".into()).into()
}

/// Memory of `512MiB`, `2G` or plain bytes.
fn memory(text: &str) -> Result<usize, String> {
    let bytes = parse_size(text).and_then(|bytes| usize::try_from(bytes).ok());
    // A sort that goes on in files needs some of it for reading them back.
    bytes.filter(|bytes| *bytes >= 32 << 20).ok_or_else(|| {
        format!("`{text}` is no size of 32 MiB or more; write for example 512MiB or 2GiB")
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
