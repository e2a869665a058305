//! The options that say how a file is read, which all commands that take a file share.

use clap::{ArgMatches, Args, Command, FromArgMatches};
use tidewire_edge::base::Usage;
use tidewire_files::rows::Settings;

use crate::kinds::csv::CsvFormat;
use crate::kinds::shared::import::ImportOptions;

#[derive(Clone, Debug, Default, Args)]
#[command(next_help_heading = "Files")]
pub struct FileOptions {
    /// Column that names the machines, each of which is a series of its own; '' for none [default: found from the rows] (repeatable)
    #[arg(long, value_name = "COLUMN")]
    pub tag: Vec<String>,
    /// Line with the names of the columns, from 1 [default: detected]
    #[arg(long, value_name = "LINE", value_parser = clap::value_parser!(u64).range(1..))]
    pub header: Option<u64>,
    /// Sheet of a workbook [default: all visible ones]
    #[arg(long, value_name = "NAME")]
    pub sheet: Option<String>,
    /// Column to store as an exact decimal, such as a price (repeatable)
    #[arg(long, value_name = "COLUMN")]
    pub exact: Vec<String>,
    #[command(flatten)]
    pub reading: CsvFormat,
}

impl FileOptions {
    /// The options of an import that has no others.
    pub fn for_import(&self) -> ImportOptions {
        ImportOptions {
            tags: self.tag.clone(),
            header: self.header,
            sheet: self.sheet.clone(),
            exact: self.exact.clone(),
            reading: self.reading.clone(),
            ..ImportOptions::default()
        }
    }

    pub fn settings(&self) -> Settings {
        self.for_import().for_rows()
    }

    /// Fails if any of the options is given. Call it if the input is no file.
    pub fn require_unset(&self) -> Result<(), Usage> {
        self.require_only_csv_format()?;
        if self.reading.options() == Default::default() {
            return Ok(());
        }
        Err(Usage("--zone and the other options of the CSV format are for a file".into()))
    }

    /// Works like [`Self::require_unset`], for the commands that have always taken the CSV format
    /// beside any input.
    pub fn require_only_csv_format(&self) -> Result<(), Usage> {
        if !self.tag.is_empty() {
            let message = "--tag is for a file: topics and recordings have their own keys and tags";
            return Err(Usage(message.into()));
        }
        if self.header.is_some() || self.sheet.is_some() || !self.exact.is_empty() {
            return Err(Usage("--header, --sheet and --exact are for a file".into()));
        }
        Ok(())
    }
}

/// The same options for a command that has a `--zone` of its own, which then serves both purposes.
///
/// IMPORTANT: this must precede that option in its struct, since parsing takes the value away.
#[derive(Clone, Debug)]
pub struct FileOptionsSharingZone(pub FileOptions);

impl FromArgMatches for FileOptionsSharingZone {
    fn from_arg_matches(matches: &ArgMatches) -> Result<Self, clap::Error> {
        FileOptions::from_arg_matches(matches).map(Self)
    }

    fn update_from_arg_matches(&mut self, matches: &ArgMatches) -> Result<(), clap::Error> {
        self.0.update_from_arg_matches(matches)
    }
}

impl Args for FileOptionsSharingZone {
    fn augment_args(command: Command) -> Command {
        let all = FileOptions::augment_args(Command::new("file"));
        command.args(all.get_arguments().filter(|option| option.get_id() != "zone"))
    }

    fn augment_args_for_update(command: Command) -> Command {
        Self::augment_args(command)
    }
}
