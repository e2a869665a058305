//! `tidewire incident`: lists, shows and reviews *incidents*, groups of anomalies close in time.
//!
//! The incidents come from running detectors over the bus, or from the state folder of one. A
//! *review* gives an incident a verdict, acknowledged or normal, and goes back the same way.

mod details;
pub mod show;

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::time::{Duration, Instant};

use anyhow::{Context, anyhow};
use tidewire_bus::{Participant, Reader};
use tidewire_detect::StateDir;
use tidewire_detect::incident::{self, Review};
use tidewire_edge::base::{Bus, output};
use tidewire_idl::nearest;
use tidewire_types::event::{Incident, IncidentReview, Verdict};

use crate::kinds::shared::review;

/// How long to wait for a detector, and for its confirmation.
const TIMEOUT: Duration = Duration::from_secs(5);

/// The detectors have sent their incidents when none has come for this long.
const QUIET_PERIOD: Duration = Duration::from_millis(700);

#[derive(Debug, clap::Subcommand)]
#[command(after_help = "Examples:\n  tidewire incident list --domain 42\n  \
                  tidewire incident ack 3f09a1c27b --note 'bearing ordered' --domain 42\n  \
                  tidewire incident normal 3f09a1c27b --state pumps.state")]
pub enum Command {
    /// List the incidents, oldest first
    #[command(after_help = "Examples:\n  tidewire incident list --domain 42\n  \
                      tidewire incident list --state pumps.state")]
    List(Detector),
    /// Show an incident, with the snapshots that were taken around it
    #[command(after_help = "Examples:\n  tidewire incident show 3f09a1c27b -d office\n  \
                      tidewire incident show 3f09a1c27b -d office --state pumps.state")]
    Show(details::ShowArgs),
    /// Acknowledge an incident; this also undoes `normal`
    #[command(after_help = "Example:\n  tidewire incident ack 3f09a1c27b --note 'bearing ordered'")]
    Ack(ReviewArgs),
    /// Mark an incident as normal: later ones like it raise no anomaly
    #[command(
        after_help = "Example:\n  tidewire incident normal 3f09a1c27b --note 'weekly flush'\n\n\
                      One with other fields, or a much stronger or longer one, is still reported."
    )]
    Normal(ReviewArgs),
}

/// Where the incidents are.
#[derive(Debug, clap::Args)]
pub struct Detector {
    /// Use the folder of `detect --state`, not the detectors on the bus
    #[arg(long, value_name = "DIR")]
    state: Option<PathBuf>,
    /// Topic of the incidents
    #[arg(long, default_value = incident::TOPIC, conflicts_with = "state")]
    topic: String,
    #[command(flatten)]
    bus: Bus,
}

#[derive(Debug, clap::Args)]
pub struct ReviewArgs {
    /// The incident's id
    id: String,
    /// A note to keep with it
    #[arg(long, value_name = "TEXT")]
    note: Option<String>,
    #[command(flatten)]
    detector: Detector,
}

pub fn run(command: &Command, json: bool) -> anyhow::Result<()> {
    match command {
        Command::List(detector) => list(detector, json),
        Command::Show(args) => details::run(args, json),
        Command::Ack(args) => review(args, Verdict::Acknowledged, json),
        Command::Normal(args) => review(args, Verdict::Normal, json),
    }
}

fn list(detector: &Detector, json: bool) -> anyhow::Result<()> {
    let mut incidents: Vec<Incident> = match &detector.state {
        Some(dir) => {
            StateDir::open(dir)?.incidents()?.all().map(|incident| incident.to_sample()).collect()
        }
        None => DetectorConnection::open(detector)?.incidents(None)?.into_values().collect(),
    };
    incidents.sort_by_key(|incident| incident.start_ns);
    if json {
        return output::json(&incidents.iter().map(show::to_json).collect::<Vec<_>>());
    }
    if incidents.is_empty() {
        output::say("no incidents");
    } else {
        output::print(&show::table(&incidents));
    }
    Ok(())
}

fn review(args: &ReviewArgs, verdict: Verdict, json: bool) -> anyhow::Result<()> {
    let id = args.id.as_str();
    let note = args.note.as_deref().unwrap_or_default();
    let reviewed = match &args.detector.state {
        Some(dir) => {
            let state = StateDir::open(dir)?;
            let incidents = state.incidents()?;
            let known = incidents.find(id).ok_or_else(|| {
                unknown_incident(id, incidents.all().map(|incident| &*incident.id))
            })?;
            let review = Review::new(known, verdict.into(), note);
            state.add_review(&review)?;
            review.incident().to_sample()
        }
        None => DetectorConnection::open(&args.detector)?.review(id, verdict, note)?,
    };
    if json {
        return output::json(&show::to_json(&reviewed));
    }
    output::print(&show::table(&[reviewed]));
    Ok(())
}

fn unknown_incident<'a>(id: &str, known: impl Iterator<Item = &'a str>) -> anyhow::Error {
    match nearest(id, known) {
        Some(near) => anyhow!("no incident {id}; did you mean {near}?"),
        None => anyhow!("no incident {id}; `tidewire incident list` shows the ids"),
    }
}

/// The detectors on the bus.
struct DetectorConnection {
    participant: Participant,
    reader: Reader<Incident>,
}

impl DetectorConnection {
    fn open(Detector { topic, bus, .. }: &Detector) -> anyhow::Result<Self> {
        let qos = incident::qos(bus.profile()?.as_ref(), topic);
        let participant = bus.participant("incident")?;
        let reader = participant.reader::<Incident>(topic, &qos)?;
        reader.wait_for_writers(1, TIMEOUT).ok().with_context(|| {
            format!(
                "no detector publishes `{topic}` in domain {}; for a stopped detector, a file or \
                 a recording, name its folder with --state DIR",
                bus.domain
            )
        })?;
        Ok(Self { participant, reader })
    }

    /// The last sample of each incident. Waits longer for the one that is `wanted`.
    fn incidents(&self, wanted: Option<&str>) -> anyhow::Result<BTreeMap<String, Incident>> {
        let mut incidents = BTreeMap::new();
        let deadline = Instant::now() + TIMEOUT;
        while Instant::now() < deadline {
            match self.reader.recv_timeout(QUIET_PERIOD)? {
                Some(sample) => {
                    incidents.insert(sample.data.id.clone(), sample.data);
                }
                None if wanted.is_none_or(|id| incidents.contains_key(id)) => break,
                None => {}
            }
        }
        Ok(incidents)
    }

    /// Sends a review, and returns the incident's sample that confirms it.
    fn review(&self, id: &str, verdict: Verdict, note: &str) -> anyhow::Result<Incident> {
        let incidents = self.incidents(Some(id))?;
        let known = incidents
            .get(id)
            .ok_or_else(|| unknown_incident(id, incidents.keys().map(String::as_str)))?;
        let review = IncidentReview {
            point: known.point.clone(),
            id: id.into(),
            verdict,
            note: note.into(),
        };
        review::send(&self.participant, &self.reader, &review, TIMEOUT)?.with_context(|| {
            format!("no detector has confirmed the verdict on {id}: see its log, and try again")
        })
    }
}
