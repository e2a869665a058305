//! The four wind turbines of La Haute Borne, whose rows of 2014 and 2015 ENGIE has published.
//!
//! They are model-labelled: a row is faulty if the power is below half of the turbine's usual power
//! at that wind speed, and that is over 200 kW. The histories keep their stops.

use std::collections::BTreeMap;
use std::path::Path;

use tidewire_models::relations::{Relations, TimedRow};
use tidewire_novelty::{DEFAULT_SENSITIVITY, Finding};

use super::scoring::{ConfusionMatrix, SECOND, is_in_alarm, scan_untrained, train_named};
use super::{fail, read};
use crate::figure::median;
use crate::{BenchError, Figure};

pub const FILE: &str = "la-haute-borne-data-2014-2015.csv";

const FIELDS: [&str; 3] = ["P_avg", "Ws_avg", "Wa_avg"];
const POWER: usize = 0;
const WIND: usize = 1;
const MIN_USUAL_KW: f64 = 200.0;

/// There is a row every 10 minutes.
const DAY: usize = 144;
const YEAR: usize = 365 * DAY;
/// In each year a model learns the first days, and watches the next.
const HISTORY: usize = 105 * DAY;
const WATCHED: usize = 180 * DAY;
/// The days of history that a new turbine has.
const NEW_DAYS: [usize; 3] = [1, 3, 9];

struct Turbine {
    rows: Vec<TimedRow>,
    is_faulty: Vec<bool>,
}

impl Turbine {
    fn label(mut rows: Vec<TimedRow>) -> Self {
        rows.sort_by_key(|(time, _)| *time);
        let band = |row: &[f64]| (2.0 * row[WIND]) as i64;
        let mut powers: BTreeMap<i64, Vec<f64>> = BTreeMap::new();
        for (_, row) in rows.iter().filter(|(_, row)| row[POWER].is_finite()) {
            powers.entry(band(row)).or_default().push(row[POWER]);
        }
        let usual: BTreeMap<i64, f64> =
            powers.iter().map(|(band, powers)| (*band, median(powers))).collect();
        let is_faulty = rows.iter().map(|(_, row)| {
            usual
                .get(&band(row))
                .is_some_and(|usual| *usual > MIN_USUAL_KW && row[POWER] < usual / 2.0)
        });
        Self { is_faulty: is_faulty.collect(), rows }
    }

    fn watched(&self, start: usize) -> &[TimedRow] {
        &self.rows[start..start + WATCHED]
    }

    fn count(&self, start: usize, found: &[Finding], counts: &mut ConfusionMatrix) {
        for ((time, _), is_faulty) in self.watched(start).iter().zip(&self.is_faulty[start..]) {
            counts.add(is_in_alarm(*time, found), *is_faulty);
        }
    }

    fn try_model(
        &self,
        start: usize,
        model: &Relations,
        counts: &mut ConfusionMatrix,
    ) -> Result<(), BenchError> {
        let found = model.scan("", self.watched(start), DEFAULT_SENSITIVITY).map_err(fail)?;
        self.count(start, &found, counts);
        Ok(())
    }
}

pub fn run(file: &Path) -> Result<Vec<Figure>, BenchError> {
    let turbines = read_turbines(file)?;
    let names = FIELDS.map(String::from);
    let mut own: [ConfusionMatrix; 2] = Default::default();
    let mut new: [[ConfusionMatrix; 2]; NEW_DAYS.len()] = Default::default();
    for start in [HISTORY, YEAR + HISTORY] {
        for (index, turbine) in turbines.iter().enumerate() {
            let model = train_named(&names, &turbine.rows[start - HISTORY..start], None)?;
            turbine.try_model(start, &model, &mut own[0])?;
            turbine.count(start, &scan_untrained(&names, turbine.watched(start)), &mut own[1]);

            // The next turbine is a new machine, and this one's model is its base.
            let next = &turbines[(index + 1) % turbines.len()];
            for (days, counts) in NEW_DAYS.iter().zip(&mut new) {
                for (base, counts) in [Some(&model), None].into_iter().zip(counts) {
                    let history = &next.rows[start - days * DAY..start];
                    next.try_model(start, &train_named(&names, history, base)?, counts)?;
                }
            }
        }
    }

    let mut figures = Vec::from(figures_of("trained", "untrained", &own));
    for (days, counts) in NEW_DAYS.iter().zip(&new) {
        figures.extend(figures_of(&format!("--base and {days} d"), "without a base", counts));
    }
    Ok(figures)
}

fn figures_of(
    what: &str,
    peer: &'static str,
    [ours, theirs]: &[ConfusionMatrix; 2],
) -> [Figure; 2] {
    let name = |measure: &str| format!("turbines, {what}: {measure}");
    [
        Figure::of_runs(name("F1"), "", &[ours.f1()], peer, &[theirs.f1()]),
        Figure::of_runs(
            name("false alarms"),
            "%",
            &[ours.false_alarms()],
            peer,
            &[theirs.false_alarms()],
        ),
    ]
}

/// A line has the name of the turbine, the time, and then numbers, of which some may be missing.
fn read_turbines(file: &Path) -> Result<Vec<Turbine>, BenchError> {
    let invalid = |what: &str| fail(format!("{}: {what}", file.display()));
    let text = read(file)?;
    let mut lines = text.lines().map(|line| Vec::from_iter(line.split(',')));
    let header = lines.next().unwrap_or_default();
    let columns: Option<Vec<usize>> =
        FIELDS.iter().map(|field| header.iter().position(|title| title == field)).collect();
    let columns = columns.ok_or_else(|| invalid("it lacks P_avg, Ws_avg or Wa_avg"))?;

    let mut by_name: BTreeMap<&str, Vec<TimedRow>> = BTreeMap::new();
    for cells in lines.filter(|cells| cells.len() == header.len()) {
        let time: jiff::Timestamp = cells[1].parse().map_err(|_| invalid("a line has no time"))?;
        let values = columns.iter().map(|column| cells[*column].parse().unwrap_or(f64::NAN));
        by_name.entry(cells[0]).or_default().push((time.as_second() * SECOND, values.collect()));
    }
    if by_name.values().any(|rows| rows.len() < YEAR + HISTORY + WATCHED) {
        return Err(invalid("a turbine has less than the two years"));
    }
    Ok(by_name.into_values().map(Turbine::label).collect())
}
