//! Turns a non-blocking function, such as a reader's `take`, into an endless async stream.
//!
//! The streams of samples and of statuses are built on this. They sleep on the participant's
//! [`Notify`], which fires whenever a sample or an event may have arrived.

use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};

use futures_core::Stream;
use tokio::sync::Notify;
use tokio::sync::futures::OwnedNotified;

/// Yields what `try_next` returns. After `None`, it calls `try_next` again at the next wake-up.
pub(crate) struct PolledStream<F> {
    notify: Arc<Notify>,
    /// The registration for the next wake-up. It is reused while items keep coming, so that only a
    /// wait allocates.
    notified: Option<Pin<Box<OwnedNotified>>>,
    try_next: F,
}

impl<F> PolledStream<F> {
    pub fn new(notify: Arc<Notify>, try_next: F) -> Self {
        Self { notify, notified: None, try_next }
    }
}

// `try_next` is never pinned, and the only future is in a box.
impl<F> Unpin for PolledStream<F> {}

impl<R, F: FnMut() -> Option<R>> Stream for PolledStream<F> {
    type Item = R;

    fn poll_next(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<R>> {
        let Self { notify, notified, try_next } = self.get_mut();
        loop {
            let mut wakeup =
                notified.take().unwrap_or_else(|| Box::pin(notify.clone().notified_owned()));
            // Register before checking, so that no wake-up is missed.
            wakeup.as_mut().enable();
            if let Some(item) = try_next() {
                *notified = Some(wakeup);
                return Poll::Ready(Some(item));
            }
            if wakeup.as_mut().poll(cx).is_pending() {
                *notified = Some(wakeup);
                return Poll::Pending;
            }
        }
    }
}
