//! `tidewire bench`: measures Tidewire and other software side by side, in one run.
//!
//! The crate `tidewire-bench` measures; this file chooses the benchmark and prints its figures. A
//! *peer* is the software that a figure compares Tidewire with. A benchmark that needs a second
//! process, its *far end*, starts this executable again with the hidden option `--far-end`.

use std::path::PathBuf;
use std::process::Command;

use clap::ValueEnum;
use tidewire_bench::cluster::Scale;
use tidewire_bench::{Figure, detect};
use tidewire_edge::base::{Progress, Remedy, Usage, output};
use tidewire_edge::kinds::python::interpreter;

use super::harness::{format_measurement, print_json_lines, print_note, run_with_programs};
use super::{flow, footprint, tsdb};

#[derive(Debug, clap::Args)]
#[command(
    after_help = "Examples:\n  tidewire bench bus\n  tidewire bench dds --only '64 B'\n  tidewire bench store --json\n  tidewire bench ingress --runs 9\n  \
                  tidewire bench flow --runs 3 --only bridge --sizes 64,65536\n  \
                  tidewire bench footprint --dir /mnt/card --only written\n  \
                  tidewire bench tsdb --hosts 100000 --hours 0.5 --questions 0\n\n\
                  Medians over interleaved runs; ratio = ours / theirs of neighbouring runs. Measure with the binary \
                  of `make build` or of a\npackage: a plain `cargo build` is not optimised."
)]
pub struct Args {
    /// What to measure
    #[arg(value_enum)]
    pub name: Benchmark,
    /// Be the second process of a bus benchmark
    #[arg(long, hide = true, value_name = "JOB")]
    pub far_end: Option<String>,
    /// Interleaved runs, at least 5 (flow: at least 1; footprint: 1 unless given)
    #[arg(long, default_value_t = 5, default_value_if("name", "footprint", "1"))]
    pub runs: usize,
    /// Only the measurements whose name contains this, such as `64 B` (bus, dds, flow, footprint, ingress, server, cluster, sites, path, tsdb, sql, python)
    #[arg(long, value_name = "TEXT", default_value = "", hide_default_value = true)]
    pub only: String,
    /// Cyclone DDS's own measuring program (dds, flow) [default: that of deploy/ddsperf.sh, else of the system]
    #[arg(long, value_name = "PROGRAM", env = "TIDEWIRE_DDSPERF")]
    pub ddsperf: Option<PathBuf>,
    /// Samples per run (store)
    #[arg(long, default_value_t = 200_000)]
    pub samples: usize,
    /// Rows of the plant (sql); the market has three fifths as many, and the robot a fifth. Groups (cluster) scan half as many
    #[arg(long, default_value_t = 10_000_000, value_parser = clap::value_parser!(u32).range(10_000..))]
    pub rows: u32,
    /// Folder for scratch files (flow, footprint, store, robot, files, server, cluster, sites, path, tsdb, sql, python); its disk is what is measured
    #[arg(long, value_name = "DIR", default_value = ".")]
    pub dir: PathBuf,
    /// Folder with the public data (detect)
    #[arg(long, value_name = "DIR", env = "TIDEWIRE_DATA", default_value = ".")]
    pub data: PathBuf,
    #[command(flatten)]
    pub flow: flow::Args,
    #[command(flatten)]
    pub tsdb: tsdb::Args,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum Benchmark {
    /// Latency and throughput against raw iceoryx2, raw RustDDS and, if built in, raw Cyclone DDS
    Bus,
    /// The Cyclone backend, if built in, against Cyclone DDS's own ddsperf
    Dds,
    /// Throughput, latency and losses of record, replay and bridge between programs on Cyclone DDS, against a direct connection (`apt-get install cyclonedds-tools`)
    Flow,
    /// CPU, wake-ups, memory, link and bytes written to the device on a quiet robot, against a plain DDS reader and MCAP
    Footprint,
    /// Recording against MCAP
    Store,
    /// Recording two 1080p cameras, a lidar and an IMU, against MCAP with zstd
    Robot,
    /// An import of MCAP against only reading it
    Files,
    /// Each UDP receive path against blocking recv, between network namespaces (needs root)
    Ingress,
    /// HTTP writes in each format against InfluxDB, and with 200 subscribers
    Server,
    /// One recorder against two and three replicas, and one group against two and four (`--only group`), with the same CPU share for each recorder
    Cluster,
    /// Bridges between two sites against raw zenoh, and catching up over a slow link
    Sites,
    /// The latency of the demo with and without the resource manager, alone and beside `stress-ng`
    Path,
    /// `detect` and `forecast` on simulated arms and public data (NAB, SKAB, Tennessee Eastman, UCR, a UR10e, turbines, ETT, ASD)
    Detect,
    /// HTTP writes and queries against VictoriaMetrics and InfluxDB (`apt-get install victoria-metrics influxdb`)
    Tsdb,
    /// SQL against DuckDB and ClickHouse: `pip install duckdb chdb mcap numpy pyarrow`
    Sql,
    /// The Python package against `cyclonedds` and `duckdb`: `pip install tidewire cyclonedds duckdb pandas`
    Python,
}

/// The entry point of all benchmarks but that of Python, which every build has.
///
/// It is passed as a value, so that the linker can leave the benchmarks out of the Python package.
#[derive(Clone, Copy)]
pub struct Benches(pub(crate) fn(&Args, bool) -> anyhow::Result<()>);

pub fn run(args: &Args, json: bool, benches: Option<Benches>) -> anyhow::Result<()> {
    // One round of these takes minutes, and already shows losses or waste.
    let min_runs = if matches!(args.name, Benchmark::Flow | Benchmark::Footprint) { 1 } else { 5 };
    if args.runs < min_runs {
        let text = format!("--runs {} is too few for a median: give {min_runs} or more", args.runs);
        return Err(Usage(text).into());
    }
    match (args.name, benches) {
        (Benchmark::Python, _) => measure_python(args, json),
        (_, Some(Benches(measure))) => measure(args, json),
        (_, None) => Err(anyhow::anyhow!("the Python package has no benchmark but `python`"))
            .remedy("build the binary, which has all: `make build` in a checkout"),
    }
}

fn measure_python(args: &Args, json: bool) -> anyhow::Result<()> {
    let python = interpreter();
    let mut progress_line = Progress::new(json);
    let mut progress = |step: &str| progress_line.show(|| step.to_owned());
    let figures =
        tidewire_bench::python::run(&python, &args.dir, args.runs, &args.only, &mut progress);
    progress_line.clear();
    print(&figures?, json)
}

/// Runs the benchmark that `args` names, and prints its figures. [`Benches`] points here.
pub fn measure(args: &Args, json: bool) -> anyhow::Result<()> {
    if let Some(job) = &args.far_end {
        return run_far_end(args.name, job);
    }

    let tidewire = std::env::current_exe()?;
    let name = if matches!(args.name, Benchmark::Dds) { "dds" } else { "bus" };
    let far_end = |job: &str| {
        let mut command = Command::new(&tidewire);
        command.args(["bench", name, "--far-end", job]);
        command
    };
    let mut progress_line = Progress::new(json);
    let mut progress = |step: &str| progress_line.show(|| step.to_owned());

    let Args { runs, ref only, ref dir, .. } = *args;

    let figures = match args.name {
        Benchmark::Bus => tidewire_bench::bus::run(runs, only, &far_end, &mut progress)?,
        Benchmark::Dds => {
            let ddsperf = args.ddsperf.as_deref();
            tidewire_bench::dds::run(runs, only, ddsperf, &far_end, &mut progress, &mut print_note)?
        }
        Benchmark::Flow => return flow::run(args, &tidewire, json),
        Benchmark::Footprint => return footprint::run(args, &tidewire, json),
        Benchmark::Store => tidewire_bench::store::run(dir, args.samples, runs, &mut progress)?,
        Benchmark::Robot => tidewire_bench::robot::run(&tidewire, dir, runs, &mut progress)?,
        Benchmark::Files => tidewire_bench::files::run(dir, runs, &mut progress)?,
        Benchmark::Ingress => {
            tidewire_bench::ingress::run(runs, only, &mut progress, &mut print_note)?
        }
        Benchmark::Server => run_with_programs(&tidewire, json, |programs, listener| {
            tidewire_bench::server::run(runs, only, programs, dir, listener)
        })?,
        Benchmark::Cluster => run_with_programs(&tidewire, json, |programs, listener| {
            let scale = Scale { rows: args.rows as usize, rest: args.tsdb.rest };
            tidewire_bench::cluster::run_at(scale, runs, only, programs, dir, listener)
        })?,
        Benchmark::Sites => tidewire_bench::sites::run(&tidewire, dir, runs, only, &mut progress)?,
        Benchmark::Path => {
            tidewire_bench::path::run(&tidewire, dir, runs, only, &mut progress, &mut print_note)?
        }
        Benchmark::Detect => {
            let mut figures = detect::run(&args.data, runs, only, &mut progress)?;
            figures.extend(detect::bolt::run(
                &interpreter(),
                runs,
                only,
                &mut progress,
                &mut print_note,
            )?);
            figures
        }
        Benchmark::Tsdb => return tsdb::run(args, &tidewire, json),
        Benchmark::Sql => {
            let rows = args.rows as usize;
            tidewire_bench::sql::run(
                &tidewire,
                &interpreter(),
                dir,
                rows,
                runs,
                only,
                &mut progress,
            )?
        }
        Benchmark::Python => return measure_python(args, json),
    };
    progress_line.clear();
    print(&figures, json)
}

fn run_far_end(benchmark: Benchmark, job: &str) -> anyhow::Result<()> {
    match benchmark {
        Benchmark::Dds => tidewire_bench::dds::far_end(job)?,
        Benchmark::Flow => tidewire_bench::flow::far_end(job)?,
        Benchmark::Footprint => tidewire_bench::footprint::far_end(job)?,
        Benchmark::Robot => tidewire_bench::robot::write_mcap(job.as_ref())?,
        _ => tidewire_bench::bus::far_end(job)?,
    }
    Ok(())
}

fn print(figures: &[Figure], json: bool) -> anyhow::Result<()> {
    if json {
        return print_json_lines(figures);
    }
    let columns = ["WHAT", "UNIT", ">OURS", "PEER", ">THEIRS", ">RATIO", "INTERQUARTILE RANGE"];
    output::print(&output::table(&columns, figures.iter().map(row)));
    Ok(())
}

fn row(figure: &Figure) -> Vec<String> {
    let decimals = if figure.ours.abs() < 10.0 { 3 } else { 1 };
    vec![
        figure.name.clone(),
        figure.unit.to_owned(),
        format_measurement(figure.ours, decimals),
        figure.peer.to_owned(),
        format_measurement(figure.theirs, decimals),
        format_measurement(figure.ratio, 2),
        figure.ratio_range.map(|ratio| format_measurement(ratio, 2)).join(" to "),
    ]
}
