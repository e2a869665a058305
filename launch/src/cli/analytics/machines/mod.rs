//! Keeps the rows of several machines in one file from being analysed as one series.
//!
//! A column such as `silo` says which machine a row is of. It has to become a *tag*, a column that
//! identifies a series. The user names such columns with `--tag`, or else a [`Survey`] of the rows
//! guesses them.

mod rows;

use std::path::{Path, PathBuf};

use tidewire_csv::{Options, Reading};
use tidewire_files::rows::{Kind, Survey};
use tidewire_models::Model;
use tidewire_store::StoreReader;
use tidewire_tiers::TIERS;
use tidewire_types::line::read_tags;

use crate::base::{Progress, Usage, output};
use crate::cli::recording::import_cache;
use rows::only_table;

/// The option that names the columns of a file's machines.
#[derive(Debug, clap::Args)]
pub struct MachineColumns {
    /// File: column that names the machines, each of which is a series of its own [default: found from the rows] (repeatable)
    #[arg(long = "tag", value_name = "COLUMN")]
    tags: Vec<String>,
}

impl MachineColumns {
    /// The recording at a path. A file is imported with its machines' names as tags.
    pub fn recording(&self, path: &Path, json: bool) -> anyhow::Result<PathBuf> {
        self.recording_for(&[], path, json)
    }

    /// The recording at a path, for these models. The columns that were tags in their training are
    /// tags again, even if the file has one machine.
    pub fn recording_for(
        &self,
        models: &[Model],
        path: &Path,
        json: bool,
    ) -> anyhow::Result<PathBuf> {
        if !path.is_file() {
            self.refuse()?;
        }

        let mut tags = self.tags.clone();
        if tags.is_empty()
            && let Some(survey) = survey_file(path, json)?
        {
            let trained_tags: Vec<String> = models.iter().flat_map(tags_in_training).collect();
            tags = survey.name_columns(&trained_tags);
        }
        if !tags.is_empty() {
            output::note(&note(&tags));
        }
        import_cache::folder_with_tags(path, &tags, json)
    }

    /// The columns that tell the machines of a CSV file apart, other than `point`. A column that is
    /// `watched` is none of them.
    pub fn in_csv(&self, source: &Reading, watched: &[String]) -> anyhow::Result<Vec<String>> {
        if self.tags.is_empty() {
            let survey = rows::survey_csv(source.clone());
            let mut found = survey.map(|survey| survey.name_columns(&[])).unwrap_or_default();
            found.retain(|name| !watched.contains(name));
            return Ok(found);
        }
        if let Some(unknown) = self.tags.iter().find(|name| source.column(name).is_none()) {
            let known = source.names().join(", ");
            anyhow::bail!("--tag: there is no column `{unknown}`; choose from: {known}");
        }
        Ok(self.tags.clone())
    }

    /// Fails if the option is given. Topics and recordings have their tags already.
    pub fn refuse(&self) -> Result<(), Usage> {
        if self.tags.is_empty() {
            return Ok(());
        }
        Err(Usage("--tag is for a file: topics and recordings have their own keys and tags".into()))
    }
}

/// The only table of `recording`, if that was imported from the file `input`.
///
/// The table is called after the file. With its name, a model can run on it whatever the model's
/// training file was called.
pub fn table_of_file(input: &Path, recording: &Path) -> Option<String> {
    if !input.is_file() {
        return None;
    }
    let reader = StoreReader::open_tiered(recording, TIERS).ok()?;
    Some(only_table(&reader)?.to_string())
}

/// The columns that appear to name the machines of a file.
pub fn columns_of_file(path: &Path, json: bool) -> anyhow::Result<Vec<String>> {
    Ok(survey_file(path, json)?.map(|survey| survey.name_columns(&[])).unwrap_or_default())
}

/// Tells the user which columns are taken as the names of machines.
pub fn note(columns: &[String]) -> String {
    format!("each {} is a series of its own", output::plain(&columns.join(" and ")))
}

/// Surveys a file. Returns `None` unless it has one table, in a format without tags.
fn survey_file(path: &Path, json: bool) -> anyhow::Result<Option<Survey>> {
    if !path.is_file() {
        return Ok(None);
    }
    Ok(match Kind::of(path) {
        Ok(Some(Kind::Csv)) => {
            Reading::open(path, &Options::default()).ok().and_then(rows::survey_csv)
        }
        // A file of no kind may be an archive with one table.
        Ok(
            None | Some(Kind::Json | Kind::Parquet | Kind::Arrow | Kind::ArrowStream | Kind::Xlsx),
        ) => rows::survey_imported(&import_cache::resolve(path, &mut Progress::new(json))?.folder),
        _ => None,
    })
}

/// The names of the tags of a model's first series, which is called `POINT/TAG=VALUE,…`.
fn tags_in_training(model: &Model) -> Vec<String> {
    let series = model.header().training.series.first().map_or("", String::as_str);
    // Both the point and the values may have slashes: the one before the first `=` separates them.
    let first_tag_end = series.find('=').unwrap_or(0);
    let Some(point_end) = series[..first_tag_end].rfind('/') else { return Vec::new() };
    let tags = read_tags(&series[point_end + 1..]).unwrap_or_default();
    tags.into_iter().map(|(name, _)| name.to_string()).collect()
}
