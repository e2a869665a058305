//! `tidewire tier`: moves old data of a recording to a *tier*, a folder or object store, and back.
//!
//! Data moves in *volumes*, each of which covers a range of time, and becomes Parquet *objects* at
//! the tier's address, its *place*. The recording keeps manifests of them, so queries still work.

use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::Context;
use serde_json::json;
use tidewire_cluster::Cluster;
use tidewire_edge::base::edition::TierUsage;
use tidewire_edge::base::output::{bytes, number};
use tidewire_edge::base::shards::ensure_standalone;
use tidewire_edge::base::{Progress, Usage, output};
use tidewire_edge::cli::recording::info::render_tiers;
use tidewire_edge::kinds::shared::retention;
use tidewire_store::volumes::VolumeState;
use tidewire_store::{Store, StoreOptions};
use tidewire_text::duration::{saturating_nanos, system_time_ns};
use tidewire_tiers::{Manifest, Moved, ObjectStorage, TIERS, offload, recall};

#[derive(Debug, clap::Args)]
#[command(
    after_help = "Examples:\n  tidewire tier -d run1 --place s3://plant/line1 --older 30d\n  tidewire tier -d run1                 # what is where\n  \
                  tidewire tier -d run1 --back\n\n\
                  Queries, exports and replays read moved data as before. A recorder with --tier moves data in the\n\
                  background. Credentials and endpoint of a bucket come from AWS_ACCESS_KEY_ID, AWS_SECRET_ACCESS_KEY,\n\
                  AWS_REGION and AWS_ENDPOINT_URL. An interrupted command resumes when it is started again."
)]
pub struct Args {
    /// Folder of the recording
    #[arg(short, long, value_name = "DIR")]
    pub dir: PathBuf,
    /// Move old rows and samples there: a folder, or s3://bucket/prefix
    #[arg(long, alias = "to", value_name = "PLACE", requires = "older")]
    pub place: Option<String>,
    /// Move data older than this, such as 30d
    #[arg(long, value_name = "AGE", requires = "place")]
    pub older: Option<String>,
    /// Bring everything back, and remove it there
    #[arg(long, conflicts_with = "place")]
    pub back: bool,
    /// Abandon the objects that are missing or damaged there
    #[arg(long, conflicts_with_all = ["place", "back"])]
    pub give_up: bool,
    /// Own the objects again after the recording was moved to another disk; a copy deletes none
    #[arg(long, conflicts_with_all = ["place", "back", "give_up"])]
    pub adopt: bool,
}

/// Moves data, brings it back, or lists the tiers.
pub fn run(args: &Args, json: bool) -> anyhow::Result<()> {
    let Args { dir, place, older, back, give_up, adopt } = args;
    if *adopt {
        tidewire_tiers::adopt(dir)?;
        output::note(&format!(
            "{} owns its objects: no other copy of it may be used any more",
            dir.display()
        ));
    }
    if *give_up {
        return abandon_lost(dir, json);
    }
    let older = older
        .as_deref()
        .map(retention::age)
        .transpose()
        .map_err(|error| Usage(format!("--older: {error}")))?;

    let mut progress = Progress::new(json);
    if let (Some(place), Some(older)) = (place, older) {
        let storage = ObjectStorage::open(place)?;
        let moved = move_out(dir, &storage, older, &mut progress)?;
        progress.clear();
        print_moved(dir, Some(storage.address()), &moved, json)
    } else if *back {
        let moved = bring_back(dir, &mut progress)?;
        progress.clear();
        print_moved(dir, None, &moved, json)
    } else {
        list(dir, json)
    }
}

fn move_out(
    dir: &Path,
    storage: &ObjectStorage,
    min_age: Duration,
    progress: &mut Progress,
) -> anyhow::Result<Moved> {
    ensure_standalone(dir, "start its recorders with --tier to move old data")?;
    let until = (system_time_ns() - saturating_nanos(min_age)).max(0);
    let failed = || format!("cannot move all old data from {}", dir.display());

    let store = open(dir).with_context(failed)?;
    let is_cancelled = &|| false;
    let flushed = store.seal().and_then(|()| store.flush()).map_err(Into::into);
    let moved = flushed
        .and_then(|()| offload(&store, storage, until, is_cancelled, &mut show_moved(progress)))
        .with_context(failed)?;

    // A local volume that reaches past `until` holds its older data back.
    let is_stuck = |state: &VolumeState| state.volume.away.is_none() && state.volume.until > until;
    let stuck = store.volumes().into_iter().find(is_stuck);
    store.close().with_context(failed)?;
    if let Some(state) = stuck {
        output::note(&format!(
            "the local data before {} was grouped into one volume by an earlier move, and can \
             only move as a whole: use a shorter --older",
            output::time(state.volume.until)
        ));
    }
    Ok(moved)
}

fn bring_back(dir: &Path, progress: &mut Progress) -> anyhow::Result<Moved> {
    let failed = || format!("cannot restore all data to {}", dir.display());
    let store = open(dir).with_context(failed)?;
    let moved = recall(&store, &mut show_moved(progress)).with_context(failed)?;
    store.close().with_context(failed)?;
    Ok(moved)
}

fn show_moved(progress: &mut Progress) -> impl FnMut(&Moved) {
    |moved| {
        progress
            .show(|| format!("{}: {}, {}", moved.day, rows_and_samples(moved), bytes(moved.bytes)))
    }
}

/// `place` is `None` for data that was brought back.
fn print_moved(dir: &Path, place: Option<&str>, moved: &Moved, json: bool) -> anyhow::Result<()> {
    if json {
        let Moved { rows, samples, objects, bytes, .. } = moved;
        return output::json(&json!({
            "dir": dir,
            "to": place,
            "rows": rows,
            "samples": samples,
            "objects": objects,
            "bytes": bytes,
        }));
    }
    let amount = rows_and_samples(moved);
    let size = bytes(moved.bytes);
    let objects = number(moved.objects, "object");
    output::say(&match (place, moved.objects) {
        (Some(place), 0) => format!("nothing was left to move to {place}"),
        (None, 0) => format!("{} already holds all its data locally", dir.display()),
        (Some(place), _) => format!("{amount} moved to {place}: {objects}, {size}"),
        (None, _) => format!("{amount} restored to {}", dir.display()),
    });
    Ok(())
}

/// Reads all objects, and makes the recording forget those that are missing or damaged.
fn abandon_lost(dir: &Path, json: bool) -> anyhow::Result<()> {
    let store = open(dir)?;
    let mut progress = Progress::new(json);
    let lost = tidewire_tiers::abandon_lost(&store, &mut |read| {
        progress.show(|| format!("{} read", number(read, "object")))
    });
    progress.clear();
    let lost = lost.context("nothing is abandoned while the object store is unreachable")?;
    store.close()?;

    if json {
        let objects = lost.iter().map(|object| {
            json!({
                "object": object.name,
                "table": object.title(),
                "rows": object.item.rows,
            })
        });
        return output::json(&json!({"dir": dir, "given_up": objects.collect::<Vec<_>>()}));
    }
    for object in &lost {
        let amount = number(object.item.rows, if object.item.samples { "sample" } else { "row" });
        output::say(&format!("abandoned: {amount} in {}", output::plain(&object.name)));
    }
    if lost.is_empty() {
        output::say("all objects are intact");
    } else if Cluster::is_member(dir) {
        output::note("start the recorder: it fetches these rows again if another replica has them");
    }
    Ok(())
}

fn open(dir: &Path) -> anyhow::Result<Store> {
    // Do not create a recording in a folder that has none.
    tidewire_store::Manifest::read(dir)?;
    Ok(Store::open_tiered(dir, StoreOptions::default(), TIERS)?)
}

fn rows_and_samples(moved: &Moved) -> String {
    let rows = number(moved.rows, "row");
    let samples = number(moved.samples, "sample");
    match (moved.rows, moved.samples) {
        (_, 0) => rows,
        (0, _) => samples,
        _ => format!("{rows} and {samples}"),
    }
}

/// What a recording has in each tier.
pub fn usage(dir: &Path) -> anyhow::Result<Vec<TierUsage>> {
    let mut tiers: Vec<TierUsage> = Vec::new();
    for manifest in Manifest::all(dir)? {
        let content = manifest.content();
        let objects = manifest.objects.len() as u64;
        if objects == 0 {
            continue;
        }
        match tiers.iter_mut().find(|tier| tier.place == manifest.place) {
            Some(tier) => {
                tier.rows += content.rows;
                tier.samples += content.samples;
                tier.objects += objects;
                tier.bytes += content.bytes;
                tier.first = tier.first.min(content.first);
                tier.last = tier.last.max(content.last);
            }
            None => tiers.push(TierUsage {
                place: manifest.place,
                rows: content.rows,
                samples: content.samples,
                objects,
                bytes: content.bytes,
                first: content.first,
                last: content.last,
            }),
        }
    }
    Ok(tiers)
}

fn list(dir: &Path, json: bool) -> anyhow::Result<()> {
    // This fails for a folder that is no recording.
    tidewire_store::Manifest::read(dir)?;
    let tiers = usage(dir)?;
    if json {
        return output::json(&json!({ "dir": dir, "places": tiers }));
    }
    if tiers.is_empty() {
        output::say(&format!("{} holds all its data locally", dir.display()));
        return Ok(());
    }
    output::print(&render_tiers(&tiers));
    Ok(())
}
