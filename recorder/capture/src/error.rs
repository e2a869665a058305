//! The errors that keep a recorder from starting, or that end it.
//!
//! An error that concerns only one topic does not end the recording. It is listed in
//! [`CaptureStats::problems`](crate::CaptureStats::problems).

use tidewire_bus::{BusError, FilterError};
use tidewire_store::StoreError;

/// Why a recorder did not start, or ended.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum CaptureError {
    /// A reader could not be created.
    #[error("cannot read topic \"{topic}\" to record it: {source}")]
    Reader { topic: String, source: BusError },
    /// A filter that does not fit the topic's type.
    #[error("the filter of topic \"{topic}\" cannot be used, so it is not recorded\n{source}")]
    Filter { topic: String, source: FilterError },
    /// A filter on a topic whose type is not known.
    #[error(
        "topic \"{topic}\" cannot be filtered, so it is not recorded: its type {type_name} is not \
         known here; add its IDL"
    )]
    FilterType { topic: String, type_name: String },
    /// The durability service could not start.
    #[error("cannot serve TRANSIENT and PERSISTENT topics: {0}")]
    Durable(BusError),
    /// The store no longer accepts samples.
    #[error(transparent)]
    Store(#[from] StoreError),
    /// The recorder's thread could not start.
    #[error("cannot start the recorder's thread: {0}; check the process limit (`ulimit -u`)")]
    Thread(std::io::Error),
    /// The recorder's thread died.
    #[error(
        "the recorder's thread panicked; what was acknowledged is safe, see the log for the cause"
    )]
    Panicked,
}
