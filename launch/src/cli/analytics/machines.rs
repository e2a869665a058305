//! Keeps the rows of several machines in one file from being analysed as one series.
//!
//! A column such as `silo` names the machine of each row. It has to become a *tag*, a column that
//! identifies a series. The user names such columns with `--tag`, or else a [`Survey`] of the rows
//! guesses them, as in an import.
//!
//! Most commands analyse a recording, so a file is first imported into a cached one. Throughout,
//! `json` is the command's `--json`, which decides how the import shows progress.

use std::path::{Path, PathBuf};

use tidewire_csv::{CsvError, Line, Reading};
use tidewire_edge::base::output;
use tidewire_files::rows::{Survey, series_note};
use tidewire_models::Model;
use tidewire_replay::Source;
use tidewire_store::StoreReader;
use tidewire_tiers::TIERS;
use tidewire_types::line::read_tags;

use super::input::point_column;
use crate::cli::recording::file_options::FileOptions;
use crate::cli::recording::import_cache;

/// Returns the folder of the recording to analyse with `models`, into which `path` is imported if
/// it is a file. The columns that were tags in their training are tags again, even if this file has
/// only one machine.
pub fn recording(
    path: &Path,
    options: &FileOptions,
    models: &[Model],
    json: bool,
) -> anyhow::Result<PathBuf> {
    if !path.is_file() {
        options.require_only_csv_format()?;
    }
    let mut settings = options.settings();
    settings.likely_tags = models.iter().flat_map(tags_in_training).collect();
    if !settings.tags.is_empty() {
        output::note(&series_note(&settings.tags));
    }
    import_cache::folder_as(path, &settings, json)
}

/// Returns the machine columns of a CSV file that is read without an import. A guess never includes
/// the point column, or the `watched` columns, whose values are to be analysed.
pub fn in_csv(
    source: &Reading,
    options: &FileOptions,
    watched: &[String],
) -> anyhow::Result<Vec<String>> {
    let settings = options.settings();
    if settings.finds_tags {
        let Some(survey) = survey_csv(source.clone()) else { return Ok(Vec::new()) };
        let mut guessed = survey.name_columns(&[]);
        guessed.retain(|name| !watched.contains(name) && !settings.reading.text.contains(name));
        return Ok(guessed);
    }

    if let Some(unknown) = settings.tags.iter().find(|name| source.column(name).is_none()) {
        let known = source.names().join(", ");
        anyhow::bail!("--tag: there is no column `{unknown}`; choose from: {known}");
    }
    Ok(settings.options.tags)
}

/// `None` if the file cannot be read. What is wrong with it is reported when it is analysed.
fn survey_csv(mut source: Reading) -> Option<Survey> {
    let point = point_column(&source);
    if let Some(column) = point {
        source.take_as_tag(column);
    }
    let columns = source.columns().iter().map(|column| (&*column.name, column.kind));
    let mut survey = Survey::new(columns, point);
    let read = source.each(&mut |line| {
        if let Line::Row(row, _) = line {
            survey.push(row.time_ns, &row.cells);
        }
        Ok::<_, CsvError>(())
    });
    read.is_ok().then_some(survey)
}

/// The only table of `recording`, if that was imported from the file `input`.
///
/// An import names the table after the file, so it can differ from the topic that a model was
/// trained on. Callers use this name instead.
pub fn table_of_file(input: &Path, recording: &Path) -> Option<String> {
    if !input.is_file() {
        return None;
    }
    let reader = StoreReader::open_tiered(recording, TIERS).ok()?;
    match &Source::all(&reader)[..] {
        [Source::Table(table)] => Some(table.to_string()),
        _ => None,
    }
}

/// The names of the tags of a model's first series, which is called `POINT/TAG=VALUE,…`.
fn tags_in_training(model: &Model) -> Vec<String> {
    let Some(series) = model.header().training.series.first() else { return Vec::new() };
    // The point and the values may have slashes too, as in `plant/mill/silo=a/1`. The point ends at
    // the last slash before the first `=`.
    let Some((point_and_first_tag, _)) = series.split_once('=') else { return Vec::new() };
    let Some(point_end) = point_and_first_tag.rfind('/') else { return Vec::new() };
    let tags = read_tags(&series[point_end + 1..]).unwrap_or_default();
    tags.into_iter().map(|(name, _)| name.to_string()).collect()
}
