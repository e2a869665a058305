//! The ingest benchmark: write rates, and CPU, disk and memory until the database has settled.

use std::time::Instant;

use super::comparison::{Better, Comparison};
use super::database::Database;
use super::load::{FIELDS, Lines};
use super::server::Server;
use super::{Listener, Options, interrupted};
use crate::usage::ResidentMemory;
use crate::{BenchError, median};

/// The minimum number of runs for each batch size.
const MIN_RUNS: usize = 5;

/// Rows that are generated before they are sent, at most: about 80 MB.
const MAX_ROWS_PER_RUN: usize = 200_000;

/// The cost of writing.
pub struct WriteCost {
    /// Rows a second of each run, by size of a write.
    rates: Vec<Vec<f64>>,
    /// CPU seconds from the start until it had settled.
    cpu_seconds: f64,
    disk_bytes: u64,
    /// The memory once it had settled.
    memory: ResidentMemory,
}

impl WriteCost {
    /// Returns the runs of the batch size with the highest median.
    fn best_rates(&self) -> Vec<f64> {
        let measured = self.rates.iter().filter(|runs| !runs.is_empty());
        measured.max_by(|a, b| median(a).total_cmp(&median(b))).cloned().unwrap_or_default()
    }
}

/// Writes the whole load and waits until the database has settled.
pub fn measure(
    server: &mut Server,
    options: &Options,
    listener: &mut Listener<'_>,
) -> Result<WriteCost, BenchError> {
    let name = server.database.name();
    let rows = options.load.rows();
    let rows_per_run = rows_of_a_run(rows, options);
    let mut lines = options.load.lines();
    let mut rates = vec![Vec::new(); options.batches.len()];
    for size_index in (0..options.batches.len()).cycle() {
        if lines.left() == 0 {
            break;
        }
        interrupted(listener.stop)?;
        let done = rows - lines.left();
        (listener.progress)(&format!("{name}: {done} of {rows} rows"));

        // Generate first, so that it does not count as the database's time.
        let batches = cut(&mut lines, rows_per_run, options.batches[size_index], options.clients);
        let count = rows - lines.left() - done;
        let start = Instant::now();
        server.write(&batches)?;
        rates[size_index].push(count as f64 / start.elapsed().as_secs_f64());
    }

    (listener.progress)(&format!("{name} settles"));
    server.settle(options.rest, listener.stop)?;
    Ok(WriteCost {
        rates,
        cpu_seconds: server.cpu_seconds()?,
        disk_bytes: server.disk_bytes(),
        memory: server.memory()?,
    })
}

/// Rows per run, chosen so that there are enough runs and enough writes in each.
fn rows_of_a_run(rows: usize, options: &Options) -> usize {
    let largest = options.batches.iter().max().copied().unwrap_or(1);
    let enough = (2 * options.clients * largest).min(MAX_ROWS_PER_RUN);
    let run = (rows / (MIN_RUNS * options.batches.len())).clamp(enough, MAX_ROWS_PER_RUN);
    // The last run is as long as the others.
    rows.div_ceil(rows.div_ceil(run))
}

/// The next rows in writes of at most `size` rows, as many for each client.
fn cut(lines: &mut Lines, rows: usize, size: usize, clients: usize) -> Vec<Vec<u8>> {
    let rows = rows.min(lines.left());
    let writes = rows.div_ceil(size).next_multiple_of(clients);
    let left_after_run = lines.left() - rows;
    let mut batches = Vec::new();
    for writes_left in (1..=writes).rev() {
        let rows_left = lines.left() - left_after_run;
        if rows_left > 0 {
            batches.push(lines.take(rows_left.div_ceil(writes_left)));
        }
    }
    batches
}

/// A quantity has a name, a unit, and a way to read it.
type Quantity<'a> = (&'a str, &'static str, &'a dyn Fn(&WriteCost) -> f64);

/// The databases side by side, Tidewire first.
pub fn comparisons(written: &[(Database, WriteCost)], options: &Options) -> Vec<Comparison> {
    let values = (options.load.rows() * FIELDS.len()) as f64;
    let mut comparisons = Vec::new();
    for (index, size) in options.batches.iter().enumerate() {
        // A small load has too few runs for all sizes.
        if written.iter().all(|(_, written)| !written.rates[index].is_empty()) {
            let name = format!("rows written, {size} at a time");
            let runs = runs_of(written, |cost| cost.rates[index].clone());
            comparisons.push(Comparison::of_runs(name, "1/s", Better::More, &runs));
        }
    }

    let name = "rows written, each at its best".to_owned();
    comparisons.push(Comparison::of_runs(
        name,
        "1/s",
        Better::More,
        &runs_of(written, WriteCost::best_rates),
    ));

    let quantities: [Quantity<'_>; 4] = [
        ("processor time for a million values", "s", &|cost| cost.cpu_seconds / values * 1e6),
        ("a value on disk", "B", &|cost| cost.disk_bytes as f64 / values),
        ("memory when settled", "MiB", &|cost| cost.memory.current_mib),
        ("memory at most", "MiB", &|cost| cost.memory.peak_mib),
    ];
    for (name, unit, value) in quantities {
        let runs = runs_of(written, |cost| vec![value(cost)]);
        comparisons.push(Comparison::of_runs(name.to_owned(), unit, Better::Less, &runs));
    }
    comparisons
}

fn runs_of(
    written: &[(Database, WriteCost)],
    values: impl Fn(&WriteCost) -> Vec<f64>,
) -> Vec<(Database, Vec<f64>)> {
    written.iter().map(|(database, cost)| (*database, values(cost))).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tsdb::Load;

    #[test]
    fn writes_are_shared_out_evenly() {
        let load = Load { hosts: 10, hours: 1.0, ..Load::default() };
        let mut lines = load.lines();
        let rows = |batches: &[Vec<u8>]| -> Vec<usize> {
            batches.iter().map(|b| b.iter().filter(|byte| **byte == b'\n').count()).collect()
        };
        assert_eq!(rows(&cut(&mut lines, 1000, 300, 2)), [250; 4]);
        assert_eq!(rows(&cut(&mut lines, 1001, 5000, 2)), [501, 500]);
        assert_eq!(rows(&cut(&mut lines, 5000, 400, 1)), [400, 400, 400, 399]);
        assert_eq!(lines.left(), 0);
    }
}
