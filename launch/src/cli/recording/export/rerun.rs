//! Exports a recording as a file for the viewer Rerun (`.rrd`): numbers as curves, and ROS 2
//! messages as images and shapes.

use anyhow::Context;
use parking_lot::Mutex;
use serde_json::json;
use tidewire_edge::base::output::count;
use tidewire_edge::base::{Progress, output};
use tidewire_viewer::Recorded;

use super::args::Args;
use super::rows;
use crate::recording::WHOLE_RECORDING;

/// Writes the file, and says what it holds and lacks.
pub fn export(args: &Args, json: bool) -> anyhow::Result<()> {
    if args.robot.is_some() {
        anyhow::bail!(
            "an .rrd file has all robots: export one to an .mcap file, which Rerun opens too"
        );
    }
    let reader = args.open_recording()?;
    let file = &args.output;
    let (from, to) = args.period.range.times()?;
    let tables = rows::select_tables(
        &tidewire_query::Engine::open_with(&args.dir, WHOLE_RECORDING)?,
        &args.topic,
    )?;
    let name = crate::kinds::shared::rerun::name(&args.dir);

    // The progress callback has to be `Sync`.
    let progress = Mutex::new(Progress::new(json));
    let selection = Recorded {
        sees: &|title| tables.iter().any(|table| table.name() == title),
        times: from.unwrap_or(i64::MIN)..=to.map_or(i64::MAX, |to| to - 1),
        max_hz: 0.0,
        goes_on: &|points| {
            progress.lock().show(|| format!("{} points", count(points as u64)));
            true
        },
        ..Recorded::all(&name)
    };
    let undecoded = selection.save(&reader, file);
    progress.lock().clear();
    let undecoded = undecoded.with_context(|| format!("cannot export {}", args.dir.display()))?;

    if json {
        return output::json(&json!({"file": file, "left_out": undecoded}));
    }
    let names = tables.iter().map(|table| table.name()).collect::<Vec<_>>().join(", ");
    let ros_note = if reader.topics().iter().any(|topic| topic.meta.is_ros()) {
        ", or as images and shapes"
    } else {
        ""
    };
    output::say(&format!(
        "{}: the numbers of {}, as curves{ros_note}",
        file.display(),
        output::plain(&names)
    ));
    output::note(
        "numbers are rounded to doubles, and strings and long sequences that Rerun cannot show \
         are left out: MCAP and Parquet files have all",
    );
    if undecoded > 0 {
        output::note(&format!(
            "{} of unknown type or encoding left out",
            output::number(undecoded, "sample")
        ));
    }
    Ok(())
}
