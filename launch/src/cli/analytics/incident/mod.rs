//! `tidewire incident`: lists, shows and reviews incidents, in a detector's state or over the bus.

mod details;
pub mod show;

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::time::{Duration, Instant};

use anyhow::{Context, anyhow};
use tidewire_bus::{Participant, Reader};
use tidewire_detect::StateDir;
use tidewire_detect::incident::{self, Review};
use tidewire_idl::nearest;
use tidewire_types::event::{Incident, IncidentReview, Verdict};

use crate::base::{Bus, output};
use crate::kinds::shared::review;

/// How long to wait for a detector, and for its confirmation.
const TIMEOUT: Duration = Duration::from_secs(5);

/// The detectors have sent their incidents when none has come for this long.
const QUIET: Duration = Duration::from_millis(700);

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
    let mut all: Vec<Incident> = match &detector.state {
        Some(dir) => StateDir::open(dir)?.incidents()?.all().map(|it| it.to_sample()).collect(),
        None => Connection::open(detector)?.incidents(None)?.into_values().collect(),
    };
    all.sort_by_key(|it| it.start_ns);
    if json {
        return output::json(&all.iter().map(show::object).collect::<Vec<_>>());
    }
    match all.is_empty() {
        true => output::say("no incidents"),
        false => output::print(&show::table(&all)),
    }
    Ok(())
}

fn review(args: &ReviewArgs, verdict: Verdict, json: bool) -> anyhow::Result<()> {
    let (id, note) = (args.id.as_str(), args.note.as_deref().unwrap_or_default());
    let reviewed = match &args.detector.state {
        Some(dir) => {
            let state = StateDir::open(dir)?;
            let all = state.incidents()?;
            let known = all.find(id).ok_or_else(|| unknown(id, all.all().map(|it| &*it.id)))?;
            let review = Review::new(known, verdict.into(), note);
            state.add_review(&review)?;
            review.incident().to_sample()
        }
        None => Connection::open(&args.detector)?.review(id, verdict, note)?,
    };
    if json {
        return output::json(&show::object(&reviewed));
    }
    output::print(&show::table(&[reviewed]));
    Ok(())
}

fn unknown<'a>(id: &str, known: impl Iterator<Item = &'a str>) -> anyhow::Error {
    match nearest(id, known) {
        Some(near) => anyhow!("no incident {id}; did you mean {near}?"),
        None => anyhow!("no incident {id}; `tidewire incident list` shows the ids"),
    }
}

/// The detectors on the bus.
struct Connection {
    participant: Participant,
    reader: Reader<Incident>,
}

impl Connection {
    fn open(Detector { topic, bus, .. }: &Detector) -> anyhow::Result<Self> {
        let qos = incident::qos(bus.profile()?.as_ref(), topic);
        let participant = bus.participant("incident")?;
        let reader = participant.reader::<Incident>(topic, &qos)?;
        reader.wait_for_writers(1, TIMEOUT).ok().with_context(|| {
            format!(
                "no detector publishes `{topic}` in domain {}; for a stopped detector, a file or a recording, name its folder with --state DIR",
                bus.domain
            )
        })?;
        Ok(Self { participant, reader })
    }

    /// The last sample of each incident. Waits longer for the one that is `wanted`.
    fn incidents(&self, wanted: Option<&str>) -> anyhow::Result<BTreeMap<String, Incident>> {
        let (mut all, deadline) = (BTreeMap::new(), Instant::now() + TIMEOUT);
        while Instant::now() < deadline {
            match self.reader.recv_timeout(QUIET)? {
                Some(sample) => drop(all.insert(sample.data.id.clone(), sample.data)),
                None if wanted.is_none_or(|id| all.contains_key(id)) => break,
                None => {}
            }
        }
        Ok(all)
    }

    /// Sends a review, and returns the incident's sample that confirms it.
    fn review(&self, id: &str, verdict: Verdict, note: &str) -> anyhow::Result<Incident> {
        let all = self.incidents(Some(id))?;
        let known = all.get(id).ok_or_else(|| unknown(id, all.keys().map(String::as_str)))?;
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
