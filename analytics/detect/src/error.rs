//! Errors in training and detection.

use std::convert::Infallible;
use std::path::PathBuf;

use thiserror::Error;
use tidewire_bus::{BusError, WriteError};
use tidewire_models::ModelError;
use tidewire_store::StoreError;
use tidewire_stream::StreamError;

/// Why what a detector has learned cannot be saved.
pub(crate) type EncodeError = postcard::SerializerError<Infallible, Infallible>;

/// Why what a detector has saved cannot be read.
pub(crate) type DecodeError = postcard::DeserializerError<postcard::UnexpectedEnd, Infallible>;

/// Why a detector cannot be trained or run.
#[derive(Debug, Error)]
pub enum DetectError {
    /// There is nothing to run.
    #[error(
        "no model given, and no topic to watch without one: name a file made by `tidewire train`, or a topic with --live"
    )]
    NoModel,
    /// The type is in neither the recording nor the types path.
    #[error("topic {topic}: type {type_name} is unknown; give the folder of its IDL with --types")]
    UnknownType { topic: String, type_name: String },
    /// The recording has no such topic or table.
    #[error("recording {}: no topic or table {topic}; it has: {}", dir.display(), known.join(", "))]
    UnknownTopic {
        dir: PathBuf,
        topic: String,
        /// The topics and tables that exist.
        known: Vec<String>,
    },
    /// The table has no such field, or it holds strings.
    #[error("table {table} has no numeric field `{field}`; choose from: {}", known.join(", "))]
    UnknownField {
        table: String,
        field: String,
        /// The numeric fields that exist.
        known: Vec<String>,
    },
    /// This variant is never returned. It stays for programs that match on it.
    #[error(
        "topic {topic} carries lines, which may have any fields: select the ones to monitor with --field"
    )]
    Lines { topic: String },
    /// Each series lacks a field in all of its rows.
    #[error(
        "recording {}: no series of table {table} has all of the fields {}; choose fewer with --field",
        dir.display(), fields.join(", ")
    )]
    NoWholeRow { dir: PathBuf, table: String, fields: Vec<String> },
    /// Nothing to train on in the range.
    #[error(
        "recording {}: topic {topic} has no usable sample in the chosen range and points \
         ({skipped} did not decode); widen --from, --to or --point",
        dir.display()
    )]
    NothingToLearn {
        dir: PathBuf,
        topic: String,
        /// Samples that could not be read.
        skipped: u64,
    },
    /// The model does not match the topic, or its file is invalid.
    #[error(transparent)]
    Model(#[from] ModelError),
    /// The fields or the window are invalid.
    #[error(transparent)]
    Stream(#[from] StreamError),
    /// The recording cannot be read.
    #[error(transparent)]
    Store(#[from] StoreError),
    /// The QoS profile cannot be loaded.
    #[error("cannot use QoS `{spec}`: {source}")]
    Qos { spec: String, source: tidewire_qos::QosError },
    /// The bus refused an endpoint.
    #[error(transparent)]
    Bus(#[from] BusError),
    /// An anomaly could not be published.
    #[error("anomaly not published: {0}")]
    Write(#[from] WriteError),
}
