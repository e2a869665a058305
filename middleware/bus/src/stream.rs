//! A stream that polls a function at every wake-up of a participant.

use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};

use futures_core::Stream;
use tokio::sync::Notify;
use tokio::sync::futures::OwnedNotified;

/// Yields what `next` returns. After `None`, it calls `next` again at the next wake-up.
pub(crate) struct PolledStream<F> {
    notify: Arc<Notify>,
    /// Reused while items keep coming, so that only a wait allocates.
    listening: Option<Pin<Box<OwnedNotified>>>,
    next: F,
}

impl<F> PolledStream<F> {
    pub fn new(notify: Arc<Notify>, next: F) -> Self {
        Self { notify, listening: None, next }
    }
}

impl<F> Unpin for PolledStream<F> {}

impl<R, F: FnMut() -> Option<R>> Stream for PolledStream<F> {
    type Item = R;

    fn poll_next(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<R>> {
        let Self { notify, listening, next } = self.get_mut();
        loop {
            let mut waiting =
                listening.take().unwrap_or_else(|| Box::pin(notify.clone().notified_owned()));
            // Register before checking, so that no wake-up is missed.
            waiting.as_mut().enable();
            if let Some(found) = next() {
                *listening = Some(waiting);
                return Poll::Ready(Some(found));
            }
            if waiting.as_mut().poll(cx).is_pending() {
                *listening = Some(waiting);
                return Poll::Pending;
            }
        }
    }
}
