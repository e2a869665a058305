//! `tidewire serve FILE`: prepares a file for the dashboard.
//!
//! A server needs a recording, so the file is imported into the cache, and that copy is served.

use std::path::Path;

use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use tidewire_edge::base::{Usage, output};
use tidewire_edge::kinds::params::Declared;
use tidewire_edge::kinds::shared::access::Access;

use crate::cli::analytics::machines;
use crate::cli::recording::file_options::FileOptions;
use crate::cli::recording::import_cache::{self, ServedCopy};
use crate::kinds::serve::Params;

pub struct ServedFile {
    pub copy: ServedCopy,
    /// The arguments with which `tidewire import` reads the file in the same way.
    import_arguments: String,
    /// If the file has just one table, the link opens its charts.
    only_table: Option<String>,
}

impl ServedFile {
    /// Imports the file, with the names of its machines as tags, so that each has its own line in a
    /// chart.
    pub fn open(
        file: &Path,
        options: &FileOptions,
        params: &Params,
        json: bool,
    ) -> anyhow::Result<Self> {
        let word = import_cache::import_argument(file);
        if let Some(option) = option_for_recordings(params)? {
            return Err(Usage(format!(
                "--{option} is for a recording, not for a file: run `tidewire import {word} -d \
                 DIR`, and serve that with `-d DIR`"
            ))
            .into());
        }

        let settings = options.settings();
        let copy = import_cache::served_copy(file, &settings, json)?;
        let only_table = machines::table_of_file(file, &copy.folder);
        let mut import_arguments = word;
        for tag in &options.tag {
            import_arguments += &format!(" --tag {}", output::shell_word(tag));
        }
        Ok(Self { copy, import_arguments, only_table })
    }

    pub fn print_link(&self, url: &str) {
        let query = match &self.only_table {
            Some(table) => format!("?table={}", utf8_percent_encode(table, NON_ALPHANUMERIC)),
            None => String::new(),
        };
        output::note(&format!("open {url}/#/look{query}"));
        output::note(&format!(
            "What you save or write there goes to a copy in the cache, not to the file. For a \
             recording that lasts, run `tidewire import {} -d DIR`.",
            self.import_arguments
        ));
    }
}

/// An option that is given although it suits no copy in a cache. Retention, for one, would delete
/// the file's rows from it.
fn option_for_recordings(params: &Params) -> Result<Option<String>, Usage> {
    let given = params.to_params()?;
    let defaults = Params::default().to_params()?;
    let mut allowed = vec!["dir", "http"];
    allowed.extend(Access::keys().iter().map(|key| key.spec.name));

    for key in Params::keys() {
        // An option that was not given has clap's default, or else that of `Params`.
        let name = key.spec.name;
        let option = key.option.as_ref();
        let option_default =
            option.and_then(|option| option.get_default_values().first()?.to_str());
        let is_default = option_default.is_some_and(|default| given[name] == default)
            || given.get(name) == defaults.get(name);
        if !is_default && !allowed.contains(&name) {
            return Ok(option.and_then(|option| option.get_long()).map(str::to_owned));
        }
    }
    Ok(None)
}
