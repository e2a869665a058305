//! Decides which machine a row is of, so that a new process or version goes on with what was learned
//! of the old one.
//!
//! A *source* is a series as its rows name it. By [the definition](tidewire_store::machine), several
//! sources may be one machine. A source takes a machine over if it begins when that machine's next
//! row is due or overdue. One that reports side by side with it is a machine of its own.

use std::borrow::Cow;
use std::collections::HashMap;

use tidewire_idl::{Encoding, Sample, SampleInfo};
use tidewire_store::machine::{POINT, identifies_machine, lasting_point};
use tidewire_stream::Extracted;
use tidewire_types::line::{RowRef, read_tags, write_tags};

use crate::point;
use crate::series_id::SeriesId;

/// A row is due once this share of the machine's last interval has passed.
const DUE_SHARE: f64 = 0.9;

/// The cache of sources is cleared at this size, so that ever new ones cannot exhaust the memory.
const MAX_SOURCES: usize = 1 << 16;

/// The machines of one topic or table.
#[derive(Default)]
pub(crate) struct Machines {
    /// What lasts of the name of each source. It is `None` if that is all of it.
    lasting_names: HashMap<SeriesId, Option<SeriesId>>,
    /// The machines whose sources have the same lasting name, by that name.
    namesakes: HashMap<SeriesId, Vec<Machine>>,
}

struct Machine {
    /// The lasting name, or else that of the machine's first source.
    name: SeriesId,
    source: SeriesId,
    /// The source before that one, which proves to be another machine if it comes back too early.
    earlier_source: Option<SeriesId>,
    last_time: i64,
    /// The time between its last two rows.
    interval: Option<i64>,
}

impl Machine {
    fn new(name: SeriesId, source: SeriesId, time: i64) -> Self {
        Self { name, source, earlier_source: None, last_time: time, interval: None }
    }

    fn is_due(&self, time: i64) -> bool {
        let silence = time.saturating_sub(self.last_time) as f64;
        self.interval.is_some_and(|interval| silence >= DUE_SHARE * interval as f64)
    }
}

impl Machines {
    /// The name of the machine that a row is of.
    pub fn of_row(&mut self, info: &SampleInfo, row: &Extracted<'_>) -> SeriesId {
        let source = SeriesId::new(&point::of_sample(info, row.point), row.group);
        if self.lasting_names.len() >= MAX_SOURCES {
            self.lasting_names.clear();
        }
        let lasting = self
            .lasting_names
            .entry(source.clone())
            .or_insert_with(|| lasting_name(&source, row.point.is_none()));
        match lasting.clone() {
            Some(lasting) => self.follow(lasting, source, info.source_time),
            None => source,
        }
    }

    /// The collection point by which the machines of a writer are known.
    pub fn point_of_writer<'a>(&'a self, writer_point: &'a str) -> &'a str {
        let mut machines = self.namesakes.values().flatten();
        let machine = machines.find(|machine| &*machine.source.point == writer_point);
        machine.map_or(writer_point, |machine| &machine.name.point)
    }

    fn follow(&mut self, lasting: SeriesId, source: SeriesId, time: i64) -> SeriesId {
        let machines = self.namesakes.entry(lasting.clone()).or_default();
        let known = machines.iter().position(|machine| machine.source == source);
        let index = known.unwrap_or_else(|| assign(machines, lasting, source, time));

        let machine = &mut machines[index];
        if time > machine.last_time {
            // The pause of a restart says nothing of the machine's pace.
            if known.is_some() {
                machine.interval = Some(time.saturating_sub(machine.last_time));
            }
            machine.last_time = time;
        }
        machine.name.clone()
    }
}

/// Finds or adds the machine for a source that has none, and returns its index.
fn assign(machines: &mut Vec<Machine>, lasting: SeriesId, source: SeriesId, time: i64) -> usize {
    let left = machines.iter().position(|machine| machine.earlier_source.as_ref() == Some(&source));
    if let Some(index) = left.filter(|index| !machines[*index].is_due(time)) {
        let machine = &mut machines[index];
        let newcomer = std::mem::replace(&mut machine.source, source);
        machine.earlier_source = None;
        machines.push(Machine::new(newcomer.clone(), newcomer, time));
        return index;
    }

    let due = (0..machines.len()).filter(|index| machines[*index].is_due(time));
    if let Some(index) = left.or_else(|| due.min_by_key(|index| machines[*index].last_time)) {
        let machine = &mut machines[index];
        machine.earlier_source = Some(std::mem::replace(&mut machine.source, source));
        return index;
    }

    let name = if machines.is_empty() { lasting } else { source.clone() };
    machines.push(Machine::new(name, source, time));
    machines.len() - 1
}

/// `None` if a source's name has nothing that passes. A point in a sample's key never does.
fn lasting_name(source: &SeriesId, has_point_of_writer: bool) -> Option<SeriesId> {
    let point =
        if has_point_of_writer { lasting_point(&source.point) } else { Cow::from(&*source.point) };
    let tags = machine_tags(&source.group, None);
    let name = SeriesId::new(&point, tags.as_deref().unwrap_or(&source.group));
    (name != *source).then_some(name)
}

/// The tags that identify a machine. `None` if those are all, or the text is no list of tags.
fn machine_tags(text: &str, declared: Option<&[String]>) -> Option<String> {
    let tags = read_tags(text).ok()?;
    let kept = tags.iter().filter(|(name, _)| identifies_machine(name, declared));
    if kept.clone().count() == tags.len() {
        return None;
    }
    write_tags(kept.map(|(name, value)| (&**name, &**value))).ok()
}

/// Leaves a recorded sample only what its table or topic has `declared` to identify a machine.
pub(crate) fn apply_declaration(sample: &mut Sample, declared: &[String], is_row: bool) {
    let keeps_point = identifies_machine(POINT, Some(declared));
    if !keeps_point {
        sample.info.point = "".into();
    }
    if !is_row {
        return;
    }

    let Ok(mut row) = RowRef::decode(&sample.payload) else { return };
    if !keeps_point {
        row.point = "".into();
    }
    if let Some(tags) = machine_tags(&row.tags, Some(declared)) {
        row.tags = tags.into();
    }
    let mut payload = Vec::new();
    row.encode(Encoding::default(), &mut payload);
    sample.payload = payload.into();
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The machine of each row, which is given by its second, its writer's point and its tags.
    fn machines_of(rows: &[(i64, &str, &str)]) -> Vec<String> {
        let mut machines = Machines::default();
        let machine_of = |&(second, point, group): &(i64, &str, &str)| {
            let info = SampleInfo {
                source_time: second * 1_000_000_000,
                reception_time: 0,
                writer: Default::default(),
                sequence: 0,
                key: Default::default(),
                state: Default::default(),
                point: point.into(),
            };
            let row = Extracted { point: None, group, values: &[], concerned: true };
            let SeriesId { point, group } = machines.of_row(&info, &row);
            format!("{point}:{group}")
        };
        rows.iter().map(machine_of).collect()
    }

    #[test]
    fn a_restart_an_update_and_its_rollback_stay_one_machine() {
        let restarts = [(0, "r1/0a0a0a0a", ""), (10, "r1/0a0a0a0a", ""), (500, "r1/0b0b0b0b", "")];
        assert_eq!(machines_of(&restarts), ["r1:"; 3]);

        let versions = ["fw=1,host=a", "fw=1,host=a", "fw=2,host=a", "fw=2,host=a", "fw=1,host=a"];
        let rows: Vec<_> =
            (0..).step_by(10).zip(versions).map(|(at, tags)| (at, "", tags)).collect();
        assert_eq!(machines_of(&rows), [":host=a"; 5]);
    }

    #[test]
    fn writers_that_report_side_by_side_are_two_machines() {
        let (a, b) = ("0a0a0a0a", "0b0b0b0b");
        let from_the_start = [(0, a, ""), (1, b, ""), (10, a, ""), (11, b, "")];
        assert_eq!(machines_of(&from_the_start), [":", "0b0b0b0b:", ":", "0b0b0b0b:"]);

        // The second one looks like a successor until the first is back.
        let later = [(0, a, ""), (10, a, ""), (19, b, ""), (20, a, ""), (29, b, ""), (30, a, "")];
        assert_eq!(machines_of(&later)[3..], [":", "0b0b0b0b:", ":"]);
    }
}
