//! The errors of the sources in this crate: the simulators and the CSV player.
//!
//! ```
//! let error = tidewire_sim::SimError::NoReader { topic: "quotes".into(), reader: "recorder".into(), seconds: 5.0 };
//! assert!(error.to_string().contains("`recorder` does not read topic `quotes`"));
//! ```

use std::path::PathBuf;

use thiserror::Error;

/// Why a source could not start or continue.
#[derive(Debug, Error)]
pub enum SimError {
    /// The bus refused a writer.
    #[error("cannot write topic `{topic}`: {source}")]
    Bus {
        topic: String,
        #[source]
        source: tidewire_bus::BusError,
    },
    /// A participant in `wait_for` never matched.
    #[error(
        "`{reader}` does not read topic `{topic}` after {seconds:.0} s: is it running in this domain, and does its QoS \
         match (`tidewire topic info {topic}`)?"
    )]
    NoReader {
        topic: String,
        /// Participant name waited for.
        reader: String,
        /// How long it was waited for.
        seconds: f64,
    },
    /// An option has an invalid value.
    #[error("option `{option}` is {value}: {remedy}")]
    Option {
        /// Option name as launch files write it.
        option: &'static str,
        value: String,
        remedy: String,
    },
    /// A CSV file cannot be read.
    #[error("{}: {source}", path.display())]
    File {
        path: PathBuf,
        #[source]
        source: std::io::Error,
    },
    /// A CSV file is not what was expected, with the place.
    #[error("{}:{line}: {what}", path.display())]
    Row {
        path: PathBuf,
        /// Line number from 1.
        line: u64,
        /// What is wrong and what to do.
        what: String,
    },
    /// CSV columns and the members of the IDL type do not pair up.
    #[error("{}: its columns do not fit type `{type_name}`: {what}", path.display())]
    Columns {
        path: PathBuf,
        /// IDL type rows are published as.
        type_name: String,
        /// Which are missing or left over, and what to do.
        what: String,
    },
    /// The requested IDL type is unknown.
    #[error(
        "type `{type_name}` is not known: give the folder of its IDL with `--types DIR` (or `types:` in a launch file)"
    )]
    UnknownType { type_name: String },
    /// A row could not be encoded.
    #[error("cannot encode a row as `{type_name}`: {source}")]
    Encode {
        type_name: String,
        #[source]
        source: tidewire_idl::CdrError,
    },
}

impl From<tidewire_csv::CsvError> for SimError {
    fn from(error: tidewire_csv::CsvError) -> Self {
        use tidewire_csv::CsvError;
        match error {
            CsvError::File { path, source } => Self::File { path, source },
            CsvError::Place { path, line, what } => Self::Row { path, line, what },
            CsvError::Option { option, value, remedy } => Self::Option { option, value, remedy },
        }
    }
}
