//! `tidewire serve` by each of its formats, beside InfluxDB's line protocol, and under subscribers.
//!
//! The rows are those of [`tsdb`](crate::tsdb), with two decimals. Both servers run on loopback
//! with their defaults. They take turns, and the one that is not measured is suspended, so that its
//! background work counts as its own time. A row counts as written once it is acknowledged: both
//! have it on disk then. Subscribers are on this machine, but only count what they receive. Not
//! measured: networks.
//!
//! ```
//! use tidewire_bench::server::FORMATS;
//!
//! assert_eq!(FORMATS[0].name, "line protocol");
//! let csv = FORMATS[2].encode(b"cpu,host=a usage=0.50,idle=1.25 7\n");
//! assert_eq!(String::from_utf8(csv)?, "time,host,usage,idle\n7,a,0.50,1.25\n");
//! # Ok::<(), std::string::FromUtf8Error>(())
//! ```

mod formats;
mod subscribers;

use std::path::Path;
use std::time::{Duration, Instant};

use crate::tsdb::{Database, Lines, Listener, Load, Programs, Server, interrupted};
use crate::{BenchError, Figure, disk};
pub use formats::{FORMATS, Format};
use subscribers::Subscribers;

/// Concurrent writing connections.
const CLIENTS: usize = 2;
const ROWS_PER_REQUEST: usize = 5000;
const ROWS_PER_RUN: usize = 200_000;
/// Runs with subscribers are this many times longer, to include the store's periodic work.
const SUBSCRIBER_RUN_FACTOR: usize = 10;
/// How long files must be unchanged between these runs.
const SETTLE_TIME: Duration = Duration::from_secs(1);
/// The numbers of subscribers and of their tables.
const SUBSCRIBERS: usize = 200;
const TABLES: usize = 20;

fn fail(what: impl ToString) -> BenchError {
    BenchError { bench: "server", what: what.to_string() }
}

/// The settings of a benchmark, and its progress listener.
struct ServerBench<'a, 'l> {
    runs: usize,
    only: &'a str,
    programs: &'a Programs<'a>,
    scratch: &'a Path,
    listener: &'a mut Listener<'l>,
}

/// Runs the measurements whose name contains `only`, in a temporary folder below `scratch`. Without
/// InfluxDB on this machine Tidewire is measured alone.
///
/// # Errors
/// A server does not start or refuses the rows, or the run is interrupted.
pub fn run(
    runs: usize,
    only: &str,
    programs: &Programs<'_>,
    scratch: &Path,
    listener: &mut Listener<'_>,
) -> Result<Vec<Figure>, BenchError> {
    let scratch = disk::temp_dir(scratch).map_err(fail)?;
    let mut bench = ServerBench { runs, only, programs, scratch: scratch.path(), listener };
    let mut ours = bench.start(Database::Tidewire)?;
    let mut figures = bench.formats(&mut ours)?;
    figures.extend(bench.subscribers(&mut ours)?);
    Ok(figures)
}

impl ServerBench<'_, '_> {
    fn start(&mut self, database: Database) -> Result<Server, BenchError> {
        (self.listener.progress)(&format!("{} starts", database.name()));
        Server::start(database, self.programs, self.scratch, CLIENTS, self.listener.stop)
    }

    /// Reports progress before each run.
    fn begin(&mut self, run: usize, what: &str) -> Result<(), BenchError> {
        (self.listener.progress)(&format!("run {run} of {}: {what}", self.runs));
        interrupted(self.listener.stop)
    }

    /// Measures each format beside InfluxDB.
    fn formats(&mut self, ours: &mut Server) -> Result<Vec<Figure>, BenchError> {
        let name = |format: &Format| format!("rows written, {}", format.name);
        let wanted: Vec<_> =
            FORMATS.iter().filter(|format| name(format).contains(self.only)).collect();
        if wanted.is_empty() {
            return Ok(Vec::new());
        }
        let mut theirs = match Database::InfluxDb.missing() {
            None => Some(self.start(Database::InfluxDb)?),
            Some(why) => {
                (self.listener.note)(&why);
                None
            }
        };

        let mut rows = RowSupply::new(self.runs * (wanted.len() + 1) * ROWS_PER_RUN);
        let mut rates = vec![Vec::new(); wanted.len()];
        let mut peer_rates = Vec::new();
        for run in 1..=self.runs {
            if let Some(theirs) = &mut theirs {
                self.begin(run, "InfluxDB")?;
                ours.suspend()?;
                theirs.resume()?;
                peer_rates.push(rate(theirs, &FORMATS[0], &rows.next_run())?);
                theirs.suspend()?;
                ours.resume()?;
            }
            for (format, rates) in wanted.iter().zip(&mut rates) {
                self.begin(run, format.name)?;
                rates.push(rate(ours, format, &rows.next_run())?);
            }
        }

        let figure = |(format, rates): (&&Format, &Vec<f64>)| {
            Figure::of_runs(name(format), "1/s", rates, "InfluxDB, line protocol", &peer_rates)
        };
        Ok(wanted.iter().zip(&rates).map(figure).collect())
    }

    /// Returns the seconds that the server takes for the rows of a run with or without subscribers.
    fn time_long_write(
        &self,
        server: &mut Server,
        rows: &mut RowSupply,
    ) -> Result<f64, BenchError> {
        let mut seconds = 0.0;
        for _ in 0..SUBSCRIBER_RUN_FACTOR {
            interrupted(self.listener.stop)?;
            seconds +=
                ROWS_PER_RUN as f64 / rate(server, &FORMATS[0], &rows.next_run_in_many_tables())?;
        }
        Ok(seconds)
    }

    /// Measures line protocol with and without subscribers.
    fn subscribers(&mut self, ours: &mut Server) -> Result<Vec<Figure>, BenchError> {
        let name = format!("rows written while {SUBSCRIBERS} follow {TABLES} tables");
        if !name.contains(self.only) {
            return Ok(Vec::new());
        }
        let mut rows = RowSupply::new(2 * self.runs * SUBSCRIBER_RUN_FACTOR * ROWS_PER_RUN);
        let mut rates = [Vec::new(), Vec::new()];
        let mut subscriber_rates = Vec::new();
        for run in 1..=self.runs {
            // Alternate which case goes first.
            for followed in [run % 2 == 1, run % 2 == 0] {
                self.begin(run, if followed { "with subscribers" } else { "without subscribers" })?;
                // Background work of the last run must not count in this one.
                ours.settle(SETTLE_TIME, self.listener.stop)?;
                let subscribers = if followed {
                    Some(Subscribers::start(ours.address(), SUBSCRIBERS, "*cpu_*")?)
                } else {
                    None
                };

                let seconds = self.time_long_write(ours, &mut rows)?;
                rates[usize::from(followed)]
                    .push((SUBSCRIBER_RUN_FACTOR * ROWS_PER_RUN) as f64 / seconds);
                if let Some(subscribers) = subscribers {
                    subscriber_rates.push(subscribers.end()? as f64 / seconds);
                }
            }
        }
        let [alone, followed] = &rates;
        Ok(vec![
            Figure::of_runs(name, "1/s", followed, "nobody follows", alone),
            Figure::of_runs("what each subscriber gets", "B/s", &subscriber_rates, "", &[]),
        ])
    }
}

/// Writes the batches in a format, and returns the rows per second.
fn rate(server: &mut Server, format: &Format, batches: &[Vec<u8>]) -> Result<f64, BenchError> {
    // Encode first, so that it does not count as the server's time.
    let bodies: Vec<Vec<u8>> = batches.iter().map(|rows| format.encode(rows)).collect();
    let params = [server.database.writes_to(), format.params].concat();
    let start = Instant::now();
    server.post(format.path, &params, &bodies)?;
    Ok((batches.len() * ROWS_PER_REQUEST) as f64 / start.elapsed().as_secs_f64())
}

/// New rows for each run.
struct RowSupply(Lines);

impl RowSupply {
    fn new(rows: usize) -> Self {
        let load = Load { decimals: 2, ..Load::default() };
        let seconds = rows.div_ceil(load.hosts) * load.step as usize;
        // The extra hour is a margin.
        Self(Load { hours: seconds as f64 / 3600.0 + 1.0, ..load }.lines())
    }

    fn next_run(&mut self) -> Vec<Vec<u8>> {
        (0..ROWS_PER_RUN / ROWS_PER_REQUEST).map(|_| self.0.take(ROWS_PER_REQUEST)).collect()
    }

    fn next_run_in_many_tables(&mut self) -> Vec<Vec<u8>> {
        self.next_run().into_iter().map(|lines| spread_over_tables(&lines)).collect()
    }
}

/// Moves lines of the table `cpu` to the tables `cpu_0` to `cpu_19`, in turn.
fn spread_over_tables(lines: &[u8]) -> Vec<u8> {
    let mut spread = Vec::with_capacity(lines.len() + "_19".len() * ROWS_PER_REQUEST);
    for (index, line) in lines.split_inclusive(|byte| *byte == b'\n').enumerate() {
        spread.extend_from_slice(format!("cpu_{}", index % TABLES).as_bytes());
        spread.extend_from_slice(line.strip_prefix(b"cpu").unwrap_or(line));
    }
    spread
}
