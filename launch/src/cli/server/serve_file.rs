//! `tidewire serve FILE`: serves a copy of a file that is imported into the cache.

use std::path::Path;

use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};

use crate::base::{Usage, output, stdio};
use crate::cli::analytics::machines;
use crate::cli::recording::import_cache::{self, ServedCopy};
use crate::kinds::params::Declared;
use crate::kinds::serve::Params;
use crate::kinds::shared::http::Access;

pub struct ServedFile {
    pub copy: ServedCopy,
    /// The arguments with which `tidewire import` reads the file in the same way.
    import_arguments: String,
    only_table: Option<String>,
}

impl ServedFile {
    /// Imports the file, with the names of its machines as tags, so that each has a line of its own.
    pub fn open(file: &Path, params: &Params, json: bool) -> anyhow::Result<Self> {
        let word = if stdio::is_input(file) {
            "-".to_owned()
        } else {
            output::shell_word(&file.to_string_lossy())
        };
        if let Some(option) = option_for_recordings(params)? {
            return Err(Usage(format!(
                "--{option} is for a recording, not for a file: run `tidewire import {word} -d DIR`, and serve that with `-d DIR`"
            ))
            .into());
        }
        let tags = machines::columns_of_file(file, json)?;
        if !tags.is_empty() {
            output::note(&machines::note(&tags));
        }
        let copy = import_cache::served_copy(file, &tags, json)?;
        let only_table = machines::table_of_file(file, &copy.folder);
        let mut import_arguments = word;
        for tag in &tags {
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
            "What you save or write there goes to a copy in the cache, not to the file. For a recording that lasts, run `tidewire import {} -d DIR`.",
            self.import_arguments
        ));
    }
}

/// An option that is given although it suits no copy in a cache. Retention, for one, would delete the file's rows from it.
fn option_for_recordings(params: &Params) -> Result<Option<String>, Usage> {
    let given = params.to_params()?;
    let defaults = Params::default().to_params()?;
    let mut allowed = vec!["dir", "http"];
    allowed.extend(Access::keys().iter().map(|key| key.spec.name));
    let unsuitable = Params::keys().into_iter().find(|key| {
        let name = key.spec.name;
        let option_default =
            key.option.as_ref().and_then(|it| it.get_default_values().first()?.to_str());
        let is_option_default = option_default.is_some_and(|default| given[name] == default);
        !allowed.contains(&name) && !is_option_default && given.get(name) != defaults.get(name)
    });
    Ok(unsuitable.and_then(|key| Some(key.option?.get_long()?.to_owned())))
}
