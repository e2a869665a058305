//! `tidewire incident show`: one incident, with the snapshots that a recording has of it.

use std::path::{Path, PathBuf};

use anyhow::Context;
use tidewire_capture::snapshots::Snapshot;
use tidewire_detect::StateDir;
use tidewire_idl::{InstanceState, TypeSupport};
use tidewire_store::StoreReader;
use tidewire_types::event::Incident;

use super::{Connection, Detector, show, unknown};
use crate::base::output;
use crate::cli::recording::snapshot;
use crate::kinds::shared::snapshots;

#[derive(Debug, clap::Args)]
pub struct ShowArgs {
    /// The incident's id
    id: String,
    /// The recording with the snapshots; if it has the incident, no detector is needed
    #[arg(short, long, value_name = "DIR")]
    dir: Option<PathBuf>,
    #[command(flatten)]
    detector: Detector,
}

pub fn run(args: &ShowArgs, json: bool) -> anyhow::Result<()> {
    let incident = find(args)?;
    let Some(dir) = &args.dir else {
        if json {
            return output::json(&show::object(&incident));
        }
        output::print(&show::table(&[incident]));
        output::note("note: to see its snapshots, name the recording with -d");
        return Ok(());
    };
    let end_ns = if incident.ongoing { i64::MAX } else { incident.end_ns };
    let found = snapshots::of_incident(dir, &incident.point, &(incident.start_ns..=end_ns))?;
    if json {
        let mut object = show::object(&incident);
        object["snapshots"] = found.iter().map(|it| snapshots::object(it, dir)).collect();
        return output::json(&object);
    }
    output::print(&show::table(&[incident]));
    print_snapshots(&found, dir);
    Ok(())
}

fn print_snapshots(found: &[Snapshot], dir: &Path) {
    if found.is_empty() {
        output::print(&format!("\n{} has no snapshot of this incident\n", dir.display()));
        return;
    }
    output::print(&format!("\n{}", snapshot::table(found)));
    for snapshot in found {
        let rows = snapshot.topics.iter().map(|(topic, extent)| {
            vec![topic.clone(), output::count(extent.samples), output::bytes(extent.bytes)]
        });
        let topics = output::table(&["TOPIC", ">SAMPLES", ">PAYLOAD"], rows);
        let command = snapshots::view_command(snapshot, dir);
        output::print(&format!("\nsnapshot {}: {command}\n{topics}", output::plain(&snapshot.id)));
    }
}

/// Looks in the state folder if one is named. Otherwise it looks in the recording, and then asks the detectors on the bus.
fn find(ShowArgs { id, dir, detector }: &ShowArgs) -> anyhow::Result<Incident> {
    let recording = dir.as_ref().map(|dir| {
        StoreReader::open(dir).with_context(|| format!("cannot read {}", dir.display()))
    });
    let recording = recording.transpose()?;
    if let Some(state) = &detector.state {
        let all = StateDir::open(state)?.incidents()?;
        let known = all.find(id).ok_or_else(|| unknown(id, all.all().map(|it| &*it.id)))?;
        return Ok(known.to_sample());
    }
    if let Some(recording) = &recording
        && let Some(recorded) = last_recorded(recording, &detector.topic, id)?
    {
        return Ok(recorded);
    }
    let mut connection = Connection::open(detector);
    if let Some(dir) = dir {
        connection = connection.with_context(|| format!("{} has no incident {id}", dir.display()));
    }
    let all = connection?.incidents(Some(id))?;
    all.get(id).cloned().ok_or_else(|| unknown(id, all.keys().map(String::as_str)))
}

/// The last sample of an incident in a recording.
fn last_recorded(reader: &StoreReader, topic: &str, id: &str) -> anyhow::Result<Option<Incident>> {
    if !reader.types(topic).iter().any(|meta| meta.type_name == Incident::TYPE_NAME) {
        return Ok(None);
    }
    let mut last = None;
    for read in reader.merged(&[topic], None, None)? {
        let (_, sample) = read?;
        if sample.info.state == InstanceState::Alive
            && let Ok(incident) = Incident::decode(&sample.payload)
            && incident.id == id
        {
            last = Some(incident);
        }
    }
    Ok(last)
}
