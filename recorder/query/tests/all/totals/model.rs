//! Random statements, and their results as sums over each second.
//!
//! A [`Statement`] asks for time-weighted totals of some machines. It can be written as SQL, and it
//! computes its own result the slow way: it puts each second of each machine into a group, and adds
//! what the signals amount to in that second.

use std::collections::BTreeMap;
use std::ops::Range;

use super::plant::{Machine, SECONDS, Signal};
use super::sql_time;
use crate::common::{NOON, Random, SECOND};

/// The window of the rollups, in seconds.
pub const WINDOW: i64 = 300;

/// An aggregate. [`Statement::sql`] has the call for each.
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
enum GroupKey {
    Machine,
    Line,
    Product,
    /// A bucket of so many seconds.
    Bucket(i64),
    /// The last digit of the minute, which makes groups of separate stretches of time.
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
    keys: Vec<GroupKey>,
    condition: Condition,
    /// The queried seconds after noon.
    range: Option<Range<i64>>,
    /// The longest time for which a reading counts, in seconds.
    max_gap: Option<i64>,
}

/// The results of each group, by its keys.
pub type Groups = BTreeMap<Vec<String>, Vec<Option<f64>>>;

impl Statement {
    pub fn new(random: &mut Random) -> Self {
        use Total::{Increase, Integral, Mean, Running, StepIntegral, UnderLoad};
        let mut totals = vec![Increase, Integral, StepIntegral, Mean, Running, UnderLoad];
        let required = random.pick(&totals);
        totals.retain(|total| *total == required || random.pick(&[true, false]));
        let by_tag = random.pick(&[None, Some(GroupKey::Machine), Some(GroupKey::Line)]);
        let mut statement = Self {
            totals,
            keys: Vec::from_iter(by_tag),
            condition: Condition::Always,
            range: None,
            max_gap: None,
        };

        // The range starts and ends at multiples of this.
        let mut grain = WINDOW;
        let fits_rollups = random.pick(&[true, false]);
        if fits_rollups {
            let buckets =
                [None, Some(GroupKey::Bucket(WINDOW)), Some(GroupKey::Bucket(3 * WINDOW))];
            statement.keys.extend(random.pick(&buckets));
            statement.condition = random.pick(&[Condition::Always, Condition::East]);
        } else {
            statement.keys.extend(random.pick(&[None, Some(GroupKey::Product)]));
            statement.keys.extend(random.pick(&[
                None,
                Some(GroupKey::Bucket(48)),
                Some(GroupKey::Bucket(WINDOW)),
                Some(GroupKey::MinuteOfTen),
            ]));
            statement.condition =
                random.pick(&[Condition::Always, Condition::East, Condition::NoPins]);
            statement.max_gap = random.pick(&[None, Some(30), Some(320)]);
            grain = random.pick(&[1, WINDOW]);
        }

        if random.between(0, 3) > 0 {
            let start = random.between(0, SECONDS / grain) * grain;
            statement.range = Some(start..start + random.between(1, SECONDS / grain) * grain);
        }
        statement
    }

    /// Whether rollups must give its exact result, however often the signals change.
    pub fn needs_only_windows(&self) -> bool {
        let is_whole = |key: &GroupKey| match key {
            GroupKey::Machine | GroupKey::Line => true,
            GroupKey::Bucket(length) => length % WINDOW == 0,
            GroupKey::Product | GroupKey::MinuteOfTen => false,
        };
        self.keys.iter().all(is_whole)
            && self.range.iter().all(|range| range.start % WINDOW == 0 && range.end % WINDOW == 0)
            && self.condition != Condition::NoPins
            && self.max_gap.is_none()
            && !self.totals.contains(&Total::UnderLoad)
    }

    pub fn key_count(&self) -> usize {
        self.keys.len()
    }

    pub fn sql(&self) -> String {
        let keys = self.keys.iter().map(|key| match key {
            GroupKey::Machine => "machine".to_owned(),
            GroupKey::Line => "line".to_owned(),
            GroupKey::Product => "product".to_owned(),
            GroupKey::Bucket(length) => {
                format!("to_unixtime(date_bin(INTERVAL '{length} seconds', time))")
            }
            GroupKey::MinuteOfTen => "date_part('minute', time)::BIGINT % 10".to_owned(),
        });

        let gap = self
            .max_gap
            .map(|seconds| format!(", max_gap => INTERVAL '{seconds} seconds'"))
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
        let range = match &self.range {
            Some(Range { start, end }) => {
                format!("AND time >= {} AND time < {}", sql_time(*start), sql_time(*end))
            }
            None => String::new(),
        };
        format!("SELECT {columns} FROM plant WHERE {condition} {range} GROUP BY ALL")
    }

    pub fn expected(&self, machines: &[Machine]) -> Groups {
        // Each group has a list for each total, with the amount of each of its seconds.
        let mut groups: BTreeMap<Vec<String>, Vec<Vec<f64>>> = BTreeMap::new();
        for machine in machines {
            for second in self.range.clone().unwrap_or(0..SECONDS) {
                let Some(group) = self.group(machine, second) else { continue };
                let group =
                    groups.entry(group).or_insert_with(|| vec![Vec::new(); self.totals.len()]);
                for (amounts, total) in group.iter_mut().zip(&self.totals) {
                    amounts.extend(self.amount(*total, machine, second));
                }
            }
        }

        let result = |(amounts, total): (&Vec<f64>, &Total)| {
            let divisor = if *total == Total::Mean { amounts.len() } else { 1 };
            (!amounts.is_empty()).then(|| amounts.iter().sum::<f64>() / divisor as f64)
        };
        groups
            .into_iter()
            .map(|(key, amounts)| (key, amounts.iter().zip(&self.totals).map(result).collect()))
            .collect()
    }

    /// A group that has a reading but none of its time has a total of 0, and that reading as its
    /// mean.
    pub fn may_be_instant(&self, total: usize, found: f64) -> bool {
        found == 0.0 || self.totals[total] == Total::Mean && self.range.is_none()
    }

    /// The keys of the group that a second belongs to, or `None` if the condition rejects it.
    fn group(&self, machine: &Machine, second: i64) -> Option<Vec<String>> {
        let product = machine.product.range(..=second).next_back().map(|(_, product)| *product);
        let is_selected = match self.condition {
            Condition::Always => true,
            Condition::East => machine.line == "east",
            Condition::NoPins => product? != "pin",
        };
        let unix = NOON / SECOND + second;
        let keys = self.keys.iter().map(|key| match key {
            GroupKey::Machine => machine.name.clone(),
            GroupKey::Line => machine.line.to_owned(),
            GroupKey::Product => product.unwrap_or("null").to_owned(),
            GroupKey::Bucket(length) => (unix / length * length).to_string(),
            GroupKey::MinuteOfTen => (second / 60 % 10).to_string(),
        });
        is_selected.then(|| keys.collect())
    }

    /// What one second adds. `None` if that is unknown.
    fn amount(&self, total: Total, machine: &Machine, second: i64) -> Option<f64> {
        // The last reading of a signal holds on only if the statement has a range.
        let kw_goes_on = self.range.is_some() || next_reading(&machine.kw, second).is_some();
        let running_goes_on =
            self.range.is_some() || next_reading(&machine.running, second).is_some();
        match total {
            Total::Increase => {
                let (start, low) = self.latest(&machine.counted, second)?;
                let (end, high) = next_reading(&machine.counted, second)?;
                self.bridges(end - start).then(|| (high - low) / (end - start) as f64)
            }
            Total::Integral => {
                let (start, from) = self.latest(&machine.kw, second)?;
                let (end, to) = next_reading(&machine.kw, second)?;
                let from = from?;
                // The line stays level before a bad reading, and before too long a gap.
                let to = if self.bridges(end - start) { to.unwrap_or(from) } else { from };
                let middle = (second - start) as f64 + 0.5;
                Some(from + (to - from) * middle / (end - start) as f64)
            }
            Total::StepIntegral if kw_goes_on => Some(self.held_kw(machine, second)? * 2.0),
            Total::Mean if kw_goes_on => self.held_kw(machine, second),
            Total::Running if running_goes_on => {
                let (_, is_running) = self.latest(&machine.running, second)?;
                Some(is_running.into())
            }
            Total::UnderLoad if kw_goes_on || running_goes_on => {
                let is_loaded = self.held_kw(machine, second)? > 5.0;
                let (_, is_running) = self.latest(&machine.running, second)?;
                Some((is_running == is_loaded).into())
            }
            _ => None,
        }
    }

    /// The power that holds in a second. It is unknown after a bad reading.
    fn held_kw(&self, machine: &Machine, second: i64) -> Option<f64> {
        let (_, kw) = self.latest(&machine.kw, second)?;
        kw
    }

    /// Whether a reading still counts after `gap` seconds.
    fn bridges(&self, gap: i64) -> bool {
        self.max_gap.is_none_or(|max| gap <= max)
    }

    /// The time and the value of the last reading, if it counts until the end of this second.
    fn latest<T: Copy>(&self, signal: &Signal<T>, second: i64) -> Option<(i64, T)> {
        let (time, value) = signal.range(..=second).next_back()?;
        self.bridges(second + 1 - time).then_some((*time, *value))
    }
}

fn next_reading<T: Copy>(signal: &Signal<T>, second: i64) -> Option<(i64, T)> {
    signal.range(second + 1..).next().map(|(time, value)| (*time, *value))
}
