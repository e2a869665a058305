//! The queries of the database benchmark, in no particular language: the fifteen shapes that the
//! Time Series Benchmark Suite (TSBS) has for its devops load, and two more.

use rand::rngs::StdRng;
use rand::{Rng, SeedableRng};

use super::load::{FIELDS, Load};

/// What a query computes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    /// The greatest values in each window.
    Max,
    /// The means of each host in each window.
    Mean,
    /// The rows of busy CPUs.
    Busy,
    /// The greatest values of the last five minutes before a time.
    Latest,
    /// The last row of each host.
    Last,
    /// How many values there are.
    Count,
}

/// A family of queries, which differ in hosts and times.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Shape {
    /// The name is that of TSBS.
    pub name: &'static str,
    kind: Kind,
    fields: usize,
    /// A query picks this many hosts at random, or reads all if it is 0.
    hosts: usize,
    /// A query covers this many hours, or the whole time range if it is 0.
    hours: f64,
    /// Seconds of a window.
    window: i64,
}

const fn shape(
    name: &'static str,
    kind: Kind,
    fields: usize,
    hosts: usize,
    hours: f64,
    window: i64,
) -> Shape {
    Shape { name, kind, fields, hosts, hours, window }
}

pub const SHAPES: [Shape; 17] = [
    shape("single-groupby-1-1-1", Kind::Max, 1, 1, 1.0, 60),
    shape("single-groupby-1-1-12", Kind::Max, 1, 1, 12.0, 60),
    shape("single-groupby-1-8-1", Kind::Max, 1, 8, 1.0, 60),
    shape("single-groupby-5-1-1", Kind::Max, 5, 1, 1.0, 60),
    shape("single-groupby-5-1-12", Kind::Max, 5, 1, 12.0, 60),
    shape("single-groupby-5-8-1", Kind::Max, 5, 8, 1.0, 60),
    shape("cpu-max-all-1", Kind::Max, 10, 1, 8.0, 3600),
    shape("cpu-max-all-8", Kind::Max, 10, 8, 8.0, 3600),
    shape("double-groupby-1", Kind::Mean, 1, 0, 12.0, 3600),
    shape("double-groupby-5", Kind::Mean, 5, 0, 12.0, 3600),
    shape("double-groupby-all", Kind::Mean, 10, 0, 12.0, 3600),
    shape("high-cpu-1", Kind::Busy, 10, 1, 12.0, 0),
    shape("high-cpu-all", Kind::Busy, 10, 0, 12.0, 0),
    shape("groupby-orderby-limit", Kind::Latest, 1, 0, 0.0, 60),
    shape("lastpoint", Kind::Last, 10, 0, 0.0, 0),
    shape("lastpoint-5m", Kind::Last, 10, 0, 1.0 / 12.0, 0),
    shape("count-all", Kind::Count, 10, 0, 0.0, 0),
];

/// One query. Its times are seconds since 1970 and aligned to a window, so that each language must
/// give the same numbers.
#[derive(Clone, Debug, PartialEq)]
pub struct Query {
    pub kind: Kind,
    pub fields: &'static [&'static str],
    /// The query reads all hosts if this is empty.
    pub hosts: Vec<String>,
    /// The first time.
    pub start: i64,
    /// The time after the last one.
    pub end: i64,
    /// Seconds of a window, or between two rows where there are none.
    pub step: i64,
    /// Whether rows before `start` are left out.
    pub bounded: bool,
}

impl Shape {
    /// Returns endless queries of this shape, which are the same for the same load.
    pub fn questions(&self, load: &Load) -> impl Iterator<Item = Query> + use<> {
        let shape = *self;
        let load = load.clone();
        // The name goes into the seed, so that each shape picks other hosts and times.
        let seed = self
            .name
            .bytes()
            .fold(load.seed, |sum, byte| sum.wrapping_mul(31).wrapping_add(u64::from(byte)));
        let mut rng = StdRng::seed_from_u64(seed);
        std::iter::repeat_with(move || shape.query(&load, &mut rng))
    }

    /// Returns the start and the end of a query.
    fn pick_times(&self, load: &Load, step: i64, rng: &mut StdRng) -> (i64, i64) {
        let times = load.times();
        let whole = times.end - times.start;
        let length = ((self.hours * 3600.0) as i64).min(whole) / step * step;
        match self.kind {
            Kind::Latest => {
                // The end is at least an hour after the beginning, if the load is that long.
                let first = (whole.min(3600) / step).max(1);
                let last = (whole / step).max(first);
                (times.start, times.start + rng.random_range(first..=last) * step)
            }
            Kind::Last | Kind::Count if length == 0 => (times.start, times.end),
            Kind::Last | Kind::Count => (times.end - length, times.end),
            _ => {
                let length = length.max(step);
                let steps = (whole - length).max(0) / step;
                let start = times.start + rng.random_range(0..=steps) * step;
                (start, start + length)
            }
        }
    }

    fn query(&self, load: &Load, rng: &mut StdRng) -> Query {
        let step = if self.window == 0 { i64::from(load.step) } else { self.window };
        let (start, end) = self.pick_times(load, step, rng);
        let hosts = match self.hosts {
            0 => Vec::new(),
            count => rand::seq::index::sample(rng, load.hosts, count.min(load.hosts)).into_vec(),
        };
        Query {
            kind: self.kind,
            fields: &FIELDS[..self.fields],
            hosts: hosts.iter().map(|host| format!("host_{host}")).collect(),
            start,
            end,
            step,
            bounded: start > load.times().start,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn queries_stay_within_the_load_and_begin_with_a_whole_window() {
        let load = Load { hosts: 5, ..Load::default() };
        let times = load.times();
        for shape in SHAPES {
            for query in shape.questions(&load).take(50) {
                assert!(query.start >= times.start && query.end <= times.end, "{query:?}");
                assert!(query.start < query.end, "{query:?}");
                assert_eq!((query.start - times.start) % query.step, 0, "{query:?}");
                assert!(query.hosts.len() <= 5, "{query:?}");
            }
            assert!(shape.questions(&load).take(5).eq(shape.questions(&load).take(5)));
        }
    }
}
