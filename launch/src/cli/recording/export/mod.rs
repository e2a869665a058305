//! `tidewire export`: writes topics and tables of a recording in other formats.
//!
//! This file chooses one of three exporters, from the options and the output's extension: [`rows`]
//! for tabular formats, [`mcap`] for the samples of topics, and [`rerun`] for the viewer.

mod args;
mod columns;
mod encode;
mod lines;
mod mcap;
mod patterns;
mod rerun;
mod rows;

use tidewire_edge::base::{Usage, stdio};
use tidewire_store::StoreReader;
use tidewire_tiers::TIERS;

pub use self::args::Args;
use self::encode::Format;
use super::import_cache;

pub fn run(args: &Args, json: bool) -> anyhow::Result<()> {
    let is_printed = stdio::is_output(&args.output);
    if args.format.is_some() && args.sql.is_some() && !is_printed {
        let message = "--format cannot be used with --sql, except with `-o -`: the file's \
             extension selects the format";
        return Err(Usage(message.into()).into());
    }
    if args.bag && is_printed {
        let message =
            "--output cannot be `-`, because a bag is a folder: give a path, or leave out --bag";
        return Err(Usage(message.into()).into());
    }

    // From here on `dir` is a recording, even if the user has named a file.
    let args = &Args { dir: import_cache::folder(&args.dir, json)?, ..args.clone() };
    if is_printed {
        to_standard_output(args, json)
    } else if args.bag {
        mcap::export(args, json)
    } else if let Some(format) = args.format {
        rows::export_folder(args, format, json)
    } else {
        to_file(args, json)
    }
}

/// The file's extension selects the format. A file without one gets MCAP.
fn to_file(args: &Args, json: bool) -> anyhow::Result<()> {
    if let Some(format) = Format::of(&args.output) {
        return rows::export_file(args, format, json);
    }
    let file = args.output.display();
    if args.sql.is_some() {
        anyhow::bail!(
            "{file}: for a query result, use a name that ends in .parquet, .arrow, .csv, .json \
             or .jsonl"
        );
    }

    let extension = args.output.extension().unwrap_or_default();
    if extension.eq_ignore_ascii_case("rrd") {
        rerun::export(args, json)
    } else if extension.is_empty() || extension.eq_ignore_ascii_case("mcap") {
        mcap::export(args, json)
    } else {
        anyhow::bail!(
            "{file}: its ending does not say what to write: take .mcap for topics, .rrd for \
             Rerun, and .parquet, .arrow, .csv, .json, .jsonl or .lp for tables"
        )
    }
}

/// There is no extension to select the format. Without `--format`, topics are written as MCAP and
/// all else as CSV.
fn to_standard_output(args: &Args, json: bool) -> anyhow::Result<()> {
    if args.format.is_none() && args.sql.is_none() {
        let topics = StoreReader::open_tiered(&args.dir, TIERS)?.topics();
        if topics.iter().any(|topic| args.selects(&topic.meta.name)) {
            stdio::refuse_terminal(&args.output, "MCAP (`--format csv` writes text)")?;
            return mcap::export(args, json);
        }
    }
    let format = args.format.unwrap_or(Format::Csv);
    if matches!(format, Format::Parquet | Format::Arrow) {
        stdio::refuse_terminal(&args.output, format.extension())?;
    }
    rows::export_file(args, format, json)
}
