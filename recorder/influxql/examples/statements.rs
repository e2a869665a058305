//! What queries cost, over series in memory:
//! `cargo run --profile demo -p tidewire-influxql -p tidewire-unify --example statements`
//!
//! The tables supply slices and no summaries, so this is the cost of planning, aggregating and writing JSON.

use std::time::Instant;

use tidewire_influxql::result::{Epoch, json};
use tidewire_influxql::{
    Cells, Chunk, Column, Field, FieldType, Options, Scan, Source, SourceError, Table, Take, parse,
    run,
};

const SECOND: i64 = 1_000_000_000;
/// A day with a row every 10 seconds.
const ROWS: usize = 8640;
const CHUNK: usize = 1000;

struct Hosts {
    tags: Vec<String>,
    fields: Vec<Field>,
    names: Vec<String>,
    times: Vec<i64>,
    values: Vec<f64>,
}

impl Source for Hosts {
    fn measurements(&self, _policy: Option<&str>) -> Result<Vec<String>, SourceError> {
        Ok(vec!["cpu".into()])
    }

    fn table(
        &self,
        _policy: Option<&str>,
        _name: &str,
    ) -> Result<Option<Box<dyn Table + '_>>, SourceError> {
        Ok(Some(Box::new(self)))
    }
}

impl Table for &Hosts {
    fn tags(&self) -> &[String] {
        &self.tags
    }

    fn fields(&self) -> &[Field] {
        &self.fields
    }

    fn series(&self) -> usize {
        self.names.len()
    }

    fn tag(&self, series: usize, _tag: usize) -> &str {
        &self.names[series]
    }

    fn scan(&self, scan: &Scan<'_>, take: &mut Take<'_>) -> Result<(), SourceError> {
        let first = self.times.partition_point(|time| time < scan.times.start());
        let last = self.times.partition_point(|time| time <= scan.times.end());
        for series in scan.series {
            let mut starts: Vec<usize> = (first..last).step_by(CHUNK).collect();
            if scan.newest_first {
                starts.reverse();
            }
            for start in starts {
                let range = start..(start + CHUNK).min(last);
                let cells = Cells::Float(&self.values[range.clone()]);
                let columns = vec![Column { cells, valid: None }; scan.fields.len()];
                let chunk = Chunk { times: &self.times[range], columns: &columns };
                if take(*series, &chunk).is_break() {
                    break;
                }
            }
        }
        Ok(())
    }
}

fn main() -> Result<(), Box<dyn std::error::Error>> {
    let hosts = Hosts {
        tags: vec!["host".into()],
        fields: (0..10).map(|i| Field::new(format!("f{i}"), FieldType::Float)).collect(),
        names: (0..100).map(|i| format!("h{i:02}")).collect(),
        times: (0..ROWS as i64).map(|i| i * 10 * SECOND).collect(),
        values: (0..ROWS).map(|i| (i * 7919 % 1000) as f64 / 10.0).collect(),
    };
    println!("{:>9} {:>9}  query", "ms", "M values/s");
    for (values, text) in [
        (
            360,
            "SELECT mean(f0) FROM cpu WHERE host = 'h07' AND time >= 0 AND time < 1h GROUP BY time(1m)",
        ),
        (360, "SELECT f0 FROM cpu WHERE host = 'h07' AND time >= 0 AND time < 1h"),
        (
            720,
            "SELECT mean(f0) FROM cpu WHERE host =~ /^(h07|h12)$/ AND time >= 0 AND time < 1h GROUP BY host",
        ),
        (100 * ROWS, "SELECT mean(f0) FROM cpu"),
        (100 * ROWS, "SELECT max(f0) FROM cpu WHERE time >= 0 AND time < 24h GROUP BY time(1m)"),
        (
            1000 * ROWS,
            "SELECT mean(*) FROM cpu WHERE time >= 0 AND time < 24h GROUP BY time(1h), host",
        ),
        (100 * ROWS, "SELECT count(f0) FROM cpu WHERE f1 > 90.0"),
        (100 * ROWS, "SELECT percentile(f0, 95) FROM cpu GROUP BY host"),
        (100, "SELECT last(f0) FROM cpu GROUP BY host"),
        (
            500,
            "SELECT max(f0) FROM cpu WHERE time < 12h GROUP BY time(1m) ORDER BY time DESC LIMIT 5",
        ),
        (100 * ROWS, "SELECT non_negative_derivative(f0, 1s) FROM cpu GROUP BY host"),
    ] {
        let mut best = f64::INFINITY;
        for _ in 0..5 {
            let start = Instant::now();
            let statements = parse(text)?;
            let options = Options { now: 86_400 * SECOND, ..Options::default() };
            let answers: Vec<_> =
                statements.iter().map(|statement| run(statement, &hosts, &options)).collect();
            std::hint::black_box(json(&answers, Epoch::Milliseconds));
            best = best.min(start.elapsed().as_secs_f64());
        }
        println!("{:>9.3} {:>9.1}  {text}", best * 1e3, values as f64 / best / 1e6);
    }
    Ok(())
}
