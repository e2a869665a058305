//! `tidewire restore --server`: adds the tables of a backup to a running server or cluster.
//!
//! The backup is first restored into a temporary folder, with one recording for each replica group.
//! An [`Exporter`] then cuts each recording into *parts*, and each part is one HTTP request.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context, bail};
use serde_json::json;
use tidewire_backup::{Backup, Repository};
use tidewire_client::{Client, ClientError};
use tidewire_edge::base::output::{bytes, plain};
use tidewire_edge::base::{Progress, Remedy, output};
use tidewire_store::description::Descriptions;
use tidewire_store::identity::RecordingIdentity;
use tidewire_store::replication::restore::{Exporter, Part, Selection};
use tidewire_store::{DATABASE, Store, StoreError, StoreReader};
use tidewire_tiers::TIERS;

use super::backup::{backup_json, show_bytes};
use super::interrupt::clean_up_on_interrupt;
use crate::cli::server::cluster::Server;

const ROUTE: &str = "/api/v1/restore";

/// For how long a part is sent again, as during an election or a step of a drain.
const RETRY_TIMEOUT: Duration = Duration::from_secs(60);

const RESUME_HINT: &str = "what was sent is stored, and running the command again completes it";

/// A message lists at most so many names.
const MAX_LISTED: usize = 20;

#[derive(Debug, clap::Args)]
pub struct ServerArgs {
    /// Add the backup's data to this running server, or to the cluster of this recorder
    #[arg(long, value_name = "URL", conflicts_with_all = ["dir", "list", "dry_run"])]
    server: Option<String>,
    /// With --server: only this table or topic, named as in SQL; repeatable
    #[arg(long = "table", value_name = "NAME", requires = "server", conflicts_with_all = ["dir", "list", "dry_run"])]
    tables: Vec<String>,
    /// With --server: only this database; repeatable
    #[arg(long = "database", value_name = "NAME", requires = "server", conflicts_with_all = ["dir", "list", "dry_run", "tables"])]
    databases: Vec<String>,
    /// File with an admin's token for the server
    #[arg(long, value_name = "FILE", requires = "server")]
    token_file: Option<PathBuf>,
    /// CA certificates (PEM) for the server [default: the system's and the public ones]
    #[arg(long, value_name = "FILE", requires = "server")]
    ca_file: Option<PathBuf>,
}

impl ServerArgs {
    pub fn server(&self) -> Option<Server> {
        Some(Server {
            server: self.server.clone()?,
            token_file: self.token_file.clone(),
            ca_file: self.ca_file.clone(),
        })
    }

    /// The identity of the server's recording. It is `None` without a server, or if that does not
    /// tell; one that cannot be reached is reported by [`run`].
    pub fn recording(&self) -> anyhow::Result<Option<RecordingIdentity>> {
        let Some(server) = self.server() else { return Ok(None) };
        let mut health = health(&server.client()?);
        Ok(health.get_mut("identity").and_then(|found| serde_json::from_value(found.take()).ok()))
    }
}

pub fn run(
    repository: &Repository,
    backup: &Backup,
    server: &Server,
    args: &ServerArgs,
    json: bool,
) -> anyhow::Result<()> {
    let client = server.client()?;
    // A wrong address or token should show before the download, which may take hours.
    let empty_part = Part::Samples(Default::default()).encode();
    let reached = client.post_bytes(ROUTE, &empty_part, Duration::ZERO);
    reached.remedy("give a running server of this release, and an admin's token")?;

    let scratch = tempfile::Builder::new().prefix("tidewire-restore-").tempdir();
    let scratch = scratch.context("cannot create a temporary folder").remedy("set TMPDIR")?;
    clean_up_on_interrupt(RESUME_HINT, Some(scratch.path().to_owned()))?;
    let mut progress = Progress::new(json);
    let readers = download(repository, backup, scratch.path(), &mut progress);
    progress.clear();
    let readers = readers?;
    let exporters = readers.iter().map(Exporter::new).collect::<Result<Vec<_>, _>>()?;
    check_databases(&readers, &args.databases)?;
    let tables = resolve_tables(&exporters, &args.tables)?;
    let selection = Selection { tables, databases: args.databases.clone() };

    let mut upload =
        Upload { client, progress, sent_bytes: 0, tables: BTreeSet::new(), failure: None };
    upload.run(&exporters, &selection)?;
    warn_of_damage(&upload.client);
    warn_of_descriptions(&readers, &upload.tables);

    if json {
        let mut report = backup_json(backup);
        report["server"] = json!(server.server);
        report["tables"] = json!(upload.tables);
        return output::json(&report);
    }
    let count = output::number(upload.tables.len() as u64, "table");
    let url = plain(&server.server);
    let names = listed(&upload.tables);
    output::say(&format!("restored {count} of backup {} in {url}: {names}", backup.id));
    Ok(())
}

/// The server's `/health`, or null.
fn health(client: &Client) -> serde_json::Value {
    serde_json::from_str(&client.get("/health").unwrap_or_default()).unwrap_or_default()
}

/// Restored rows do not replace a damaged file, so queries of its table go on failing.
fn warn_of_damage(client: &Client) {
    if health(client)["damaged_files"].as_u64().is_some_and(|count| count > 0) {
        output::note("the server still has damaged files: stop it and run `tidewire repair`");
    }
}

/// Only rows are sent, so the server does not learn what has been declared about them.
fn warn_of_descriptions(readers: &[StoreReader], restored: &BTreeSet<String>) {
    let mut described = BTreeSet::new();
    for reader in readers {
        let descriptions = Descriptions::read(reader.dir()).unwrap_or_default();
        let catalog = reader.tables().catalog().clone();
        for database in catalog.databases.keys().map(String::as_str).chain([DATABASE]) {
            described.extend(descriptions.tables_of(database));
        }
    }
    described.retain(|table| {
        restored.iter().any(|title| title == table || title.ends_with(&format!(".{table}")))
    });
    if !described.is_empty() {
        output::note(&format!(
            "the units and declared machines of {} are not restored into a server: repeat any \
             ALTER TABLE … SET MACHINE, or restore into a folder with -d",
            listed(&described)
        ));
    }
}

/// Restores the backup into a folder, and opens the recording of each of its groups.
fn download(
    repository: &Repository,
    backup: &Backup,
    dir: &Path,
    progress: &mut Progress,
) -> anyhow::Result<Vec<StoreReader>> {
    // Damage matters only in the selected tables, and reading those reports it.
    let needs =
        format!("it needs {} in the temporary folder, which TMPDIR sets", bytes(backup.bytes()));
    repository.restore(backup, dir, &mut show_bytes(progress)).context(needs)?;

    let mut folders: Vec<PathBuf> = backup.groups().map(|name| dir.join(name)).collect();
    if folders.is_empty() {
        folders.push(dir.to_owned());
    }
    let mut readers = Vec::new();
    for folder in folders {
        // An earlier release did not mark where only rollups are left.
        let store = Store::open_without_maintenance(&folder)?;
        store.mark_sources()?;
        store.close()?;
        readers.push(StoreReader::open_tiered(&folder, TIERS)?);
    }
    Ok(readers)
}

/// The names under which the backup has the wanted tables. Fails if it lacks one.
fn resolve_tables(exporters: &[Exporter<'_>], wanted: &[String]) -> anyhow::Result<Vec<String>> {
    let sources: Vec<_> = exporters.iter().flat_map(Exporter::sources).collect();
    let is_known = |name: &String| sources.iter().any(|source| source.is_named(name));

    let mut tables = Vec::new();
    for name in wanted {
        // Quotes may be part of a table's name, so the text as it stands is tried first.
        let Some(known) = [name.clone(), without_sql_quotes(name)].into_iter().find(is_known)
        else {
            let titles = sources.iter().map(|source| source.title.clone()).collect();
            bail!("it has no table `{}`; it has {}", plain(name), listed(&titles));
        };
        tables.push(known);
    }
    Ok(tables)
}

/// Turns `plant."line 1"` into `plant.line 1`. Within quotes, two quotes stand for one.
fn without_sql_quotes(name: &str) -> String {
    let mut bare = String::new();
    let mut is_in_quotes = false;
    let mut chars = name.chars().peekable();
    while let Some(char) = chars.next() {
        if char != '"' || (is_in_quotes && chars.next_if_eq(&'"').is_some()) {
            bare.push(char);
        } else {
            is_in_quotes = !is_in_quotes;
        }
    }
    bare
}

/// Fails unless the backup has all wanted databases.
fn check_databases(readers: &[StoreReader], wanted: &[String]) -> anyhow::Result<()> {
    let mut databases = BTreeSet::new();
    for reader in readers {
        databases.extend(reader.tables().catalog().databases.keys().cloned());
    }
    databases.remove(tidewire_store::replication::shards::INTERNAL_DATABASE);
    if let Some(name) = wanted.iter().find(|name| !databases.contains(*name)) {
        bail!("it has no database `{}`; it has {}", plain(name), listed(&databases));
    }
    Ok(())
}

fn listed(names: &BTreeSet<String>) -> String {
    let mut listed: Vec<&str> = names.iter().take(MAX_LISTED).map(String::as_str).collect();
    if names.len() > MAX_LISTED {
        listed.push("…");
    }
    if listed.is_empty() { "none".to_owned() } else { plain(&listed.join(", ")).into_owned() }
}

struct Upload {
    client: Client,
    progress: Progress,
    sent_bytes: u64,
    /// The tables and topics that were sent.
    tables: BTreeSet<String>,
    failure: Option<SendFailure>,
}

struct SendFailure {
    /// What could not be sent.
    title: String,
    error: ClientError,
}

impl Upload {
    fn run(&mut self, exporters: &[Exporter<'_>], selection: &Selection) -> anyhow::Result<()> {
        let exported =
            exporters.iter().try_for_each(|exporter| self.send_recording(exporter, selection));
        self.progress.clear();
        let Some(SendFailure { title, error }) = self.failure.take() else { return Ok(exported?) };

        if matches!(error, ClientError::Refused(_)) {
            return Err(error).context(format!("the server refuses {}", plain(&title)));
        }
        let remedy = format!(
            "{RESUME_HINT}; if a group of a cluster is lost for good, first run `tidewire \
             cluster remove --group NAME --lost`"
        );
        Err(error).context(format!("cannot send {}", plain(&title))).remedy(remedy)
    }

    fn send_recording(
        &mut self,
        exporter: &Exporter<'_>,
        selection: &Selection,
    ) -> Result<(), StoreError> {
        exporter.send_databases(selection, &mut |part| self.send(&part, "the databases"))?;
        for source in exporter.sources().into_iter().filter(|source| selection.includes(source)) {
            exporter.send_source(&source, &mut |part| self.send(&part, &source.title))?;
            self.tables.insert(source.title);
        }
        Ok(())
    }

    fn send(&mut self, part: &Part, title: &str) -> Result<(), StoreError> {
        let sent_bytes = self.sent_bytes;
        self.progress.show(|| format!("sending {}: {} so far", plain(title), bytes(sent_bytes)));
        let body = part.encode();
        if let Err(error) = self.client.post_bytes(ROUTE, &body, RETRY_TIMEOUT) {
            // The exporter takes only a `StoreError`. Any one stops it, and `run` reports the real
            // one.
            self.failure = Some(SendFailure { title: title.to_owned(), error });
            return Err(StoreError::Closed);
        }
        self.sent_bytes += body.len() as u64;
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn two_quotes_stand_for_one_only_within_quotes() {
        assert_eq!(without_sql_quotes(r#"plant."2"" pipe""#), r#"plant.2" pipe"#);
        assert_eq!(without_sql_quotes(r#"plant."".pipe"#), "plant..pipe");
    }
}
