//! Errors of models and model files.

use std::path::PathBuf;

use thiserror::Error;

/// Why a model cannot be trained, saved, loaded or applied.
#[derive(Debug, Error)]
pub enum ModelError {
    /// There is not enough data to learn from.
    #[error("{}", too_little_data(.kind, *.windows, *.length, *.needed))]
    TooLittleData { kind: &'static str, windows: usize, length: usize, needed: usize },
    /// The autoencoder halves a window three times.
    #[error("window of {length} rows: an autoencoder needs a multiple of 8, at least 16")]
    BadLength { length: usize },
    /// A model cannot serve as a warm start.
    #[error("cannot start training from model {id}: {what}")]
    NoStart { id: String, what: String },
    /// Training diverged: the loss is not finite.
    #[error("training the {kind} gave a loss of {loss}: check the recording for extreme values")]
    Diverged { kind: &'static str, loss: f64 },
    /// A file could not be read or written.
    #[error("model file {}: {source}", path.display())]
    Io { path: PathBuf, source: std::io::Error },
    /// The file is not a model file.
    #[error("{place}: not a Tidewire model file; make one with `tidewire train`")]
    NotAModel { place: String },
    /// Written by a later Tidewire.
    #[error(
        "{place}: model format {found}, this build reads up to {known}: update Tidewire, or train \
         again"
    )]
    NewerFormat {
        place: String,
        found: u32,
        /// The newest format this build reads.
        known: u32,
    },
    /// The file is truncated.
    #[error("{place}: truncated: {found} of {expected} bytes; copy it again or train again")]
    Truncated { place: String, found: usize, expected: usize },
    /// The checksum does not match.
    #[error(
        "{place}: checksum {found:08x} where {expected:08x} was written: the file is damaged, train \
         again"
    )]
    Checksum {
        place: String,
        /// CRC-32 of the contents.
        found: u32,
        /// CRC-32 the file states.
        expected: u32,
    },
    /// The header or a detector's part is invalid.
    #[error("{place}: {what}; train again")]
    Corrupt { place: String, what: String },
    /// The topic's type is not the one the model was trained on.
    #[error(
        "model {id} was trained on {model_type} [{}], the topic has {topic_type} [{}]: choose \
         another topic or train a model for this one",
        model_fields.join(", "), topic_fields.join(", ")
    )]
    WrongType {
        id: String,
        model_type: String,
        model_fields: Vec<String>,
        topic_type: String,
        topic_fields: Vec<String>,
    },
    /// The tensor library failed.
    #[error("tensor computation failed: {0}")]
    Tensor(String),
}

fn too_little_data(kind: &str, windows: usize, length: usize, needed: usize) -> String {
    let too_few = format!("are too few to train the model `{kind}` (at least {needed})");
    if kind == crate::relations::KIND {
        return format!("{windows} rows that follow another {too_few}: record for longer");
    }
    format!(
        "{windows} windows of {length} rows {too_few}: record for longer, or choose a shorter window or hop"
    )
}
