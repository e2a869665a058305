//! The devops load of the Time Series Benchmark Suite (TSBS) in line protocol: hosts that report
//! ten CPU metrics.
//!
//! One measurement, ten tags, ten bounded random walks; all hosts report one timestamp before the
//! next. The same options make the same bytes.

use std::ops::Range;

use rand::rngs::StdRng;
use rand::seq::IndexedRandom;
use rand::{Rng, SeedableRng};
use rand_distr::StandardNormal;

/// The fields that each host reports.
pub const FIELDS: [&str; 10] = [
    "usage_user",
    "usage_system",
    "usage_idle",
    "usage_nice",
    "usage_iowait",
    "usage_irq",
    "usage_softirq",
    "usage_steal",
    "usage_guest",
    "usage_guest_nice",
];

/// The first row is at 2016-01-01T00:00:00Z.
const START: i64 = 1_451_606_400;

/// Regions and the last letters of their data centres.
const REGIONS: [(&str, &str); 9] = [
    ("us-east-1", "abcde"),
    ("us-west-1", "ab"),
    ("us-west-2", "abc"),
    ("eu-west-1", "abc"),
    ("eu-central-1", "ab"),
    ("ap-southeast-1", "ab"),
    ("ap-southeast-2", "ab"),
    ("ap-northeast-1", "ac"),
    ("sa-east-1", "abc"),
];

/// How much is loaded, and of what kind.
#[derive(Clone, Debug, PartialEq)]
pub struct Load {
    /// Each host is one series.
    pub hosts: usize,
    /// The time from the first row to the last one.
    pub hours: f64,
    /// Seconds between two rows of a host.
    pub step: u32,
    /// The seed determines the random walks and the tags.
    pub seed: u64,
    /// Decimals of the values; 0 for integral values.
    pub decimals: u32,
    /// Integral values are written as integers (`12i`), not as floats (`12`).
    pub integers: bool,
}

impl Default for Load {
    fn default() -> Self {
        Self { hosts: 100, hours: 24.0, step: 10, seed: 1, decimals: 0, integers: false }
    }
}

impl Load {
    pub fn rows_of_a_host(&self) -> usize {
        ((self.hours * 3600.0) as usize / self.step as usize).max(1)
    }

    pub fn rows(&self) -> usize {
        self.hosts * self.rows_of_a_host()
    }

    /// Seconds since 1970 from the first row to where the next one would be.
    pub fn times(&self) -> Range<i64> {
        START..START + self.rows_of_a_host() as i64 * i64::from(self.step)
    }

    /// The rows from the first one on.
    pub fn lines(&self) -> Lines {
        Lines::new(self)
    }
}

/// Generates rows in line protocol. It holds the hosts, not the rows.
pub struct Lines {
    rng: StdRng,
    /// Measurement and tags of each host.
    heads: Vec<String>,
    /// The current value of each field of each host, from 0 to 100.
    walks: Vec<[f64; FIELDS.len()]>,
    /// The text in front of each field's value, such as `,usage_idle=`.
    field_prefixes: [String; FIELDS.len()],
    /// The text of every possible value, at the index of that value times `scale`.
    value_texts: Vec<String>,
    scale: f64,
    step: i64,
    next_row: usize,
    rows: usize,
}

impl Lines {
    fn new(load: &Load) -> Self {
        let mut rng = StdRng::seed_from_u64(load.seed);
        let scale = 10_u32.pow(load.decimals);
        let suffix = if load.integers && load.decimals == 0 { "i" } else { "" };
        let text = |value| {
            let digits = load.decimals as usize;
            format!("{:.digits$}{suffix}", f64::from(value) / f64::from(scale))
        };
        Self {
            heads: (0..load.hosts).map(|host| format!("cpu,{}", tags(host, &mut rng))).collect(),
            walks: (0..load.hosts)
                .map(|_| std::array::from_fn(|_| rng.random_range(0.0..100.0)))
                .collect(),
            field_prefixes: std::array::from_fn(field_prefix),
            value_texts: (0..=100 * scale).map(text).collect(),
            scale: f64::from(scale),
            step: i64::from(load.step),
            next_row: 0,
            rows: load.rows(),
            rng,
        }
    }

    /// How many are still to come.
    pub fn left(&self) -> usize {
        self.rows - self.next_row
    }

    /// The next lines, at most `rows`.
    pub fn take(&mut self, rows: usize) -> Vec<u8> {
        let rows = rows.min(self.left());
        let mut out = Vec::with_capacity(rows * 512);
        for row in self.next_row..self.next_row + rows {
            let tick = row / self.heads.len();
            let host = row % self.heads.len();
            out.extend_from_slice(self.heads[host].as_bytes());
            for (value, prefix) in self.walks[host].iter_mut().zip(&self.field_prefixes) {
                let change: f64 = self.rng.sample(StandardNormal);
                *value = (*value + change).clamp(0.0, 100.0);
                out.extend_from_slice(prefix.as_bytes());
                out.extend_from_slice(self.value_texts[(*value * self.scale) as usize].as_bytes());
            }
            let time = (START + tick as i64 * self.step) * 1_000_000_000;
            out.extend_from_slice(format!(" {time}\n").as_bytes());
        }
        self.next_row += rows;
        out
    }
}

fn field_prefix(field: usize) -> String {
    let separator = if field == 0 { ' ' } else { ',' };
    format!("{separator}{}=", FIELDS[field])
}

fn tags(host: usize, rng: &mut StdRng) -> String {
    let mut one_of = |words: &[&'static str]| *words.choose(rng).unwrap_or(&"");
    let os = one_of(&["Ubuntu16.10", "Ubuntu16.04LTS", "Ubuntu15.10"]);
    let arch = one_of(&["x64", "x86"]);
    let team = one_of(&["SF", "NYC", "LON", "CHI"]);
    let environment = one_of(&["production", "staging", "test"]);
    let (region, centres) = REGIONS[rng.random_range(0..REGIONS.len())];
    let centre = char::from(centres.as_bytes()[rng.random_range(0..centres.len())]);
    let rack = rng.random_range(0..100);
    let service = rng.random_range(0..20);
    let version = rng.random_range(0..2);
    format!(
        "hostname=host_{host},region={region},datacenter={region}{centre},rack={rack},os={os},\
         arch={arch},team={team},service={service},service_version={version},\
         service_environment={environment}"
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_same_seed_makes_the_same_lines_however_they_are_cut() {
        let load = Load { hosts: 3, hours: 0.1, step: 60, decimals: 2, ..Load::default() };
        assert_eq!((load.rows(), load.times().end - load.times().start), (18, 360));
        let (mut whole, mut cut) = (load.lines(), load.lines());
        let text = whole.take(usize::MAX);
        let mut pieces = Vec::new();
        while cut.left() > 0 {
            pieces.extend(cut.take(7));
        }
        assert_eq!(text, pieces);
        let text = String::from_utf8(text).unwrap();
        let last = text.lines().last().unwrap();
        assert!(last.starts_with("cpu,hostname=host_2,region="), "{last}");
        assert!(last.ends_with(" 1451606700000000000"), "{last}");
        assert_eq!(last.split([' ', ',']).filter(|part| part.starts_with("usage_")).count(), 10);
        assert!(whole.take(1).is_empty());
        let integers = Load { decimals: 0, integers: true, ..load }.lines().take(1);
        assert!(String::from_utf8(integers).unwrap().contains("i,usage_system="));
    }
}
