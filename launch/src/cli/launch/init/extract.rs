//! For `tidewire init FILE`: saves the table of a workbook or an archive as a CSV file, because
//! that is what a launch file can play.

use std::path::{Path, PathBuf};

use anyhow::{Context, anyhow};
use serde_json::{Map, Value};
use tidewire_edge::base::output::shell_word;
use tidewire_edge::base::{Remedy, output};
use tidewire_files::{Draft, TempSpace};

use super::{Args, csv, exists_already};

/// Writes the CSV file beside the launch file. Returns its path and the options that read it.
pub fn table(args: &Args, launch_file: &Path) -> anyhow::Result<(PathBuf, Map<String, Value>)> {
    let source = &args.source;
    let csv_file = launch_file.with_extension("csv");
    let unwritable = || format!("cannot write {}", csv_file.display());

    // The draft gets the file's name only in `finish`, so a refusal overwrites nothing.
    let draft = Draft::new(&csv_file).with_context(unwritable)?;
    let space = TempSpace::new(tidewire_query::spill_directory());
    let options = args.csv_format.options();
    let Some(extracted) = tidewire_files::only_table(source, &options, &space, &mut draft.file())?
    else {
        let word = shell_word(&source.to_string_lossy());
        return Err(anyhow!("{} is not a CSV file, nor one sheet", source.display())).remedy(format!(
            "make it a recording with `tidewire import {word} -d DIR`, or play it with `tidewire \
             replay -d {word}`"
        ));
    };
    refuse_overwriting(args, &csv_file, launch_file)?;
    draft.finish().with_context(unwritable)?;
    output::note(&format!("the table of {} is now in {}", source.display(), csv_file.display()));
    Ok((csv_file, player_options(args, extracted)?))
}

fn refuse_overwriting(args: &Args, csv_file: &Path, launch_file: &Path) -> anyhow::Result<()> {
    let is_source = csv_file.canonicalize().ok() == Some(args.source.canonicalize()?);
    if is_source || csv_file == launch_file {
        return Err(anyhow!("its table would overwrite {}", csv_file.display()))
            .remedy("name another launch file with -o FILE");
    }
    for target in [launch_file, csv_file] {
        if target.exists() && !args.force {
            return exists_already(target);
        }
    }
    Ok(())
}

/// The user's CSV options, overridden by those that describe the extracted file.
fn player_options(
    args: &Args,
    extracted: tidewire_csv::Options,
) -> anyhow::Result<Map<String, Value>> {
    let mut options = csv::given_options(&args.csv_format)?;
    // The user's encoding is that of the source.
    options.remove("encoding");
    let dialect = [
        ("separator", extracted.separator),
        ("decimal", extracted.decimal),
        ("encoding", extracted.encoding),
    ];
    for (key, value) in dialect {
        if !value.is_empty() {
            options.insert(key.to_owned(), value.into());
        }
    }
    if !extracted.text.is_empty() {
        options.insert("text".to_owned(), extracted.text.into());
    }
    Ok(options)
}
