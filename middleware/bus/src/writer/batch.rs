//! Lets several samples share one datagram.
//!
//! The Cyclone backend does the packing, per thread, and calls it a *burst*. Without that backend,
//! everything here does nothing.

use std::marker::PhantomData;

/// Lets the samples that this thread writes share datagrams, until it is dropped.
///
/// Use it for samples that are ready together. A datagram leaves when it is full, on
/// [`flush`](Self::flush), and when the batch is dropped, so drop it before the thread waits for
/// anything. It covers all writers that the thread uses, and keeps their order. Readers on this
/// host get each sample at once, as they do on RustDDS, where a batch has no effect.
///
/// ```
/// use tidewire_bus::{Participant, WriteBatch};
/// use tidewire_qos::Qos;
/// use tidewire_types::sensor::Temperature;
///
/// let bus = Participant::builder().domain(tidewire_bus::testing::free_domain()).build()?;
/// let writer = bus.writer::<Temperature>("plant/temperature", &Qos::reliable())?;
/// let batch = WriteBatch::begin();
/// for oven in 0..100 {
///     writer.write(&Temperature { point: format!("oven{oven}"), celsius: 180.0 })?;
/// }
/// drop(batch);
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
#[derive(Debug)]
#[must_use = "the batch ends when it is dropped"]
pub struct WriteBatch {
    /// A batch belongs to the thread that began it.
    _thread: PhantomData<*const ()>,
}

impl WriteBatch {
    /// Begins a batch on this thread.
    pub fn begin() -> Self {
        #[cfg(feature = "cyclone")]
        tidewire_cyclone::begin_burst();
        Self { _thread: PhantomData }
    }

    /// Sends what has been written so far. The batch goes on.
    pub fn flush(&self) {
        flush_this_thread();
    }

    /// Whether some sample may not have left for other hosts yet.
    #[doc(hidden)]
    pub fn has_unsent(&self) -> bool {
        #[cfg(feature = "cyclone")]
        return tidewire_cyclone::has_unsent_burst();
        #[cfg(not(feature = "cyclone"))]
        false
    }
}

impl Drop for WriteBatch {
    fn drop(&mut self) {
        #[cfg(feature = "cyclone")]
        tidewire_cyclone::end_burst();
    }
}

/// Flushes this thread's batch when the application drops a writer, whose first field this is.
///
/// The writer's core cannot do that. A discovery thread may hold it for a moment, and would then be
/// the one to delete it, but only the thread that has the batch can send it.
pub(super) struct FlushOnDrop;

impl Drop for FlushOnDrop {
    fn drop(&mut self) {
        flush_this_thread();
    }
}

fn flush_this_thread() {
    #[cfg(feature = "cyclone")]
    tidewire_cyclone::flush_burst();
}
