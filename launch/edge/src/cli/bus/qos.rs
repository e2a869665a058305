//! `tidewire qos`: checks whether two QoS profiles match, and shows which policies the bus
//! supports.
//!
//! The table of support has an [`Entry`] for each value of a policy, each transport, and each of
//! four kinds of endpoints: typed or raw, with or without a key. One cell sums up those four.

use serde_json::{Value, json};
use tidewire_qos::Mismatch;
use tidewire_qos::support::{self, Entry, Support};

use crate::base::output::{self, DIM, GREEN, RED, YELLOW, paint};
use crate::base::{AlreadyReported, Usage, wrap};

/// The name of a policy wraps at this width, to leave room for the columns of the transports.
const POLICY_WIDTH: usize = 26;

#[derive(Debug, clap::Subcommand)]
pub enum Command {
    /// Check a writer's profile against a reader's
    #[command(
        after_help = "Examples:\n  tidewire qos check Telemetry Event\n  tidewire qos check fleet.xml::Sensor \
                  fleet.xml::Logger --topic plant/vibration\n\nExit code 1 if they do not match."
    )]
    Check(Check),
    /// List the shipped profiles
    List,
    /// Show which policies the bus supports on each transport
    #[command(
        after_help = "Examples:\n  tidewire qos support\n  tidewire qos support --policy OWNERSHIP --json\n\nThe \
                  table is what the conformance suite of the bus finds: every policy on every transport, \
                  typed and raw, with and without a key."
    )]
    Support(SupportArgs),
}

#[derive(Debug, clap::Args)]
pub struct SupportArgs {
    /// Only policies whose name contains this, such as `LIFESPAN`
    #[arg(long, value_name = "TEXT", default_value = "")]
    pub policy: String,
}

#[derive(Debug, clap::Args)]
pub struct Check {
    /// Profile of the writer: FILE[::PROFILE] or a shipped one
    #[arg(value_name = "WRITER")]
    pub offered: String,
    /// Profile of the reader
    #[arg(value_name = "READER")]
    pub requested: String,
    /// Topic, for profiles with topic filters
    #[arg(long, default_value = "")]
    pub topic: String,
}

pub fn run(command: &Command, json: bool) -> anyhow::Result<()> {
    match command {
        Command::Check(args) => check(args, json),
        Command::Support(args) => support(args, json),
        Command::List => {
            let names = tidewire_qos::Library::shipped().names();
            if json {
                return output::json(&names);
            }
            for name in &names {
                output::say(name);
            }
            Ok(())
        }
    }
}

fn check(args: &Check, json: bool) -> anyhow::Result<()> {
    let load = |spec: &str| crate::base::bus::profile(Some(spec));
    let (Some(offered), Some(requested)) = (load(&args.offered)?, load(&args.requested)?) else {
        return Err(Usage("give the writer's and the reader's profile".into()).into());
    };
    let mismatches =
        tidewire_qos::check(&offered.writer_qos(&args.topic), &requested.reader_qos(&args.topic));

    if json {
        let list: Vec<_> = mismatches.iter().map(mismatch_json).collect();
        output::json(&json!({ "match": list.is_empty(), "mismatches": list }))?;
    } else if mismatches.is_empty() {
        output::say(&format!(
            "{}: a writer with {} serves a reader with {}",
            paint(GREEN, "match"),
            args.offered,
            args.requested
        ));
    } else {
        for mismatch in &mismatches {
            output::say(&format!(
                "{}: offered {}, requested {}",
                paint(RED, &mismatch.policy.to_string()),
                mismatch.offered,
                mismatch.requested
            ));
            output::say(&format!("  {}", mismatch.remedy));
        }
    }
    if mismatches.is_empty() { Ok(()) } else { Err(AlreadyReported.into()) }
}

fn mismatch_json(mismatch: &Mismatch) -> Value {
    json!({
        "policy": mismatch.policy.to_string(),
        "offered": mismatch.offered,
        "requested": mismatch.requested,
        "remedy": mismatch.remedy,
    })
}

/// One line per value of a policy, one column per transport.
fn support(args: &SupportArgs, json: bool) -> anyhow::Result<()> {
    let wanted = args.policy.to_uppercase();
    let entries: Vec<_> =
        support::table().iter().filter(|entry| entry.policy.name().contains(&wanted)).collect();
    if entries.is_empty() {
        return Err(
            Usage(format!("unknown policy `{}`: see `tidewire qos support`", args.policy)).into()
        );
    }
    if json {
        return output::json(&entries);
    }
    print_support_table(&entries);
    Ok(())
}

fn print_support_table(entries: &[&Entry]) {
    let transports = distinct(entries.iter().map(|entry| entry.transport.as_str()));
    let mut footnotes = Footnotes::default();
    let mut rows = Vec::new();
    for title in distinct(entries.iter().copied().map(row_title)) {
        let title_lines = wrap::lines(&title, POLICY_WIDTH, POLICY_WIDTH - 2);
        let mut row = vec![title_lines[0].to_owned()];
        let mut note_numbers = Vec::new();
        for transport in &transports {
            let is_in_cell =
                |entry: &&Entry| entry.transport == *transport && row_title(entry) == title;
            let cell_entries: Vec<&Entry> = entries.iter().copied().filter(is_in_cell).collect();
            row.push(paint(colour(&cell_entries), &cell(&cell_entries)));
            for entry in cell_entries {
                if entry.support != Support::NotApplicable && !entry.note.is_empty() {
                    note_numbers.push(footnotes.add(&entry.note).to_string());
                }
            }
        }
        row.push(distinct(note_numbers).join(","));
        rows.push(row);
        rows.extend(title_lines[1..].iter().map(|line| vec![format!("  {line}")]));
    }

    let headers: Vec<&str> = ["policy"].into_iter().chain(transports).chain(["notes"]).collect();
    output::print(&output::painted_table(&headers, rows));
    output::say("\nOf two words, the first is for typed and the second for raw endpoints.");
    footnotes.print();
}

/// The notes below the table, numbered from 1.
#[derive(Default)]
struct Footnotes<'a> {
    notes: Vec<&'a str>,
}

impl<'a> Footnotes<'a> {
    /// Adds a note unless it is there already, and returns its number.
    fn add(&mut self, note: &'a str) -> usize {
        if let Some(index) = self.notes.iter().position(|known| *known == note) {
            return index + 1;
        }
        self.notes.push(note);
        self.notes.len()
    }

    fn print(&self) {
        for (index, note) in self.notes.iter().enumerate() {
            output::say(&format!("{:2}  {note}", index + 1));
        }
    }
}

/// Each value once, in the order of first appearance.
fn distinct<T: PartialEq>(values: impl IntoIterator<Item = T>) -> Vec<T> {
    let mut distinct = Vec::new();
    for value in values {
        if !distinct.contains(&value) {
            distinct.push(value);
        }
    }
    distinct
}

fn row_title(entry: &Entry) -> String {
    format!("{} {}", entry.policy, entry.value).trim_end().to_owned()
}

/// What the four kinds of endpoints on a transport have in common, or how they differ.
fn cell(entries: &[&Entry]) -> String {
    let applicable: Vec<_> =
        entries.iter().filter(|entry| entry.support != Support::NotApplicable).collect();
    let Some(first) = applicable.first() else { return Support::NotApplicable.to_string() };
    if applicable.iter().all(|entry| entry.support == first.support) {
        return first.support.to_string();
    }
    let raw = applicable.iter().find(|entry| !entry.typed && entry.keyed);
    match (applicable.iter().find(|entry| entry.typed), raw) {
        (Some(typed), Some(raw)) => format!("{}/{}", typed.support, raw.support),
        _ => "differs: --json".to_owned(),
    }
}

fn colour(entries: &[&Entry]) -> &'static str {
    match entries.iter().map(|entry| entry.support).max() {
        Some(Support::Refused) if entries.iter().any(|entry| entry.support == Support::Kept) => {
            YELLOW
        }
        Some(Support::Refused) => RED,
        Some(Support::Mostly) => YELLOW,
        Some(Support::Hint) => DIM,
        _ => GREEN,
    }
}
