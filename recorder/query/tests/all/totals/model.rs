//! Random statements, and their results as sums over each second.

use std::collections::BTreeMap;
use std::ops::Range;

use super::at;
use super::plant::{Machine, SECONDS, Signal};
use crate::common::{NOON, Random};

/// The window of the rollups, in seconds.
pub const WINDOW: i64 = 300;

#[derive(Clone, Copy, PartialEq)]
enum Total {
    Increase,
    Integral,
    StepIntegral,
    Mean,
    Running,
    UnderLoad,
}

#[derive(Clone, Copy, PartialEq)]
enum Key {
    Machine,
    Line,
    Product,
    Bucket(i64),
    MinuteOfTen,
}

#[derive(Clone, Copy, PartialEq)]
enum Condition {
    Always,
    East,
    NoPins,
}

pub struct Statement {
    totals: Vec<Total>,
    keys: Vec<Key>,
    condition: Condition,
    range: Option<Range<i64>>,
    max_gap: Option<i64>,
}

/// The results of each group, by its keys.
pub type Groups = BTreeMap<Vec<String>, Vec<Option<f64>>>;

impl Statement {
    pub fn new(random: &mut Random) -> Self {
        use Total::{Increase, Integral, Mean, Running, StepIntegral, UnderLoad};
        let mut totals = vec![Increase, Integral, StepIntegral, Mean, Running, UnderLoad];
        let certain = random.of(&totals);
        totals.retain(|total| *total == certain || random.of(&[true, false]));
        let by_tag = random.of(&[None, Some(Key::Machine), Some(Key::Line)]);
        let mut statement = Self {
            totals,
            keys: Vec::from_iter(by_tag),
            condition: Condition::Always,
            range: None,
            max_gap: None,
        };
        let mut grain = WINDOW;
        if random.of(&[true, false]) {
            statement.keys.extend(random.of(&[
                None,
                Some(Key::Bucket(WINDOW)),
                Some(Key::Bucket(3 * WINDOW)),
            ]));
            statement.condition = random.of(&[Condition::Always, Condition::East]);
        } else {
            statement.keys.extend(random.of(&[None, Some(Key::Product)]));
            statement.keys.extend(random.of(&[
                None,
                Some(Key::Bucket(48)),
                Some(Key::Bucket(WINDOW)),
                Some(Key::MinuteOfTen),
            ]));
            statement.condition =
                random.of(&[Condition::Always, Condition::East, Condition::NoPins]);
            statement.max_gap = random.of(&[None, Some(30), Some(320)]);
            grain = random.of(&[1, WINDOW]);
        }
        if random.between(0, 3) > 0 {
            let start = random.between(0, SECONDS / grain) * grain;
            statement.range = Some(start..start + random.between(1, SECONDS / grain) * grain);
        }
        statement
    }

    /// Whether rollups must give its exact result, however often the signals change.
    pub fn needs_only_windows(&self) -> bool {
        let is_whole = |key: &Key| match key {
            Key::Machine | Key::Line => true,
            Key::Bucket(length) => length % WINDOW == 0,
            Key::Product | Key::MinuteOfTen => false,
        };
        self.keys.iter().all(is_whole)
            && self.range.iter().all(|it| it.start % WINDOW == 0 && it.end % WINDOW == 0)
            && self.condition != Condition::NoPins
            && self.max_gap.is_none()
            && !self.totals.contains(&Total::UnderLoad)
    }

    pub fn key_count(&self) -> usize {
        self.keys.len()
    }

    pub fn sql(&self) -> String {
        let keys = self.keys.iter().map(|key| match key {
            Key::Machine => "point".to_owned(),
            Key::Line => "line".to_owned(),
            Key::Product => "product".to_owned(),
            Key::Bucket(length) => {
                format!("to_unixtime(date_bin(INTERVAL '{length} seconds', time))")
            }
            Key::MinuteOfTen => "date_part('minute', time)::BIGINT % 10".to_owned(),
        });
        let gap = self
            .max_gap
            .map(|it| format!(", max_gap => INTERVAL '{it} seconds'"))
            .unwrap_or_default();
        let totals = self.totals.iter().map(|total| match total {
            Total::Increase => format!("increase(kwh{gap})"),
            Total::Integral => format!("integral(kw, time{gap})"),
            Total::StepIntegral => format!("integral(kw * 2, 'step'{gap})"),
            Total::Mean => format!("time_weighted_avg(kw{gap})"),
            Total::Running => format!("time_in_state(running{gap})"),
            Total::UnderLoad => format!("time_in_state(running = (kw > 5){gap})"),
        });
        let columns = Vec::from_iter(keys.chain(totals)).join(", ");
        let condition = match self.condition {
            Condition::Always => "true",
            Condition::East => "line = 'east'",
            Condition::NoPins => "product <> 'pin'",
        };
        let range = self
            .range
            .as_ref()
            .map(|it| format!("AND time >= {} AND time < {}", at(it.start), at(it.end)));
        format!(
            "SELECT {columns} FROM plant WHERE {condition} {} GROUP BY ALL",
            range.unwrap_or_default()
        )
    }

    pub fn expected(&self, machines: &[Machine]) -> Groups {
        let mut seconds: BTreeMap<Vec<String>, Vec<Vec<f64>>> = BTreeMap::new();
        for machine in machines {
            for second in self.range.clone().unwrap_or(0..SECONDS) {
                let Some(group) = self.group(machine, second) else { continue };
                let group =
                    seconds.entry(group).or_insert_with(|| vec![Vec::new(); self.totals.len()]);
                for (amounts, total) in group.iter_mut().zip(&self.totals) {
                    amounts.extend(self.amount(*total, machine, second));
                }
            }
        }
        let result = |(amounts, total): (&Vec<f64>, &Total)| {
            let divisor = if *total == Total::Mean { amounts.len() } else { 1 };
            (!amounts.is_empty()).then(|| amounts.iter().sum::<f64>() / divisor as f64)
        };
        seconds
            .into_iter()
            .map(|(key, all)| (key, all.iter().zip(&self.totals).map(result).collect()))
            .collect()
    }

    /// A group that has a reading but none of its time has a total of 0, and that reading as its mean.
    pub fn may_be_instant(&self, total: usize, found: f64) -> bool {
        found == 0.0 || self.totals[total] == Total::Mean && self.range.is_none()
    }

    fn group(&self, machine: &Machine, second: i64) -> Option<Vec<String>> {
        let product = machine.product.range(..=second).next_back().map(|(_, product)| *product);
        let counts = match self.condition {
            Condition::Always => true,
            Condition::East => machine.line == "east",
            Condition::NoPins => product? != "pin",
        };
        let unix = NOON / super::SECOND + second;
        let keys = self.keys.iter().map(|key| match key {
            Key::Machine => machine.name.clone(),
            Key::Line => machine.line.to_owned(),
            Key::Product => product.unwrap_or("null").to_owned(),
            Key::Bucket(length) => (unix / length * length).to_string(),
            Key::MinuteOfTen => (second / 60 % 10).to_string(),
        });
        counts.then(|| keys.collect())
    }

    /// What one second adds. `None` if that is unknown.
    fn amount(&self, total: Total, machine: &Machine, second: i64) -> Option<f64> {
        let kw_goes_on = self.range.is_some() || next(&machine.kw, second).is_some();
        let running_goes_on = self.range.is_some() || next(&machine.running, second).is_some();
        match total {
            Total::Increase => {
                let (start, low) = self.latest(&machine.counted, second)?;
                let (end, high) = next(&machine.counted, second)?;
                self.bridges(end - start).then(|| (high - low) / (end - start) as f64)
            }
            Total::Integral => {
                let (start, from) = self.latest(&machine.kw, second)?;
                let (end, to) = next(&machine.kw, second)?;
                let to = if self.bridges(end - start) { to.or(from) } else { from };
                Some(from? + (to? - from?) * ((second - start) as f64 + 0.5) / (end - start) as f64)
            }
            Total::StepIntegral if kw_goes_on => Some(self.latest(&machine.kw, second)?.1? * 2.0),
            Total::Mean if kw_goes_on => self.latest(&machine.kw, second)?.1,
            Total::Running if running_goes_on => {
                Some(self.latest(&machine.running, second)?.1.into())
            }
            Total::UnderLoad if kw_goes_on || running_goes_on => {
                let is_loaded = self.latest(&machine.kw, second)?.1? > 5.0;
                Some((self.latest(&machine.running, second)?.1 == is_loaded).into())
            }
            _ => None,
        }
    }

    fn bridges(&self, gap: i64) -> bool {
        self.max_gap.is_none_or(|max| gap <= max)
    }

    fn latest<T: Copy>(&self, signal: &Signal<T>, second: i64) -> Option<(i64, T)> {
        let (time, value) = signal.range(..=second).next_back()?;
        self.bridges(second + 1 - time).then_some((*time, *value))
    }
}

fn next<T: Copy>(signal: &Signal<T>, second: i64) -> Option<(i64, T)> {
    signal.range(second + 1..).next().map(|(time, value)| (*time, *value))
}
