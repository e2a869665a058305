//! What `tidewire train` says about a model of relations: what it has learned, and whether that is
//! worth having.
//!
//! Such a model predicts each field from the fields that it *follows*. A [`Trial`] runs it on rows
//! that were held back from training, and compares its false alarms with those of an untrained
//! detector. The structs are also the output of `--json`.

use serde::Serialize;
use tidewire_edge::base::output;
use tidewire_models::Model;
use tidewire_models::relations::{FalseAlarms, Trial};
use tidewire_novelty::arm::MIN_MOVING_SECONDS;

const MAX_SHOWN_RELATIONS: usize = 10;

#[derive(Serialize)]
pub struct TrainingReport<'a> {
    /// The best explained field comes first.
    relations: Vec<Relation<'a>>,
    /// How the model watches the joints, if the fields are those of an arm.
    #[serde(skip_serializing_if = "Option::is_none")]
    arm: Option<ArmMethod>,
    /// The fields whose spectrum the model knows.
    spectra: Vec<&'a str>,
    outages: Option<Outages<'a>>,
    /// The machines that are much larger or smaller than the others.
    other_sizes: Vec<&'a str>,
    held_back: Option<Trial>,
    /// The model has learned neither relations nor spectra, and has not lowered the false alarms.
    adds_nothing: bool,
}

#[derive(Clone, Copy, PartialEq, Serialize)]
#[serde(rename_all = "snake_case")]
enum ArmMethod {
    Motion,
    Moments,
    TooShort,
}

#[derive(Serialize)]
struct Relation<'a> {
    field: &'a str,
    /// The share of the field's variance that the others explain.
    explained: f32,
    /// The fields that it follows. The list is empty if they are many.
    follows: Vec<&'a str>,
}

/// The periods of the history that look like stops or faults.
#[derive(Serialize)]
struct Outages<'a> {
    periods: usize,
    rows: usize,
    field: &'a str,
}

impl<'a> TrainingReport<'a> {
    /// Returns `None` unless the model is one of relations.
    pub fn of(model: &'a Model, held_back: Option<Trial>) -> Option<Self> {
        let learned = model.relations()?;
        let fields = &model.header().fields;
        let mut relations = Vec::new();
        let mut spectra = Vec::new();
        for (index, field) in fields.iter().enumerate() {
            if let Some(explained) = learned.explained(index) {
                let follows =
                    learned.leaders(index).into_iter().map(|other| &*fields[other]).collect();
                relations.push(Relation { field, explained, follows });
            }
            if learned.has_bands(index) {
                spectra.push(field.as_str());
            }
        }
        let mut arm = learned.is_of_arm().then_some(ArmMethod::TooShort);
        if let Some((model, efforts)) = learned.arm() {
            arm = Some(if model.explained().is_empty() {
                ArmMethod::Moments
            } else {
                ArmMethod::Motion
            });
            for (field, explained) in efforts.into_iter().zip(model.explained()) {
                let follows = vec!["the motion"];
                relations.push(Relation { field: &fields[field], explained: *explained, follows });
            }
        }
        relations.sort_by(|one, other| other.explained.total_cmp(&one.explained));

        let is_quieter = held_back.is_some_and(|trial| trial.trained.rows < trial.untrained.rows);
        let knows_moments = arm == Some(ArmMethod::Moments);
        let adds_nothing =
            relations.is_empty() && spectra.is_empty() && !is_quieter && !knows_moments;
        let outages = learned.outages().map(|found| Outages {
            periods: found.periods,
            rows: found.rows,
            field: &fields[found.field],
        });
        let other_sizes = learned.resized_series().collect();
        Some(Self { relations, arm, spectra, outages, other_sizes, held_back, adds_nothing })
    }

    /// Prints what the model has learned.
    pub fn print_learned(&self) {
        if !self.relations.is_empty() {
            let rows = self.relations.iter().take(MAX_SHOWN_RELATIONS).map(Relation::cells);
            output::print(&format!(
                "\n{}",
                output::table(&["FIELD", "FOLLOWS", ">EXPLAINED"], rows)
            ));
        }
        if self.relations.len() > MAX_SHOWN_RELATIONS {
            output::say(&format!("and {} more", self.relations.len() - MAX_SHOWN_RELATIONS));
        }
        match self.arm {
            Some(ArmMethod::Moments) => output::say(
                "the joints lack positions, or have under 4 rows a second: their efforts are compared \
                 with those of similar moments",
            ),
            Some(ArmMethod::TooShort) => output::say(&format!(
                "the history is too short to learn the arm: record at least {MIN_MOVING_SECONDS} s of \
                 its moves, and some minutes if you can"
            )),
            Some(ArmMethod::Motion) | None => {}
        }
        if !self.spectra.is_empty() {
            output::say(&format!(
                "it knows the spectrum of {}",
                output::plain(&self.spectra.join(", "))
            ));
        }
        if let Some(outages) = &self.outages {
            outages.print();
        }
        if !self.other_sizes.is_empty() {
            let names = self.other_sizes.iter().map(|series| machine_name(series));
            let names = Vec::from_iter(names).join(", ");
            let machines = output::plain(&names);
            output::say(&format!("scaled to the size of the other machines: {machines}"));
        }
    }

    /// Prints what the model has learned, its trial, and whether it adds anything.
    pub fn print(&self) {
        self.print_learned();
        match &self.held_back {
            Some(trial) => {
                print_trial(trial);
                self.explain_alarms(trial);
            }
            None => {
                output::note("there are too few rows to try the model on some that it has not seen")
            }
        }
        if self.arm.is_some() {
            return;
        }
        if self.adds_nothing {
            output::say(
                "no field follows the others: the model adds nothing to `tidewire detect` but a \
                 start without warm-up",
            );
        } else if self.relations.is_empty() && self.spectra.is_empty() {
            output::say(
                "no field follows the others: the model adds nothing to `tidewire detect` but \
                 fewer false alarms",
            );
        }
    }

    /// Gives the likely reason if the model has more rows in alarm than an untrained detector.
    fn explain_alarms(&self, trial: &Trial) {
        if trial.trained.rows <= trial.untrained.rows {
            return;
        }
        output::note(if self.outages.is_some() {
            "stops and faults in the held-back rows count as false alarms here"
        } else {
            "the last rows are unlike the earlier ones: if the machine was healthy, train on a \
             longer time"
        });
    }
}

impl Outages<'_> {
    fn print(&self) {
        let rows = output::number(self.rows as u64, "row");
        let periods = output::number(self.periods as u64, "period");
        let field = output::plain(self.field);
        output::say(&format!(
            "not learned, as stops or faults: {rows} in {periods}, where {field} is far from \
             what the others predict"
        ));
    }
}

impl Relation<'_> {
    fn cells(&self) -> Vec<String> {
        let follows =
            if self.follows.is_empty() { "the others".to_owned() } else { self.follows.join(", ") };
        vec![self.field.to_owned(), follows, format!("{:.1} %", 100.0 * self.explained)]
    }
}

/// The series of a file have no collection point before their tags, and its only machine has no
/// name.
fn machine_name(series: &str) -> &str {
    match series.trim_start_matches('/') {
        "" => "this one",
        name => name,
    }
}

fn print_trial(trial: &Trial) {
    let detectors = [("with the model", trial.trained), ("untrained", trial.untrained)];
    let rows = detectors.map(|(detector, FalseAlarms { alarms, rows })| {
        let share = 100.0 * rows as f64 / trial.rows as f64;
        vec![detector.to_owned(), alarms.to_string(), format!("{share:.1} %")]
    });
    let title = format!("ON {} HELD-BACK ROWS", output::count(trial.rows as u64));
    output::print(&format!(
        "\n{}",
        output::table(&[&title, ">FALSE ALARMS", ">ROWS IN ALARM"], rows)
    ));
}
