//! Random machines. Each signal has rows of its own, with outages, and the meter has faults whose truth is known.

use std::collections::BTreeMap;

use tidewire_store::Value;

use crate::common::Random;

pub const SECONDS: i64 = 3600;
const REGISTER: f64 = 65_536.0;

/// Readings by their second.
pub type Signal<T> = BTreeMap<i64, T>;

pub struct Machine {
    pub name: String,
    pub line: &'static str,
    /// `None` is a reading of bad quality.
    pub kw: Signal<Option<f64>>,
    pub running: Signal<bool>,
    pub product: Signal<&'static str>,
    /// What the meter showed, and what it had really counted.
    shown: Signal<f64>,
    pub counted: Signal<f64>,
}

fn signal<T>(random: &mut Random, mut value: impl FnMut(&mut Random) -> T) -> Signal<T> {
    let pace = random.of(&[3, 20, 150, 400]);
    let end = random.of(&[SECONDS, SECONDS, SECONDS / 2]);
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
            kw: signal(random, |it| {
                (it.between(0, 25) > 0).then(|| it.between(0, 80) as f64 / 8.0)
            }),
            running: signal(random, |it| it.of(&[true, true, false])),
            product: signal(random, |it| it.of(&["bolt", "nut", "pin"])),
            shown: Signal::new(),
            counted: Signal::new(),
        };
        machine.count(random);
        machine.misread(random);
        machine
    }

    /// The meter rolls over, and is reset now and then.
    fn count(&mut self, random: &mut Random) {
        let mut shown = random.of(&[20_000.0, REGISTER - 70.0]);
        let mut counted = 0.0;
        for (second, step) in signal(random, |it| it.between(10, 20) as f64) {
            if (500.0..30_000.0).contains(&shown)
                && shown % 10_000.0 < 9_000.0
                && random.between(0, 30) == 0
            {
                shown = 0.0;
            }
            shown = (shown + step) % REGISTER;
            counted += step;
            self.shown.insert(second, shown);
            self.counted.insert(second, counted);
        }
    }

    /// Some single readings are 0, or a little below the one before. The meter has counted evenly meanwhile.
    fn misread(&mut self, random: &mut Random) {
        let seconds: Vec<i64> = self.shown.keys().copied().collect();
        for &[before, wrong, after] in seconds.as_chunks().0 {
            let level = self.shown[&before];
            if level < 200.0 || self.shown[&after] < level || random.between(0, 5) > 0 {
                continue;
            }
            self.shown.insert(wrong, random.of(&[0.0, level - 0.01]));
            let share = (wrong - before) as f64 / (after - before) as f64;
            let growth = self.counted[&after] - self.counted[&before];
            self.counted.insert(wrong, self.counted[&before] + growth * share);
        }
    }

    pub fn row(&self, second: i64) -> Vec<(&'static str, Value<'static>)> {
        let mut fields = match self.kw.get(&second) {
            Some(Some(kw)) => vec![("kw", Value::Float(*kw))],
            Some(None) => vec![("kw_bad", Value::Float(-1.0)), ("kw_quality", Value::Text("0x18"))],
            None => Vec::new(),
        };
        fields.extend(self.running.get(&second).map(|it| ("running", Value::Boolean(*it))));
        fields.extend(self.product.get(&second).map(|it| ("product", Value::Text(it))));
        fields.extend(self.shown.get(&second).map(|it| ("kwh", Value::Float(*it))));
        fields
    }
}
