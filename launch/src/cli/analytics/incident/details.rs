//! `tidewire incident show`: one incident, with the snapshots that a recording has of it.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use anyhow::Context;
use tidewire_capture::snapshots::Snapshot;
use tidewire_detect::StateDir;
use tidewire_idl::{InstanceState, TypeSupport};
use tidewire_store::StoreReader;
use tidewire_types::event::{Incident, IncidentExplanation};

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
    let (incident, explanations) = find(args)?;
    let Some(dir) = &args.dir else {
        if json {
            return output::json(&show::explained_object(&incident, &explanations));
        }
        print_incident(incident, &explanations);
        output::note("note: to see its snapshots, name the recording with -d");
        return Ok(());
    };
    let end_ns = if incident.ongoing { i64::MAX } else { incident.end_ns };
    let found = snapshots::of_incident(dir, &incident.point, &(incident.start_ns..=end_ns))?;
    if json {
        let mut object = show::explained_object(&incident, &explanations);
        object["snapshots"] = found.iter().map(|it| snapshots::object(it, dir)).collect();
        return output::json(&object);
    }
    print_incident(incident, &explanations);
    print_snapshots(&found, dir);
    Ok(())
}

fn print_incident(incident: Incident, explanations: &[IncidentExplanation]) {
    output::print(&show::table(&[incident]));
    for explanation in explanations {
        output::say(&output::plain(&explanation.text));
    }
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
fn find(
    ShowArgs { id, dir, detector }: &ShowArgs,
) -> anyhow::Result<(Incident, Vec<IncidentExplanation>)> {
    let recording = dir.as_ref().map(|dir| {
        StoreReader::open(dir).with_context(|| format!("cannot read {}", dir.display()))
    });
    let recording = recording.transpose()?;
    if let Some(state) = &detector.state {
        let all = StateDir::open(state)?.incidents()?;
        let known = all.find(id).ok_or_else(|| unknown(id, all.all().map(|it| &*it.id)))?;
        return Ok((known.to_sample(), known.explanations()));
    }
    if let Some(recording) = &recording
        && let Some(last) =
            recorded(recording, &detector.topic, |it: &Incident| it.id == *id)?.pop()
    {
        let topic = tidewire_detect::incident::explanation_topic(&detector.topic);
        let all = recorded(recording, &topic, |it: &IncidentExplanation| it.id == *id)?;
        let by_rank: BTreeMap<_, _> = all.into_iter().map(|it| (it.rank, it)).collect();
        return Ok((last, by_rank.into_values().collect()));
    }
    let mut connection = Connection::open(detector);
    if let Some(dir) = dir {
        connection = connection.with_context(|| format!("{} has no incident {id}", dir.display()));
    }
    let all = connection?.incidents(Some(id))?;
    let incident = all.get(id).ok_or_else(|| unknown(id, all.keys().map(String::as_str)))?;
    Ok((incident.clone(), Vec::new()))
}

/// Some samples of a topic in a recording, the oldest first.
fn recorded<T: TypeSupport>(
    reader: &StoreReader,
    topic: &str,
    is_wanted: impl Fn(&T) -> bool,
) -> anyhow::Result<Vec<T>> {
    let mut all = Vec::new();
    if !reader.types(topic).iter().any(|meta| meta.type_name == T::TYPE_NAME) {
        return Ok(all);
    }
    for read in reader.merged(&[topic], None, None)? {
        let (_, sample) = read?;
        if sample.info.state == InstanceState::Alive {
            all.extend(T::decode(&sample.payload).ok().filter(&is_wanted));
        }
    }
    Ok(all)
}
