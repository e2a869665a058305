//! `tidewire prune`: removes the backups that no `--keep-…` rule keeps, and frees their space.

use anyhow::Context;
use serde_json::json;
use tidewire_backup::{PrunePolicy, PruneStage, Repository};
use tidewire_edge::base::output::bytes;
use tidewire_edge::base::{Progress, Usage, output};

#[derive(Debug, clap::Args)]
#[command(
    group = clap::ArgGroup::new("policy").required(true).multiple(true),
    override_usage = "tidewire prune [OPTIONS] --repository <PLACE> <--keep-... <N>>",
    after_help = "Examples:\n  tidewire prune --repository /mnt/backups/plant --keep-last 3 --dry-run\n  \
                  tidewire prune --repository s3://backups/plant --keep-daily 7 --keep-monthly 12\n\n\
                  A backup stays if any rule keeps it. The rules apply to the backups of each recording on their own.\n\
                  It waits for a backup that is running."
)]
pub struct Args {
    /// Where the backups are: a folder, or s3://bucket/prefix
    #[arg(long, value_name = "PLACE")]
    repository: String,
    /// Keep the latest N backups
    #[arg(long, value_name = "N", group = "policy", value_parser = parse_count)]
    keep_last: Option<usize>,
    /// Keep the last backup of each of the latest N days that have one
    #[arg(long, value_name = "N", group = "policy", value_parser = parse_count)]
    keep_daily: Option<usize>,
    /// The same for weeks
    #[arg(long, value_name = "N", group = "policy", value_parser = parse_count)]
    keep_weekly: Option<usize>,
    /// The same for months
    #[arg(long, value_name = "N", group = "policy", value_parser = parse_count)]
    keep_monthly: Option<usize>,
    /// Show what would be removed, and remove nothing
    #[arg(long)]
    dry_run: bool,
}

fn parse_count(text: &str) -> Result<usize, Usage> {
    match text.parse() {
        Ok(number) if number > 0 => Ok(number),
        _ => Err(Usage("write an integer of 1 or more, such as 7".to_owned())),
    }
}

impl Args {
    fn policy(&self) -> PrunePolicy {
        let mut policy = PrunePolicy::default();
        policy.last = self.keep_last.unwrap_or(0);
        policy.daily = self.keep_daily.unwrap_or(0);
        policy.weekly = self.keep_weekly.unwrap_or(0);
        policy.monthly = self.keep_monthly.unwrap_or(0);
        policy
    }
}

pub fn run(args: &Args, json: bool) -> anyhow::Result<()> {
    let repository = Repository::open(&args.repository)?;
    let mut progress = Progress::new(json);
    let report = if args.dry_run {
        repository.plan_prune(&args.policy())
    } else {
        repository.prune(&args.policy(), &mut |stage| progress.show(|| describe(stage)))
    };
    progress.clear();
    let report = report.context("cannot prune the backups")?;

    if json {
        return output::json(&json!({
            "kept": report.kept,
            "removed": report.removed,
            "owners": report.owners,
            "freed_bytes": report.freed_bytes,
            "dry_run": args.dry_run,
        }));
    }
    let verb = if args.dry_run { "would remove" } else { "removed" };
    for id in &report.removed {
        let line = format!("{verb} backup {id} of {}", report.owners[id]);
        output::say(&output::plain(&line));
    }
    output::say(&format!(
        "{verb} {} of {}, and {}",
        report.removed.len(),
        output::number((report.removed.len() + report.kept.len()) as u64, "backup"),
        bytes(report.freed_bytes),
    ));
    Ok(())
}

fn describe(stage: PruneStage) -> String {
    match stage {
        PruneStage::AwaitingBackup => {
            "waiting for a backup to end, or for a minute if it was killed".to_owned()
        }
        PruneStage::Removing(removal) => {
            format!("removed {} of {}", bytes(removal.done), bytes(removal.total))
        }
    }
}
