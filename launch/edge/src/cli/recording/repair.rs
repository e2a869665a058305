//! `tidewire repair`: repairs a damaged recording, keeping all that can be read.
//!
//! The store does the repair, and moves the damaged files aside. A damage is *mended* if no data is
//! lost by it. Objects in tiers are only verified.

use std::path::{Path, PathBuf};

use anyhow::Context;
use serde_json::json;
use tidewire_idl::TypeDescriptor;
use tidewire_store::repair::{Damage, RepairOptions, Repaired, repair_tiered};

use super::verify::{problem_json, tier_problems};
use crate::base::bus::registry;
use crate::base::output::{self, GREEN, RED, YELLOW, number, paint, time};
use crate::base::shards::ensure_standalone;
use crate::base::{AlreadyReported, Progress, edition};
use crate::cli::folder::Folder;

#[derive(Debug, clap::Args)]
#[command(
    after_help = "Examples:\n  tidewire repair -d run1 --dry-run\n  tidewire repair -d run1\n\n\
                  What can be read stays. Damaged files are kept as they were, in the folder `damaged` of the recording.\n\
                  Exit code 1 if something is lost; 0 if nothing is, or nothing was damaged."
)]
pub struct Args {
    #[command(flatten)]
    pub folder: Folder,
    /// Only report what is damaged and what would be lost
    #[arg(long)]
    pub dry_run: bool,
    /// Folder with IDL or ROS 2 types, for topics whose types are lost (repeatable)
    #[arg(long, value_name = "DIR")]
    pub types: Vec<PathBuf>,
}

pub fn run(args: &Args, json: bool) -> anyhow::Result<()> {
    let dir = args.folder.path();
    if !args.dry_run {
        ensure_standalone(
            dir,
            "start this recorder with an empty folder: the other replicas hold all its data",
        )?;
    }
    let registry = registry(&args.types)?;
    let types = registry.names().into_iter().filter_map(|name| registry.get(&name));
    let options = RepairOptions {
        dry_run: args.dry_run,
        types: types.map(|ty| TypeDescriptor::clone(&ty)).collect(),
    };

    let tier = edition::current().tier_access(dir)?;
    let mut progress = Progress::new(json);
    let repaired = repair_tiered(dir, tier, &options, |read| {
        progress
            .show(|| format!("{} of {} read", output::bytes(read.done), output::bytes(read.total)));
    });
    progress.clear();
    let mut repaired = repaired.with_context(|| format!("cannot repair {}", dir.display()))?;
    repaired.left.extend(tier_problems(dir, &mut progress)?);

    let is_whole = repaired.damage.iter().all(Damage::is_lossless) && repaired.left.is_empty();
    if json {
        output::json(&json!({
            "dir": dir,
            "ok": is_whole,
            "dry_run": args.dry_run,
            "damage": repaired.damage,
            "aside": repaired.aside,
            "left": repaired.left.iter().map(problem_json).collect::<Vec<_>>(),
        }))?;
    } else {
        print_report(&repaired, dir);
    }
    if is_whole { Ok(()) } else { Err(AlreadyReported.into()) }
}

fn print_report(repaired: &Repaired, dir: &Path) {
    for damage in &repaired.damage {
        let style = if damage.is_lossless() { YELLOW } else { RED };
        output::say(&paint(style, &output::plain(&describe(damage))));
    }
    for problem in &repaired.left {
        output::say(&paint(RED, &output::plain(&format!("not repaired: {problem}"))));
    }

    let conclusion = if repaired.damage.is_empty() && repaired.left.is_empty() {
        paint(GREEN, "no damage")
    } else if repaired.damage.is_empty() {
        "nothing else is damaged".to_owned()
    } else if let Some(aside) = &repaired.aside {
        format!("the damaged files are preserved in {}", aside.display())
    } else {
        format!("nothing was written: `tidewire repair -d {}` repairs it", dir.display())
    };
    output::say(&conclusion);
}

/// A damaged place, and what is lost there.
fn describe(damage: &Damage) -> String {
    let Damage { file, offset, what, names, samples, rows, values, uncounted, first, last } =
        damage;
    let lost = [(*samples, "sample"), (*rows, "row"), (*values, "value")];
    let lost = lost.into_iter().filter(|(count, _)| *count > 0);
    let mut lost: Vec<String> = lost.map(|(count, noun)| number(count, noun)).collect();
    if *uncounted {
        lost.push("an unknown amount".to_owned());
    }

    let mut text = format!("{}, offset {offset}: {what}", file.display());
    if !lost.is_empty() {
        text += &format!("; lost: {}", lost.join(", "));
        if !names.is_empty() {
            text += &format!(" of {}", names.join(", "));
        }
        if let (Some(first), Some(last)) = (first, last) {
            text += &format!(", {} to {}", time(*first), time(*last));
        }
    }
    text
}
