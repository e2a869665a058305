//! Fuzz targets for every parser and decoder of external input. They check for panics, hangs, disproportionate memory use and
//! failed round trips.
//!
//! `tests/fuzz/libfuzzer` runs each [`Target`] under libFuzzer (`make fuzz`). `tests/smoke.rs` runs the same functions a bounded
//! number of times on reproducible input, on any toolchain. Start at [`TARGETS`].
//!
//! ```
//! let idl = tidewire_fuzz::target("idl").expect("one of TARGETS");
//! (idl.run)(b"struct S { long x; ");
//! tidewire_fuzz::smoke(idl, 1, 10);
//! ```

mod archives;
mod block;
mod cdr;
mod csv;
mod files;
mod flux;
mod formats;
mod history;
mod idl;
mod influx;
mod influxql;
mod ingress;
mod input;
mod journal;
mod launch;
mod memory;
mod mqtt;
mod mutate;
mod points;
mod qos;
#[path = "../../../idl/tests/support/random.rs"]
mod random;
mod rows;
mod rtps;
mod sites;
mod sketch;
mod upload;

pub use mutate::smoke;

/// A fuzz target.
#[derive(Clone, Copy, Debug)]
pub struct Target {
    /// As on the command line of `make fuzz`.
    pub name: &'static str,
    /// Runs the target on arbitrary bytes.
    ///
    /// # Panics
    /// The input found a bug.
    pub run: fn(&[u8]),
    /// The seed corpus: valid inputs.
    pub seeds: fn() -> Vec<Vec<u8>>,
    /// Tokens for the fuzzer's dictionary.
    pub words: &'static [&'static str],
}

/// All fuzz targets.
pub const TARGETS: &[Target] = &[
    Target { name: "cdr_decode", run: cdr::decode, seeds: cdr::seeds, words: &[] },
    Target { name: "cdr_round_trip", run: cdr::round_trip, seeds: cdr::seeds, words: &[] },
    Target { name: "idl", run: idl::run, seeds: idl::seeds, words: idl::WORDS },
    Target { name: "qos", run: qos::run, seeds: qos::seeds, words: qos::WORDS },
    Target { name: "launch", run: launch::run, seeds: launch::seeds, words: launch::WORDS },
    Target { name: "csv", run: csv::run, seeds: csv::seeds, words: csv::WORDS },
    Target { name: "files", run: files::run, seeds: files::seeds, words: files::WORDS },
    Target { name: "archives", run: files::run, seeds: archives::seeds, words: &[] },
    Target { name: "xlsx", run: archives::sheet, seeds: archives::sheets, words: archives::WORDS },
    Target { name: "influx_export", run: files::run, seeds: influx::exports, words: influx::WORDS },
    Target { name: "influx_csv", run: files::run, seeds: influx::tables, words: influx::WORDS },
    Target { name: "influx_copy", run: influx::copy, seeds: influx::answers, words: influx::JSON },
    Target { name: "influxql", run: influxql::run, seeds: influxql::seeds, words: influxql::WORDS },
    Target { name: "sketch", run: sketch::run, seeds: sketch::seeds, words: &[] },
    Target { name: "flux", run: flux::run, seeds: flux::seeds, words: flux::WORDS },
    Target { name: "points_lines", run: points::lines, seeds: points::seeds, words: points::WORDS },
    Target {
        name: "points_json",
        run: points::json,
        seeds: points::documents,
        words: points::MEMBERS,
    },
    Target {
        name: "points_stream",
        run: formats::json,
        seeds: formats::documents,
        words: points::MEMBERS,
    },
    Target { name: "points_csv", run: formats::csv, seeds: csv::seeds, words: csv::WORDS },
    Target {
        name: "points_protobuf",
        run: formats::protobuf,
        seeds: formats::messages,
        words: &[],
    },
    Target {
        name: "points_prometheus",
        run: formats::prometheus,
        seeds: formats::requests,
        words: &[],
    },
    Target { name: "journal", run: journal::run, seeds: journal::seeds, words: &[] },
    Target { name: "block", run: block::run, seeds: block::seeds, words: &[] },
    Target { name: "batch", run: rows::batches, seeds: rows::seeds, words: &[] },
    Target { name: "part", run: rows::files, seeds: rows::seeds, words: &[] },
    Target { name: "history", run: history::run, seeds: history::seeds, words: &[] },
    Target { name: "ingress", run: ingress::frames, seeds: ingress::seeds, words: &[] },
    Target {
        name: "ingress_lines",
        run: ingress::lines,
        seeds: ingress::line_seeds,
        words: ingress::WORDS,
    },
    Target { name: "mqtt", run: mqtt::payloads, seeds: mqtt::payload_seeds, words: mqtt::WORDS },
    Target {
        name: "mqtt_patterns",
        run: mqtt::patterns,
        seeds: mqtt::pattern_seeds,
        words: mqtt::PATTERN_WORDS,
    },
    Target { name: "sparkplug", run: mqtt::sparkplug, seeds: mqtt::sparkplug_seeds, words: &[] },
    Target { name: "sites", run: sites::run, seeds: sites::seeds, words: &[] },
    Target { name: "upload", run: upload::run, seeds: upload::seeds, words: upload::WORDS },
    Target { name: "rtps", run: rtps::run, seeds: rtps::seeds, words: &[] },
];

/// Looks up a target by name.
pub fn target(name: &str) -> Option<&'static Target> {
    TARGETS.iter().find(|target| target.name == name)
}

/// Runs a target once.
///
/// # Panics
/// There is no such target, or the input found a bug.
pub fn run(name: &str, data: &[u8]) {
    (target(name).expect("one of TARGETS").run)(data);
}

/// Initialises a fuzzer. If `TIDEWIRE_FUZZ_SEEDS` names a directory, writes the seeds and a dictionary (`words`) there and exits.
///
/// # Panics
/// There is no such target, or the folder cannot be written.
pub fn begin(name: &str) {
    let Some(dir) = std::env::var_os("TIDEWIRE_FUZZ_SEEDS") else { return };
    let target = target(name).expect("one of TARGETS");
    let dir = std::path::Path::new(&dir);
    let write = |name: String, bytes: &[u8]| {
        std::fs::write(dir.join(name), bytes).expect("the folder can be written")
    };
    for (i, seed) in (target.seeds)().iter().enumerate() {
        write(format!("seed-{i:02}"), seed);
    }
    let quoted = |word: &&str| {
        let hex: String = word.bytes().map(|byte| format!("\\x{byte:02x}")).collect();
        format!("\"{hex}\"\n")
    };
    write("words".to_owned(), target.words.iter().map(quoted).collect::<String>().as_bytes());
    std::process::exit(0);
}
