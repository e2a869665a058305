//! The errors that keep a replay from starting, or that end it.
//!
//! A damaged part of a recording is not among them: it is skipped, and counted in
//! [`Summary::damaged`](crate::Summary::damaged).

use std::path::PathBuf;

use tidewire_bus::{BusError, WriteError};
use tidewire_store::StoreError;

/// Why a replay did not start, or ended early.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum ReplayError {
    /// The recording could not be opened or read.
    #[error("recording {}: {source}", dir.display())]
    Store { dir: PathBuf, source: StoreError },
    /// A name given to `topics` or `remap` is not recorded.
    #[error("{option}: no topic \"{name}\" in this recording; it has {known}")]
    UnknownTopic {
        /// Which option named it.
        option: &'static str,
        name: String,
        /// The recorded topics.
        known: String,
    },
    /// Two recordings have a topic of the same name with different types.
    #[error(
        "\"{topic}\" is {one} in {}, and {other} in {}: leave it out with `exclude`, or play the recordings one by one",
        dir.display(), other_dir.display()
    )]
    Types {
        /// The recorded name.
        topic: String,
        /// The topic's type in the first recording that has it.
        one: String,
        /// The recording in which it has the type `one`.
        dir: PathBuf,
        /// The topic's type in another recording.
        other: String,
        /// The other recording.
        other_dir: PathBuf,
    },
    /// Nothing passes the filters.
    #[error("no recorded topic passes topics, regex and exclude; the recording has {known}")]
    NothingSelected {
        /// The recorded topics.
        known: String,
    },
    /// An option that cannot work.
    #[error("{option}: {what}")]
    Option { option: &'static str, what: String },
    /// The QoS profile cannot be loaded.
    #[error("cannot use QoS `{spec}`: {source}")]
    Qos {
        /// The option `qos` as the user gave it.
        spec: String,
        source: tidewire_qos::QosError,
    },
    /// The QoS overrides file cannot be used.
    #[error("cannot use the QoS overrides: {0}")]
    Overrides(String),
    /// A bridge cannot learn that a topic has to stay at this site.
    #[error(
        "the bridge \"{bridge}\" would forward \"{topic}\" to other sites: RustDDS can mark a writer as local only for bridges that \
         share its memory; replay with `--dds cyclone`, on the bridge's host, or in another domain"
    )]
    CannotStayLocal { topic: String, bridge: String },
    /// A reader could not be created.
    #[error("cannot read topic \"{topic}\": {source}")]
    Reader { topic: String, source: BusError },
    /// A writer could not be created.
    #[error("cannot write topic \"{topic}\": {source}")]
    Writer {
        /// The topic written, after remapping.
        topic: String,
        source: BusError,
    },
    /// A sample could not be written.
    #[error("cannot write a sample of \"{topic}\": {source}")]
    Write {
        /// The topic written, after remapping.
        topic: String,
        source: WriteError,
    },
    /// No sample has a collection point of the selected robot.
    #[error(
        "the recording has nothing of a robot {0:?}: `tidewire info` lists its collection points"
    )]
    UnknownRobot(String),
}
