//! `tidewire backup` and `tidewire restore`.

use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::Context;
use serde_json::{Value, json};
use tidewire_backup::{Backup, Repository};
use tidewire_cluster::{BackupClient, ShardClient};
use tidewire_store::replication::shards::Share;
use tidewire_store::volumes::RemoteVolumes;

use super::restore_into_server::{self, ServerArgs};
use super::verify;
use crate::base::output::{self, bytes};
use crate::base::shards::{SECRET_ENV, secret};
use crate::base::{AlreadyReported, Progress, time};

/// How long a backup waits for a moment at which no rows move between groups.
const MOVE_TIMEOUT: Duration = Duration::from_secs(60);

#[derive(Debug, clap::Args)]
#[command(
    after_help = "Examples:\n  tidewire backup -d plant --repository /mnt/backups/plant\n  tidewire backup -d plant --repository s3://backups/plant\n\n\
                  The server or recorder may keep running. Backups are incremental. In a cluster, back up any one\n\
                  recorder, with TIDEWIRE_CLUSTER_SECRET set: that covers all groups. Exit code 1 also if the recording is damaged."
)]
pub struct BackupArgs {
    /// Folder of the recording
    #[arg(short, long, value_name = "DIR")]
    pub dir: PathBuf,
    /// Where the backups are: a folder, or s3://bucket/prefix
    #[arg(long, required = true, value_name = "PLACE")]
    repository: Option<String>,
    #[arg(long = "to", hide = true, value_name = "PLACE", conflicts_with = "repository")]
    old_repository: Option<String>,
    /// Of a cluster with several groups, back up only the share in this folder
    #[arg(long)]
    pub own_group: bool,
}

#[derive(Debug, clap::Args)]
#[command(
    after_help = "Examples:\n  tidewire restore --repository /mnt/backups/plant -d plant\n  tidewire restore --repository /mnt/backups/plant --list\n  \
                  tidewire restore --repository /mnt/backups/plant --table pump --server http://127.0.0.1:8080\n  \
                  tidewire restore --repository s3://backups/plant --id 20261226T183000.123Z --dry-run\n\n\
                  For a cluster: restore one folder, start it with --cluster, and let the others join with empty folders.\n\
                  With several groups, each gets a subfolder: start one with --cluster, and the others with --join."
)]
pub struct RestoreArgs {
    /// Where the backups are: a folder, or s3://bucket/prefix
    #[arg(long, alias = "from", value_name = "PLACE")]
    pub repository: String,
    /// New or empty folder for the recording
    #[arg(short, long, value_name = "DIR", required_unless_present_any = ["list", "dry_run", "server"])]
    pub dir: Option<PathBuf>,
    /// Which backup [default: the latest]
    #[arg(long)]
    pub id: Option<String>,
    /// Only this group, into DIR itself or the server [default: each group into DIR/NAME]
    #[arg(long, value_name = "NAME")]
    pub group: Option<String>,
    /// List the backups
    #[arg(long, conflicts_with_all = ["dir", "id", "dry_run", "group"])]
    pub list: bool,
    /// Read the whole backup and compare its checksums; write nothing
    #[arg(long)]
    pub dry_run: bool,
    #[command(flatten)]
    into: ServerArgs,
}

pub(super) fn show(line: &mut Progress) -> impl FnMut(tidewire_backup::Progress) {
    |it| line.show(|| format!("{} of {}", bytes(it.done), bytes(it.total)))
}

pub(super) fn object(backup: &Backup) -> Value {
    let mut object = json!({ "id": backup.id, "source": backup.source, "bytes": backup.bytes(), "damage": backup.damage });
    if backup.groups().next().is_some() {
        object["groups"] = backup.groups().collect();
    }
    object
}

/// `, in groups a, b`, if it has any.
fn in_groups(backup: &Backup) -> String {
    let names = backup.groups().collect::<Vec<_>>().join(", ");
    if names.is_empty() { names } else { format!(", in groups {names}") }
}

pub fn backup(args: &BackupArgs, json: bool) -> anyhow::Result<()> {
    let old = args.old_repository.as_deref();
    if let Some(name) = old.filter(|it| time::instant(it).is_ok() && !Path::new(it).exists()) {
        output::note(&format!(
            "warning: --to is the older spelling of --repository here, so this backs up everything into a new folder \
             `{name}`; for a time range use `tidewire export`"
        ));
    }
    let place = args.repository.as_deref().or(old).unwrap_or_default();
    let (repository, mut line) = (Repository::open(place)?, Progress::new(json));
    let (dir, secret) = (&args.dir, secret().unwrap_or_default());
    let client = BackupClient::of(dir, &secret)?;
    let lag = client.as_ref().map(|client| catch_up(client, dir)).transpose()?.flatten();
    let is_sharded = !args.own_group && Share::read(dir)?.is_some_and(|it| it.map.groups.len() > 1);
    let shards = ShardClient::of(dir, &secret)?.filter(|_| is_sharded);
    let made = if let Some(shards) = shards {
        repository.back_up_groups(dir, &shards, MOVE_TIMEOUT, &mut show(&mut line))
    } else {
        let remote = client.as_ref().map(|client| client as &dyn RemoteVolumes);
        repository.back_up(dir, remote, &mut show(&mut line))
    };
    line.clear();
    let made = made.with_context(|| format!("cannot back up {}", dir.display()))?;
    // With several groups, any recorder may have sent the files.
    let warnings = lag.into_iter().filter(|_| !is_sharded).chain(made.warnings);
    let warning = warnings.reduce(|all, next| format!("{all}; {next}"));
    let backup = &made.backup;
    if json {
        let mut report = object(backup);
        report["new_bytes"] = made.new_bytes.into();
        report["warning"] = json!(warning);
        output::json(&report)?;
    } else {
        let (all, new) = (bytes(backup.bytes()), bytes(made.new_bytes));
        output::say(&format!(
            "backup {} is in {}: {all}{}, of which {new} are new",
            backup.id,
            repository.address(),
            in_groups(backup)
        ));
        warning.iter().for_each(|warning| output::note(&format!("warning: {warning}")));
        backup
            .damage
            .iter()
            .for_each(|damage| output::note(&format!("damaged, and backed up as it is: {damage}")));
    }
    if backup.damage.is_empty() { Ok(()) } else { Err(AlreadyReported.into()) }
}

/// Has the recorder apply all that its cluster has committed. Returns a warning if it cannot.
fn catch_up(client: &BackupClient, dir: &Path) -> anyhow::Result<Option<String>> {
    let why = match client.flush() {
        Ok(()) => return Ok(None),
        Err(error) if error.to_string().contains("unknown variant") => {
            "its recorder runs an earlier release".to_owned()
        }
        Err(error) if error.kind() == ErrorKind::ConnectionRefused => {
            "its recorder is not running".to_owned()
        }
        Err(error) if error.kind() == ErrorKind::ResourceBusy => error.to_string(),
        Err(error) => {
            return Err(error).with_context(|| {
                format!(
                    "cannot reach the recorder of {}; set {SECRET_ENV} to the recorder's value",
                    dir.display()
                )
            });
        }
    };
    Ok(Some(format!("the backup may lack the newest rows of the cluster: {why}")))
}

pub fn restore(args: &RestoreArgs, json: bool) -> anyhow::Result<()> {
    let (repository, mut line) = (Repository::open(&args.repository)?, Progress::new(json));
    if args.list {
        return list(&repository, json);
    }
    let whole = repository.find(args.id.as_deref())?;
    let failed = || format!("cannot restore backup {}", whole.id);
    let backup =
        args.group.as_ref().map_or(Ok(&whole), |name| whole.group(name)).with_context(failed)?;
    if let Some(server) = args.into.server() {
        return restore_into_server::run(&repository, backup, &server, &args.into, json)
            .with_context(failed);
    }
    let dir = args.dir.as_ref().filter(|_| !args.dry_run);
    let done = match dir {
        Some(dir) => repository.restore(backup, dir, &mut show(&mut line)),
        None => repository.check(backup, &mut show(&mut line)).map(|()| Vec::new()),
    };
    line.clear();
    let problems = done.with_context(failed)?;
    if json {
        let mut report = object(backup);
        report["dir"] = json!(dir);
        report["problems"] = problems.iter().map(verify::object).collect();
        output::json(&report)?;
    } else {
        let place =
            dir.map_or_else(|| "intact".to_owned(), |dir| format!("restored in {}", dir.display()));
        let (size, groups) = (bytes(backup.bytes()), in_groups(backup));
        output::say(&format!("backup {} is {place}: {size}{groups}", backup.id));
        dir.and_then(|dir| Share::lacks(dir)).iter().for_each(|lacks| output::note(lacks));
        problems.iter().for_each(|problem| output::note(&problem.to_string()));
        if problems.is_empty() {
            backup
                .damage
                .iter()
                .for_each(|it| output::note(&format!("damaged before the backup: {it}")));
        }
    }
    if problems.is_empty() && backup.damage.is_empty() {
        Ok(())
    } else {
        Err(AlreadyReported.into())
    }
}

fn list(repository: &Repository, json: bool) -> anyhow::Result<()> {
    let (mut objects, mut rows, mut is_whole) = (Vec::new(), Vec::new(), true);
    for id in repository.ids()? {
        match repository.read(&id) {
            Ok(backup) => {
                objects.push(object(&backup));
                let source = output::plain(&backup.source).into_owned();
                rows.push(vec![id, bytes(backup.bytes()), backup.damage.len().to_string(), source]);
            }
            Err(error) => {
                is_whole = false;
                output::note(&error.to_string());
            }
        }
    }
    if json {
        output::json(&json!({ "backups": objects }))?;
    } else if rows.is_empty() {
        output::say(&format!("{} has no backup", repository.address()));
    } else {
        output::print(&output::table(&["ID", "SIZE", "DAMAGED FILES", "RECORDING"], rows));
    }
    if is_whole { Ok(()) } else { Err(AlreadyReported.into()) }
}
