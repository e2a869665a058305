//! Data of InfluxDB: exports of `influx_inspect`, annotated CSV, and the copy of a running server.
//!
//! `rows::points` reads the lines of an export. `ddl` collects the databases and retention policies
//! that it names, and `databases` creates them in a recording. `unit` finds the unit of timestamps.

mod annotated;
pub mod copy;
mod databases;
mod ddl;
mod duration;
mod quotes;
pub(super) mod unit;

pub(super) use annotated::{is_annotated, read as read_annotated};
pub(super) use databases::DatabaseSetup;
pub use ddl::{Ddl, Declared, quote};
pub(super) use quotes::has_escaped_quote;
pub use quotes::unescape_quotes;

/// Whether a text begins as the files do that `influx -import` reads.
pub(super) fn is_export(text: &str) -> bool {
    let lines = text.lines().map(str::trim).filter(|line| !line.is_empty());
    lines.take_while(|line| line.starts_with('#')).any(|line| {
        line.starts_with(EXPORT_HEADER) || tidewire_line::export::is_directive(line.as_bytes())
    })
}

/// How the files of `influx_inspect export` begin.
const EXPORT_HEADER: &str = "# INFLUXDB EXPORT";
