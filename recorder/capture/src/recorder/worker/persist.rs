//! Writes to the store for the recorder's thread, and waits while the store refuses writes.
//!
//! A sample is never dropped for a full disk, unless the recorder is stopping. The thread blocks
//! here instead, so the queues of its readers fill and RELIABLE writers slow down.

use std::time::{Duration, Instant};

use tidewire_idl::Sample;
use tidewire_store::{Store, StoreError, TopicId};

use crate::error::CaptureError;
use crate::recorder::shared::RecorderState;
use crate::topic::{Appended, AppendedPrefix};

/// The pause before retrying a write that the store has refused.
const RETRY_DELAY: Duration = Duration::from_millis(50);

/// Appends as many of the samples as the store takes in one go.
pub(super) fn persist_samples(
    shared: &RecorderState,
    store: &Store,
    topic: TopicId,
    samples: &[Sample],
) -> Result<AppendedPrefix, CaptureError> {
    // A rejection concerns only the first sample.
    let mut count = 1;
    let outcome = persist(shared, &mut || {
        let appended = store.append_batch(topic, samples)?;
        count = appended.count;
        Ok(appended.last_seq)
    })?;
    Ok(AppendedPrefix { count, outcome })
}

/// Calls `write`, which returns a journal sequence number, until it succeeds or fails for good.
/// Meanwhile the counters show why the recording is blocked.
pub(super) fn persist(
    shared: &RecorderState,
    write: &mut dyn FnMut() -> Result<u64, StoreError>,
) -> Result<Appended, CaptureError> {
    let mut is_blocked = false;
    loop {
        let refusal = match write() {
            Ok(seq) => {
                if is_blocked {
                    tracing::info!("the store accepts samples again");
                    shared.stats.lock().refusing = None;
                }
                return Ok(Appended::At(seq));
            }
            Err(error @ StoreError::TooLarge { .. }) => {
                tracing::warn!(%error, "a sample is not recorded");
                return Ok(Appended::Rejected);
            }
            Err(error) if is_temporary(&error) => error,
            Err(error) => return Err(error.into()),
        };

        if !is_blocked {
            tracing::error!(error = %refusal, "recording is blocked");
            shared.stats.lock().refusing = Some(refusal.to_string());
            is_blocked = true;
        }
        if shared.stop_request().is_some_and(|stop| stop.is_overdue(Instant::now())) {
            return Err(refusal.into());
        }
        std::thread::sleep(RETRY_DELAY);
    }
}

fn is_temporary(error: &StoreError) -> bool {
    matches!(
        error,
        StoreError::DiskFull { .. } | StoreError::Refusing { .. } | StoreError::Busy { .. }
    )
}
