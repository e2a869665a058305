//! Fuzz targets for every parser and decoder of external input. They check for panics, hangs,
//! disproportionate memory use and failed round trips. Start at [`TARGETS`].
//!
//! The [`fuzzer`] runs a [`Target`] under libFuzzer (`make fuzz`). The ordinary tests call
//! [`smoke`], which runs it a bounded number of times on reproducible input.
//!
//! ```
//! let idl = tidewire_fuzz::target("idl").expect("one of TARGETS");
//! (idl.run)(b"struct S { long x; ");
//! tidewire_fuzz::smoke(idl, 1, 10);
//! ```

mod alerts;
mod archives;
mod block;
mod cdr;
mod checkpoint;
mod cluster;
mod csv;
mod files;
mod filter;
mod fixtures;
mod flux;
mod formats;
mod foxglove;
pub mod fuzzer;
mod history;
mod idl;
mod influx;
mod influxql;
mod ingress;
mod input;
mod journal;
mod launch;
mod memory;
mod model;
mod mqtt;
mod mutate;
mod points;
mod qos;
#[path = "../../../idl/tests/support/random.rs"]
mod random;
mod rows;
mod rtps;
mod rules;
mod sites;
mod sketch;
mod sql;
mod upload;

pub use mutate::smoke;

/// A fuzz target.
#[derive(Clone, Copy, Debug)]
pub struct Target {
    /// The name selects it on the command line of `.ci/fuzz.sh`.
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
    Target { name: "cdr_decode", run: cdr::decode, seeds: input::noise_seeds, words: &[] },
    Target { name: "cdr_round_trip", run: cdr::round_trip, seeds: input::noise_seeds, words: &[] },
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
    Target { name: "block", run: block::run, seeds: input::noise_seeds, words: &[] },
    Target { name: "batch", run: rows::batches, seeds: rows::seeds, words: &[] },
    Target { name: "part", run: rows::files, seeds: rows::seeds, words: &[] },
    Target { name: "history", run: history::run, seeds: history::seeds, words: &[] },
    Target { name: "ingress", run: ingress::frames, seeds: input::noise_seeds, words: &[] },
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
    Target { name: "sql", run: sql::plan, seeds: sql::seeds, words: sql::WORDS },
    Target { name: "sql_parameters", run: sql::bind, seeds: sql::values, words: sql::WORDS },
    Target { name: "rules", run: rules::run, seeds: rules::seeds, words: rules::WORDS },
    Target { name: "alerts", run: alerts::run, seeds: alerts::seeds, words: alerts::WORDS },
    Target { name: "filter", run: filter::run, seeds: filter::seeds, words: filter::WORDS },
    Target { name: "model", run: model::round_trip, seeds: model::seeds, words: model::WORDS },
    Target { name: "model_scores", run: model::score, seeds: model::seeds, words: model::WORDS },
    Target {
        name: "checkpoint",
        run: checkpoint::run,
        seeds: checkpoint::seeds,
        words: checkpoint::WORDS,
    },
    Target { name: "cluster_rpc", run: cluster::rpc, seeds: cluster::seeds, words: cluster::WORDS },
    Target {
        name: "cluster_handshake",
        run: cluster::handshake,
        seeds: cluster::hellos,
        words: cluster::WORDS,
    },
    Target { name: "foxglove", run: foxglove::run, seeds: foxglove::seeds, words: foxglove::WORDS },
    Target { name: "rtps", run: rtps::run, seeds: input::noise_seeds, words: &[] },
];

/// Looks up a target by name.
pub fn target(name: &str) -> Option<&'static Target> {
    TARGETS.iter().find(|target| target.name == name)
}
