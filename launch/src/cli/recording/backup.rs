//! `tidewire backup`: backs up a recording into a *repository*, a folder or bucket of backups.
//!
//! The recording may be in use, and may belong to a cluster. In a sharded cluster each replica
//! *group* holds a share of the data, and one backup covers all groups. The helpers for printing a
//! backup also serve `tidewire restore`.

use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::Context;
use serde_json::{Value, json};
use tidewire_backup::{Backup, BackupReport, Repository};
use tidewire_cluster::environment::{SECRET_ENV, secret};
use tidewire_cluster::{BackupClient, ShardClient};
use tidewire_edge::base::output::bytes;
use tidewire_edge::base::{AlreadyReported, Progress, output, time};
use tidewire_store::backup_times::BackupTimes;
use tidewire_store::replication::shards::Share;
use tidewire_store::volumes::RemoteVolumes;

use crate::recording::companions;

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

/// A callback that shows how many bytes have been copied.
pub(super) fn show_bytes(progress: &mut Progress) -> impl FnMut(tidewire_backup::Progress) {
    |copied| progress.show(|| format!("{} of {}", bytes(copied.done), bytes(copied.total)))
}

pub(super) fn backup_json(backup: &Backup) -> Value {
    let mut object = json!({
        "id": backup.id,
        "source": backup.source,
        "owner": backup.owner(),
        "recording": backup.recording_id(),
        "bytes": backup.bytes(),
        "damage": backup.damage,
    });
    if backup.groups().next().is_some() {
        object["groups"] = backup.groups().collect();
    }
    object
}

/// The end of a sentence on a backup of a sharded cluster: `, in groups a, b`. Others get none.
pub(super) fn in_groups(backup: &Backup) -> String {
    let names = backup.groups().collect::<Vec<_>>().join(", ");
    if names.is_empty() { names } else { format!(", in groups {names}") }
}

pub fn run(args: &BackupArgs, json: bool) -> anyhow::Result<()> {
    if let Some(place) = &args.old_repository {
        warn_if_time(place);
    }
    let place = args.repository.as_deref().or(args.old_repository.as_deref()).unwrap_or_default();
    let repository = Repository::open(place)?.with_companions(companions());
    let mut progress = Progress::new(json);

    // There is a client only if the recording belongs to a cluster.
    let dir = &args.dir;
    let secret = secret().unwrap_or_default();
    let client = BackupClient::of(dir, &secret)?;
    let lag_warning = match &client {
        Some(client) => catch_up(client, dir)?,
        None => None,
    };

    let is_sharded =
        !args.own_group && Share::read(dir)?.is_some_and(|share| share.map.groups.len() > 1);
    let shards = ShardClient::of(dir, &secret)?;
    let outcome = if let Some(shards) = shards
        && is_sharded
    {
        repository.back_up_groups(dir, &shards, MOVE_TIMEOUT, &mut show_bytes(&mut progress))
    } else {
        let remote = client.as_ref().map(|client| client as &dyn RemoteVolumes);
        repository.back_up(dir, remote, &mut show_bytes(&mut progress))
    };
    progress.clear();
    let mut report = outcome.with_context(|| format!("cannot back up {}", dir.display()))?;
    // Only the server's report of the backup's age depends on this, so the folder may be read-only.
    if let Err(error) = BackupTimes::note_now(dir) {
        tracing::info!(%error, "the time of this backup is not noted in the recording");
    }

    // With several groups, any recorder may have sent the files, so the lag of this one says
    // nothing.
    if !is_sharded && let Some(warning) = lag_warning {
        report.warnings.insert(0, warning);
    }
    print_report(&report, &repository, json)?;
    if report.backup.damage.is_empty() { Ok(()) } else { Err(AlreadyReported.into()) }
}

/// In other commands `--to` ends a time range, so a user may mean that here too.
fn warn_if_time(name: &str) {
    if time::instant(name).is_ok() && !Path::new(name).exists() {
        output::note(&format!(
            "warning: --to is the older spelling of --repository here, so this backs up \
             everything into a new folder `{name}`; for a time range use `tidewire export`"
        ));
    }
}

fn print_report(report: &BackupReport, repository: &Repository, json: bool) -> anyhow::Result<()> {
    let backup = &report.backup;
    let warning = if report.warnings.is_empty() { None } else { Some(report.warnings.join("; ")) };
    if json {
        let mut object = backup_json(backup);
        object["new_bytes"] = report.new_bytes.into();
        object["warning"] = json!(warning);
        return output::json(&object);
    }

    let total = bytes(backup.bytes());
    let new = bytes(report.new_bytes);
    output::say(&format!(
        "backup {} is in {}: {total}{}, of which {new} are new",
        backup.id,
        repository.address(),
        in_groups(backup)
    ));
    if let Some(warning) = warning {
        output::note(&format!("warning: {warning}"));
    }
    for damage in &backup.damage {
        output::note(&format!("damaged, and backed up as it is: {damage}"));
    }
    Ok(())
}

/// Has the recorder apply all that its cluster has committed. Returns a warning if it cannot.
fn catch_up(client: &BackupClient, dir: &Path) -> anyhow::Result<Option<String>> {
    let reason = match client.flush() {
        Ok(()) => return Ok(None),
        Err(error) if is_unknown_request(&error) => {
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
    Ok(Some(format!("the backup may lack the newest rows of the cluster: {reason}")))
}

/// An earlier release cannot parse a newer request, and all that it sends back is serde's message.
fn is_unknown_request(error: &std::io::Error) -> bool {
    error.to_string().contains("unknown variant")
}
