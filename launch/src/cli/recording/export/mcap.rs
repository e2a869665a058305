//! Exports the topics of a recording as an MCAP file, or as a ROS 2 bag around one.
//!
//! Each sample becomes a *message*. Tables have no place in the format, and are left out.

use std::collections::BTreeSet;

use anyhow::Context;
use serde_json::json;
use tidewire_bus::origin::is_at;
use tidewire_edge::base::output::count;
use tidewire_edge::base::{Progress, output};
use tidewire_files::Export;
use tidewire_qos::names::ROS_GRAPH;
use tidewire_store::{StoreReader, TopicSummary};

use super::args::Args;
use super::patterns;
use crate::cli::recording::import_report::{left_out_json, print_left_out};

pub fn export(args: &Args, json: bool) -> anyhow::Result<()> {
    let dir = &args.dir;
    let file = &args.output;
    let (start, end) = args.period.range.times()?;
    let reader = args.open_recording()?;
    let recorded = reader.topics();
    let names: Vec<&str> = recorded.iter().map(|topic| &*topic.meta.name).collect();
    let mut topics = patterns::expand(&args.topic, &names)?;
    let points = args.robot.as_deref().map(|robot| points_of(robot, &recorded)).transpose()?;
    if let Some(points) = points.as_ref().filter(|_| topics.is_empty()) {
        // The file gets no channels for the topics of other robots.
        let own =
            recorded.iter().filter(|topic| topic.points.iter().any(|point| points.contains(point)));
        topics =
            own.map(|topic| topic.meta.name.clone()).filter(|name| name != ROS_GRAPH).collect();
    }
    let selection = Export { topics, start, end };

    let export =
        if args.bag { tidewire_files::export_bag_of_points } else { tidewire_files::export_points };
    let mut progress = Progress::new(json);
    let written = export(&reader, file, &selection, points.as_deref(), &mut |written| {
        progress.show(|| format!("{} messages", count(written)));
    });
    progress.clear();
    let written = written.with_context(|| format!("cannot export {}", dir.display()))?;

    warn_of_missing_schemas(args, &reader);
    let omitted_tables =
        if args.topic.is_empty() { reader.tables().catalog().tables.len() as u64 } else { 0 };
    if json {
        return output::json(&json!({
            "file": file,
            "messages": written.messages,
            "left_out": left_out_json(&written.left_out),
        }));
    }
    output::say(&format!("{}: {}", file.display(), output::number(written.messages, "message")));
    print_left_out(&written.left_out);
    if written.messages == 0 && (start.is_some() || end.is_some()) {
        output::note(
            "nothing was recorded then; topics of ROS 2 go by their time of reception, unless \
             --order says otherwise",
        );
    }
    if omitted_tables > 0 {
        output::note(&format!(
            "{} left out: an MCAP file has topics only; `--format parquet -o DIR` writes tables, \
             too",
            output::number(omitted_tables, "table")
        ));
    }
    Ok(())
}

fn points_of(robot: &str, recorded: &[TopicSummary]) -> anyhow::Result<Vec<String>> {
    let all = recorded.iter().flat_map(|topic| &topic.points);
    let points: BTreeSet<String> = all.filter(|point| is_at(robot, point)).cloned().collect();
    if points.is_empty() {
        anyhow::bail!(
            "the recording has nothing of a robot {robot:?}: `tidewire info` lists its collection points"
        );
    }
    Ok(points.into_iter().collect())
}

fn warn_of_missing_schemas(args: &Args, reader: &StoreReader) {
    for topic in
        reader.topics().iter().filter(|summary| summary.alive > 0).map(|summary| &summary.meta)
    {
        // A bag takes only the topics of ROS 2.
        let is_written = args.selects(&topic.name) && (topic.is_ros() || !args.bag);
        if is_written && topic.descriptor.is_none() {
            tracing::warn!(
                "topic \"{}\" has no schema, since its type {} was unknown when it was recorded: \
                 readers need their own definition of it, or choose the other topics with \
                 --topic",
                topic.name,
                topic.type_name
            );
        }
    }
}
