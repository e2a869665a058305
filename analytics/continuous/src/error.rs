//! Errors of continuous queries.

use tidewire_bus::BusError;
use tidewire_query::QueryError;

/// Why a continuous query cannot run.
#[derive(Debug, thiserror::Error)]
pub enum StandingError {
    /// The statement is wrong, or the recording cannot be read.
    #[error(transparent)]
    Query(#[from] QueryError),
    /// Two result rows have the same time and tags, so that one would overwrite the other.
    #[error(
        "several rows of one time have the same tags, so that only the last one would be kept: group by what distinguishes them, or select it as text, such as CAST(number AS VARCHAR) AS number"
    )]
    Same,
    /// The bus refused a writer.
    #[error(transparent)]
    Bus(#[from] BusError),
}
