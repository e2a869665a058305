//! `tidewire tier`: moves old data to a folder or object store, and back.

use std::path::{Path, PathBuf};

use anyhow::Context;
use serde::Serialize;
use serde_json::json;
use tidewire_cluster::Cluster;
use tidewire_store::volumes::VolumeState;
use tidewire_store::{Store, StoreOptions};
use tidewire_text::duration::{saturating_nanos, system_time_ns};
use tidewire_tiers::{Manifest, Moved, ObjectStorage, offload, recall};

use crate::base::output::{self, bytes, count, number};
use crate::base::{Progress, Usage};
use crate::cli::server::cluster::ensure_standalone;
use crate::kinds::shared::retention;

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

/// What a recording has in one tier.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct TierUsage {
    pub place: String,
    pub rows: u64,
    pub samples: u64,
    pub objects: u64,
    pub bytes: u64,
    /// ns since the Unix epoch.
    pub first: i64,
    pub last: i64,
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
        return without_lost(dir, json);
    }
    let wrong = |what: String| Usage(format!("--older: {what}"));
    let older = older.as_deref().map(retention::age).transpose().map_err(wrong)?;
    let mut line = Progress::new(json);
    let progress = &mut |moved: &Moved| {
        line.show(|| format!("{}: {}, {}", moved.day, what(moved), bytes(moved.bytes)));
    };
    let (moved, place) = match (place, older) {
        (Some(place), Some(older)) => {
            let place = ObjectStorage::open(place)?;
            ensure_standalone(dir, "start its recorders with --tier to move old data")?;
            let until = (system_time_ns() - saturating_nanos(older)).max(0);
            let failed = || format!("cannot move all old data from {}", dir.display());
            let store = open(dir).with_context(failed)?;
            let moved = store.seal().and_then(|()| store.flush()).map_err(Into::into);
            let moved = moved.and_then(|()| offload(&store, &place, until, &|| false, progress));
            let moved = moved.with_context(failed)?;
            let is_stuck =
                |own: &VolumeState| own.volume.away.is_none() && own.volume.until > until;
            let stuck = store.volumes().into_iter().find(is_stuck);
            store.close().with_context(failed)?;
            if let Some(own) = stuck {
                output::note(&format!(
                    "the local data before {} was grouped into one volume by an earlier move, and can only move as a whole: use a shorter --older",
                    output::time(own.volume.until)
                ));
            }
            (moved, Some(place.address().to_owned()))
        }
        _ if *back => {
            let failed = || format!("cannot restore all data to {}", dir.display());
            let store = open(dir).with_context(failed)?;
            let moved = recall(&store, progress).with_context(failed)?;
            store.close().with_context(failed)?;
            (moved, None)
        }
        _ => return list(dir, json),
    };
    line.clear();
    if json {
        let Moved { rows, samples, objects, bytes, .. } = moved;
        return output::json(&json!({
            "dir": dir, "to": place, "rows": rows, "samples": samples, "objects": objects, "bytes": bytes,
        }));
    }
    let (what, size) = (what(&moved), bytes(moved.bytes));
    let objects = number(moved.objects, "object");
    output::say(&match (&place, moved.objects) {
        (Some(place), 0) => format!("nothing was left to move to {place}"),
        (None, 0) => format!("{} already holds all its data locally", dir.display()),
        (Some(place), _) => format!("{what} moved to {place}: {objects}, {size}"),
        (None, _) => format!("{what} restored to {}", dir.display()),
    });
    Ok(())
}

fn without_lost(dir: &Path, json: bool) -> anyhow::Result<()> {
    let (store, mut line) = (open(dir)?, Progress::new(json));
    let lost = tidewire_tiers::abandon_lost(&store, &mut |read| {
        line.show(|| format!("{} read", number(read, "object")))
    });
    line.clear();
    let lost = lost.context("nothing is abandoned while the object store is unreachable")?;
    store.close()?;
    if json {
        let each = lost
            .iter()
            .map(|it| json!({"object": it.name, "table": it.title(), "rows": it.item.rows}));
        return output::json(&json!({"dir": dir, "given_up": each.collect::<Vec<_>>()}));
    }
    for object in &lost {
        let what = number(object.item.rows, if object.item.samples { "sample" } else { "row" });
        output::say(&format!("abandoned: {what} in {}", output::plain(&object.name)));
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
    Ok(Store::open(dir, StoreOptions::default())?)
}

fn what(moved: &Moved) -> String {
    let (rows, samples) = (number(moved.rows, "row"), number(moved.samples, "sample"));
    match (moved.rows, moved.samples) {
        (_, 0) => rows,
        (0, _) => samples,
        _ => format!("{rows} and {samples}"),
    }
}

/// What a recording has in each tier.
pub fn held(dir: &Path) -> anyhow::Result<Vec<TierUsage>> {
    let mut all: Vec<TierUsage> = Vec::new();
    for manifest in Manifest::all(dir)? {
        let (content, objects) = (manifest.content(), manifest.objects.len() as u64);
        if objects == 0 {
            continue;
        }
        match all.iter_mut().find(|held| held.place == manifest.place) {
            Some(held) => {
                held.rows += content.rows;
                held.samples += content.samples;
                held.objects += objects;
                held.bytes += content.bytes;
                held.first = held.first.min(content.first);
                held.last = held.last.max(content.last);
            }
            None => all.push(TierUsage {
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
    Ok(all)
}

fn list(dir: &Path, json: bool) -> anyhow::Result<()> {
    tidewire_store::Manifest::read(dir)?;
    let held = held(dir)?;
    if json {
        return output::json(&json!({ "dir": dir, "places": held }));
    }
    if held.is_empty() {
        output::say(&format!("{} holds all its data locally", dir.display()));
        return Ok(());
    }
    output::print(&of_places(&held));
    Ok(())
}

pub fn of_places(held: &[TierUsage]) -> String {
    let rows = held.iter().map(|held| {
        vec![
            held.place.clone(),
            count(held.rows),
            count(held.samples),
            count(held.objects),
            bytes(held.bytes),
            output::time(held.first),
            output::time(held.last),
        ]
    });
    output::table(&["MOVED TO", ">ROWS", ">SAMPLES", ">OBJECTS", ">SIZE", "FIRST", "LAST"], rows)
}
