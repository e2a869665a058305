//! Estimates how full a RELIABLE writer's send window is.
//!
//! Cyclone DDS keeps samples until they are acknowledged, and blocks a write once it keeps too many
//! bytes. A write from one of its callbacks must know beforehand that it will not block. So each
//! sample holds a [`WindowShare`], which is dropped when Cyclone frees the sample.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

/// Bytes in flight that certainly do not block. Less than
/// [`WINDOW_BYTES`](crate::config::WINDOW_BYTES), because Cyclone DDS counts differently.
const SAFE_WINDOW_BYTES: usize = crate::config::WINDOW_BYTES * 3 / 4;

/// What Cyclone counts for a sample beside its payload, or a little more.
const SAMPLE_OVERHEAD_BYTES: usize = 128;

/// Bytes of a RELIABLE writer that Cyclone keeps: not acknowledged, or history.
#[derive(Default)]
pub(crate) struct SendWindow(AtomicUsize);

/// A sample's part of the window, for as long as Cyclone keeps it.
pub(crate) struct WindowShare {
    window: Arc<SendWindow>,
    bytes: usize,
}

impl WindowShare {
    pub fn new(window: &Arc<SendWindow>, payload_len: usize) -> Self {
        let bytes = payload_len + SAMPLE_OVERHEAD_BYTES;
        window.0.fetch_add(bytes, Ordering::Relaxed);
        Self { window: window.clone(), bytes }
    }
}

impl Drop for WindowShare {
    fn drop(&mut self) {
        self.window.0.fetch_sub(self.bytes, Ordering::Relaxed);
    }
}

impl SendWindow {
    /// Whether one more sample certainly fits. The first always does.
    pub fn fits(&self, payload_len: usize) -> bool {
        let kept = self.0.load(Ordering::Relaxed);
        kept == 0 || kept + payload_len + SAMPLE_OVERHEAD_BYTES <= SAFE_WINDOW_BYTES
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_window_counts_what_is_kept() {
        let window = Arc::new(SendWindow::default());
        assert!(window.fits(10 << 20), "the first always fits");
        let first = WindowShare::new(&window, SAFE_WINDOW_BYTES - 2 * SAMPLE_OVERHEAD_BYTES);
        assert!(window.fits(0) && !window.fits(1));
        drop(first);
        assert!(window.fits(1));
    }
}
