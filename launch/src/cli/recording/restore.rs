//! `tidewire restore`: restores a backup into a new folder, checks it, or lists the backups.
//!
//! A *repository* is a folder or bucket of backups. The backup of a sharded cluster has a part for
//! each replica *group*. Restoring into a running server is in [`restore_into_server`].

use std::path::{Path, PathBuf};

use anyhow::Context;
use serde_json::json;
use tidewire_backup::{Backup, Repository};
use tidewire_edge::base::output::bytes;
use tidewire_edge::base::{AlreadyReported, Progress, output};
use tidewire_edge::cli::recording::verify::problem_json;
use tidewire_store::Problem;
use tidewire_store::replication::shards::Share;

use super::backup::{backup_json, in_groups, show_bytes};
use super::restore_into_server::{self, ServerArgs};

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
    /// Which backup [default: the latest of the server's recording, or of the only one]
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

pub fn run(args: &RestoreArgs, json: bool) -> anyhow::Result<()> {
    let repository = Repository::open(&args.repository)?;
    let mut progress = Progress::new(json);
    if args.list {
        return list(&repository, json);
    }

    let whole = choose_backup(&repository, args, json)?;
    let failed = || format!("cannot restore backup {}", whole.id);
    let backup = match &args.group {
        Some(name) => whole.group(name).with_context(failed)?,
        None => &whole,
    };
    if let Some(server) = args.into.server() {
        return restore_into_server::run(&repository, backup, &server, &args.into, json)
            .with_context(failed);
    }

    let dir = if args.dry_run { None } else { args.dir.as_deref() };
    let outcome = match dir {
        Some(dir) => repository.restore(backup, dir, &mut show_bytes(&mut progress)),
        None => repository.check(backup, &mut show_bytes(&mut progress)).map(|()| Vec::new()),
    };
    progress.clear();
    let problems = outcome.with_context(failed)?;

    if json {
        let mut report = backup_json(backup);
        report["dir"] = json!(dir);
        report["problems"] = problems.iter().map(problem_json).collect();
        output::json(&report)?;
    } else {
        print_result(backup, dir, &problems);
    }
    if problems.is_empty() && backup.damage.is_empty() {
        Ok(())
    } else {
        Err(AlreadyReported.into())
    }
}

/// Finds the backup that the arguments mean, and says whose it is.
fn choose_backup(
    repository: &Repository,
    args: &RestoreArgs,
    json: bool,
) -> anyhow::Result<Backup> {
    let target = args.into.recording()?;
    // A dry run harms nothing, so it takes the latest backup of any recording.
    let backup = if args.id.is_some() || args.dry_run {
        repository.find(args.id.as_deref())?
    } else {
        repository.find_latest(target.as_ref())?
    };

    let whose = format!("backup {} is of {}", backup.id, backup.owner());
    let whose = output::plain(&whose);
    if target.is_some_and(|target| !backup.is_of(&target)) {
        output::note(&format!("{whose}, which is another recording than the server's"));
    } else if !json {
        output::note(&whose);
    }
    Ok(backup)
}

/// `dir` is `None` after a dry run.
fn print_result(backup: &Backup, dir: Option<&Path>, problems: &[Problem]) {
    let state = match dir {
        Some(dir) => format!("restored in {}", dir.display()),
        None => "intact".to_owned(),
    };
    output::say(&format!(
        "backup {} is {state}: {}{}",
        backup.id,
        bytes(backup.bytes()),
        in_groups(backup)
    ));
    if let Some(missing_shares) = dir.and_then(Share::lacks) {
        output::note(&missing_shares);
    }
    for problem in problems {
        output::note(&problem.to_string());
    }
    if problems.is_empty() {
        for damage in &backup.damage {
            output::note(&format!("damaged before the backup: {damage}"));
        }
    }
}

fn list(repository: &Repository, json: bool) -> anyhow::Result<()> {
    let mut objects = Vec::new();
    let mut rows = Vec::new();
    let mut are_all_readable = true;
    for id in repository.ids()? {
        match repository.read(&id) {
            Ok(backup) => {
                objects.push(backup_json(&backup));
                let owner = output::plain(&backup.owner()).into_owned();
                let recording =
                    output::plain(backup.recording_id().unwrap_or_default()).into_owned();
                let damaged = backup.damage.len().to_string();
                rows.push(vec![id, bytes(backup.bytes()), damaged, owner, recording]);
            }
            Err(error) => {
                are_all_readable = false;
                output::note(&error.to_string());
            }
        }
    }

    if json {
        output::json(&json!({ "backups": objects }))?;
    } else if rows.is_empty() {
        output::say(&format!("{} has no backup", repository.address()));
    } else {
        output::print(&output::table(
            &["ID", "SIZE", "DAMAGED FILES", "RECORDING", "ITS ID"],
            rows,
        ));
    }
    if are_all_readable { Ok(()) } else { Err(AlreadyReported.into()) }
}
