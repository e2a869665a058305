//! `tidewire incident show`: prints one incident, a group of anomalies that are close in time.
//!
//! With it come its *explanations*, a sentence for each leading field, and the *snapshots* that a
//! recording has of that time: the samples that a recorder saved around a trigger.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use anyhow::Context;
use tidewire_capture::snapshots::ListedSnapshot;
use tidewire_detect::StateDir;
use tidewire_edge::base::output;
use tidewire_edge::cli::recording::snapshot;
use tidewire_edge::kinds::shared::snapshots;
use tidewire_idl::{InstanceState, TypeSupport};
use tidewire_store::StoreReader;
use tidewire_tiers::TIERS;
use tidewire_types::event::{Incident, IncidentExplanation};

use super::{Detector, DetectorConnection, show, unknown_incident};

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
            return output::json(&show::to_json_explained(&incident, &explanations));
        }
        print_incident(incident, &explanations);
        output::note("note: to see its snapshots, name the recording with -d");
        return Ok(());
    };

    let end_ns = if incident.ongoing { i64::MAX } else { incident.end_ns };
    let found = snapshots::of_incident(dir, &incident.point, &(incident.start_ns..=end_ns))?;
    if json {
        let mut object = show::to_json_explained(&incident, &explanations);
        object["snapshots"] =
            found.iter().map(|snapshot| snapshots::object(snapshot, dir)).collect();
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

fn print_snapshots(found: &[ListedSnapshot], dir: &Path) {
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

/// Looks in the state folder if one is named. Otherwise it looks in the recording, and then asks
/// the detectors on the bus.
fn find(
    ShowArgs { id, dir, detector }: &ShowArgs,
) -> anyhow::Result<(Incident, Vec<IncidentExplanation>)> {
    let recording = match dir {
        Some(dir) => Some(
            StoreReader::open_tiered(dir, TIERS)
                .with_context(|| format!("cannot read {}", dir.display()))?,
        ),
        None => None,
    };
    if let Some(state) = &detector.state {
        let incidents = StateDir::open(state)?.incidents()?;
        let known = incidents
            .find(id)
            .ok_or_else(|| unknown_incident(id, incidents.all().map(|incident| &*incident.id)))?;
        return Ok((known.to_sample(), known.explanations()));
    }
    if let Some(recording) = &recording
        && let Some(found) = find_recorded(recording, &detector.topic, id)?
    {
        return Ok(found);
    }

    let mut connection = DetectorConnection::open(detector);
    if let Some(dir) = dir {
        connection = connection.with_context(|| format!("{} has no incident {id}", dir.display()));
    }
    let incidents = connection?.incidents(Some(id))?;
    let incident = incidents
        .get(id)
        .ok_or_else(|| unknown_incident(id, incidents.keys().map(String::as_str)))?;
    Ok((incident.clone(), Vec::new()))
}

/// An incident and its explanations are published again as they change, so the last samples count.
fn find_recorded(
    recording: &StoreReader,
    topic: &str,
    id: &str,
) -> anyhow::Result<Option<(Incident, Vec<IncidentExplanation>)>> {
    let mut versions = read_samples(recording, topic, |incident: &Incident| incident.id == id)?;
    let Some(incident) = versions.pop() else { return Ok(None) };

    let topic = tidewire_detect::incident::explanation_topic(topic);
    let mut by_rank = BTreeMap::new();
    for explanation in
        read_samples(recording, &topic, |sample: &IncidentExplanation| sample.id == id)?
    {
        by_rank.insert(explanation.rank, explanation);
    }
    Ok(Some((incident, by_rank.into_values().collect())))
}

/// Some samples of a topic in a recording, the oldest first.
fn read_samples<T: TypeSupport>(
    reader: &StoreReader,
    topic: &str,
    is_wanted: impl Fn(&T) -> bool,
) -> anyhow::Result<Vec<T>> {
    let mut values = Vec::new();
    if !reader.types(topic).iter().any(|meta| meta.type_name == T::TYPE_NAME) {
        return Ok(values);
    }
    for read in reader.merged(&[topic], None, None)? {
        let (_, sample) = read?;
        if sample.info.state == InstanceState::Alive
            && let Ok(value) = T::decode(&sample.payload)
            && is_wanted(&value)
        {
            values.push(value);
        }
    }
    Ok(values)
}
