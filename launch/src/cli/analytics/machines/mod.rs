//! Keeps the rows of several machines in one file from being analysed as one series.
//!
//! A column such as `silo` names the machine of each row. It has to become a *tag*, a column that
//! identifies a series. The user names such columns with `--tag`, or else a [`Survey`] of the rows
//! guesses them.
//!
//! Most commands analyse a recording, so a file is first imported into a cached one, with those
//! tags. Throughout, `json` is the command's `--json`, which decides how the import shows progress.

mod rows;

use std::path::{Path, PathBuf};

use rows::only_table;
use tidewire_csv::{Options, Reading};
use tidewire_edge::base::{Progress, Usage, output};
use tidewire_files::rows::{Kind, Survey};
use tidewire_models::Model;
use tidewire_store::StoreReader;
use tidewire_tiers::TIERS;
use tidewire_types::line::read_tags;

use crate::cli::recording::import_cache;

/// The option that names the columns of a file's machines.
#[derive(Debug, clap::Args)]
pub struct MachineColumns {
    /// File: column that names the machines, each of which is a series of its own [default: found from the rows] (repeatable)
    #[arg(long = "tag", value_name = "COLUMN")]
    tags: Vec<String>,
}

impl MachineColumns {
    /// Returns the folder of the recording to analyse. If `path` is a file, it is imported with
    /// its machine columns as tags.
    pub fn recording(&self, path: &Path, json: bool) -> anyhow::Result<PathBuf> {
        self.recording_for(&[], path, json)
    }

    /// Works like [`Self::recording`], for scoring with `models`. The columns that were tags in
    /// their training are tags again, even if this file has only one machine.
    pub fn recording_for(
        &self,
        models: &[Model],
        path: &Path,
        json: bool,
    ) -> anyhow::Result<PathBuf> {
        if !path.is_file() {
            self.require_unset()?;
        }

        let tags = if self.tags.is_empty() {
            let trained_tags: Vec<String> = models.iter().flat_map(tags_in_training).collect();
            guess_columns(path, &trained_tags, json)?
        } else {
            self.tags.clone()
        };
        if !tags.is_empty() {
            output::note(&series_note(&tags));
        }
        import_cache::folder_with_tags(path, &tags, json)
    }

    /// Returns the machine columns of a CSV file that is read without an import. A guess never
    /// includes the point column, or the `watched` columns, whose values are to be analysed.
    pub fn in_csv(&self, source: &Reading, watched: &[String]) -> anyhow::Result<Vec<String>> {
        if self.tags.is_empty() {
            let Some(survey) = rows::survey_csv(source.clone()) else { return Ok(Vec::new()) };
            let mut guessed = survey.name_columns(&[]);
            guessed.retain(|name| !watched.contains(name));
            return Ok(guessed);
        }

        if let Some(unknown) = self.tags.iter().find(|name| source.column(name).is_none()) {
            let known = source.names().join(", ");
            anyhow::bail!("--tag: there is no column `{unknown}`; choose from: {known}");
        }
        Ok(self.tags.clone())
    }

    /// Fails if `--tag` is given. Call it for a topic or a recording, which has its tags already.
    pub fn require_unset(&self) -> Result<(), Usage> {
        if self.tags.is_empty() {
            return Ok(());
        }
        Err(Usage("--tag is for a file: topics and recordings have their own keys and tags".into()))
    }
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
    Some(only_table(&reader)?.to_string())
}

/// Guesses the machine columns of a file. Those in `known_tags` count even if they have one value.
pub fn guess_columns(
    path: &Path,
    known_tags: &[String],
    json: bool,
) -> anyhow::Result<Vec<String>> {
    let Some(survey) = survey_file(path, json)? else { return Ok(Vec::new()) };
    Ok(survey.name_columns(known_tags))
}

/// Returns the note that tells the user which columns are taken as the names of machines.
pub fn series_note(columns: &[String]) -> String {
    format!("each {} is a series of its own", output::plain(&columns.join(" and ")))
}

/// Surveys a file. Returns `None` unless it has one table, in a format without tags.
fn survey_file(path: &Path, json: bool) -> anyhow::Result<Option<Survey>> {
    if !path.is_file() {
        return Ok(None);
    }
    // What is wrong with an unreadable file is reported when it is imported.
    let Ok(format) = Kind::of(path) else { return Ok(None) };
    match format {
        Some(Kind::Csv) => {
            let source = Reading::open(path, &Options::default()).ok();
            Ok(source.and_then(rows::survey_csv))
        }
        // These are surveyed through an import without tags. A file of no known format may be an
        // archive with one table.
        None | Some(Kind::Json | Kind::Parquet | Kind::Arrow | Kind::ArrowStream | Kind::Xlsx) => {
            let imported = import_cache::resolve(path, &mut Progress::new(json))?;
            Ok(rows::survey_imported(&imported.folder))
        }
        Some(_) => Ok(None),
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
