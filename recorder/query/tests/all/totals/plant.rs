//! Random machines. Each signal has rows of its own, with outages, and the meter has faults whose
//! truth is known.
//!
//! They are the input of the property test. The store gets what [`Machine::row`] shows, and the
//! model reads the true signals.

use std::collections::BTreeMap;

use tidewire_store::Value;

use crate::common::Random;

/// The machines run for this long.
pub const SECONDS: i64 = 3600;
/// The meter has 16 bits, and rolls over at this value.
const ROLLOVER: f64 = 65_536.0;

/// Readings by their second.
pub type Signal<T> = BTreeMap<i64, T>;

pub struct Machine {
    pub name: String,
    pub line: &'static str,
    /// `None` is a reading of bad quality.
    pub kw: Signal<Option<f64>>,
    pub running: Signal<bool>,
    pub product: Signal<&'static str>,
    /// What the energy meter showed.
    shown: Signal<f64>,
    /// What it had really counted, without rollovers, resets and misreadings.
    pub counted: Signal<f64>,
}

/// Readings at an irregular pace. They may start late, pause, and stop halfway.
fn random_signal<T>(random: &mut Random, mut value: impl FnMut(&mut Random) -> T) -> Signal<T> {
    let pace = random.pick(&[3, 20, 150, 400]);
    let end = random.pick(&[SECONDS, SECONDS, SECONDS / 2]);
    let mut second = random.between(0, 400);
    let mut readings = Signal::new();
    while second < end {
        readings.insert(second, value(random));
        let is_outage = random.between(0, 60) == 0;
        second += random.between(pace, if is_outage { 900 } else { 2 * pace });
    }

    readings
}

impl Machine {
    pub fn new(number: usize, random: &mut Random) -> Self {
        let mut machine = Self {
            name: format!("m{number}"),
            line: ["east", "west"][number % 2],
            kw: random_signal(random, |random| {
                let is_good = random.between(0, 25) > 0;
                is_good.then(|| random.between(0, 80) as f64 / 8.0)
            }),
            running: random_signal(random, |random| random.pick(&[true, true, false])),
            product: random_signal(random, |random| random.pick(&["bolt", "nut", "pin"])),
            shown: Signal::new(),
            counted: Signal::new(),
        };
        machine.run_meter(random);
        machine.add_misreadings(random);
        machine
    }

    /// The meter rolls over, and is reset now and then.
    fn run_meter(&mut self, random: &mut Random) {
        let mut shown = random.pick(&[20_000.0, ROLLOVER - 70.0]);
        let mut counted = 0.0;
        for (second, step) in random_signal(random, |random| random.between(10, 20) as f64) {
            // A reset from a low reading or a nearly round one could pass for another fault.
            let may_reset = (500.0..30_000.0).contains(&shown) && shown % 10_000.0 < 9_000.0;
            if may_reset && random.between(0, 30) == 0 {
                shown = 0.0;
            }
            shown = (shown + step) % ROLLOVER;
            counted += step;
            self.shown.insert(second, shown);
            self.counted.insert(second, counted);
        }
    }

    /// Some single readings are 0, or a little below the one before. The meter has counted evenly
    /// meanwhile.
    fn add_misreadings(&mut self, random: &mut Random) {
        let seconds: Vec<i64> = self.shown.keys().copied().collect();
        for &[before, misread, after] in seconds.as_chunks().0 {
            let level = self.shown[&before];
            if level < 200.0 || self.shown[&after] < level || random.between(0, 5) > 0 {
                continue;
            }
            self.shown.insert(misread, random.pick(&[0.0, level - 0.01]));
            let share = (misread - before) as f64 / (after - before) as f64;
            let growth = self.counted[&after] - self.counted[&before];
            self.counted.insert(misread, self.counted[&before] + growth * share);
        }
    }

    /// The fields that have a reading in this second, which may be none.
    pub fn row(&self, second: i64) -> Vec<(&'static str, Value<'static>)> {
        let mut fields = match self.kw.get(&second) {
            Some(Some(kw)) => vec![("kw", Value::Float(*kw))],
            Some(None) => vec![("kw_bad", Value::Float(-1.0)), ("kw_quality", Value::Text("0x18"))],
            None => Vec::new(),
        };
        fields.extend(self.running.get(&second).map(|value| ("running", Value::Boolean(*value))));
        fields.extend(self.product.get(&second).map(|value| ("product", Value::Text(value))));
        fields.extend(self.shown.get(&second).map(|value| ("kwh", Value::Float(*value))));
        fields
    }
}
