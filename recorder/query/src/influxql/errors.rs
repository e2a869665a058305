//! Converts the errors of the store to those of an InfluxQL statement.

use tidewire_influxql::QueryError;
use tidewire_store::StoreError;

pub(super) fn read_error(error: StoreError) -> QueryError {
    QueryError::Read(error.into())
}

/// A correction that the store refuses is the statement's fault, and no failure to write.
pub(super) fn write_error(error: StoreError) -> QueryError {
    match error {
        StoreError::Uncorrectable { what, remedy } => {
            QueryError::new(format!("{what}, so nothing is changed"), remedy)
        }
        other => QueryError::Write(Box::new(other)),
    }
}
