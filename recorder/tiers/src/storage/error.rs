//! Why an operation on a folder or a bucket has failed.
//!
//! Each message ends a sentence such as "cannot read s3://plant/a: …", so none names the object.

use std::io;

/// The message for a missing object, by which [`crate::TierError::is_loss`] recognises one.
pub const NOT_FOUND: &str = "it is not there";

#[derive(Debug, thiserror::Error)]
pub enum StorageError {
    #[error("{NOT_FOUND}")]
    NotFound,
    #[error("there is no such bucket")]
    NoSuchBucket,
    #[error("the store has archived it: restore it there first")]
    Archived,
    #[error("the store rejects these credentials")]
    Unauthenticated,
    #[error("these credentials lack permission")]
    PermissionDenied,
    /// The store refuses an upload without a checksum, in these words.
    #[error("{0}")]
    ChecksumRequired(String),
    #[error("the store does not respond")]
    Timeout,
    #[error("the store cannot be reached")]
    Unreachable,
    #[error("the store returned HTTP {0}")]
    Status(hyper::StatusCode),
    #[error("cannot connect")]
    NoClient,
    #[error("the system has no threads left")]
    NoRuntime,
    #[error("it was cancelled")]
    Cancelled,
    #[error(transparent)]
    Io(#[from] io::Error),
    #[error("{0}")]
    Other(String),
}

impl StorageError {
    pub fn other(error: impl ToString) -> Self {
        Self::Other(error.to_string())
    }
}

impl From<object_store::Error> for StorageError {
    fn from(error: object_store::Error) -> Self {
        // The library passes S3's error codes on only as part of its message.
        let message = error.to_string();
        if message.contains("NoSuchBucket") {
            return Self::NoSuchBucket;
        }
        if message.contains("InvalidObjectState") {
            return Self::Archived;
        }
        match error {
            object_store::Error::NotFound { .. } => Self::NotFound,
            object_store::Error::Unauthenticated { .. } => Self::Unauthenticated,
            object_store::Error::PermissionDenied { .. } => Self::PermissionDenied,
            other => {
                let reason = root_cause(&other);
                // Stores have different codes for this refusal, but all name the missing header.
                if reason.to_ascii_lowercase().contains("content-md5") {
                    Self::ChecksumRequired(reason)
                } else {
                    Self::Other(reason)
                }
            }
        }
    }
}

/// The innermost reason: the others repeat the address.
fn root_cause(mut error: &dyn std::error::Error) -> String {
    while let Some(source) = error.source() {
        error = source;
    }
    error.to_string()
}
