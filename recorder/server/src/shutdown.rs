//! Graceful shutdown, with a grace period for clients that are still sending.

use std::future::Future;
use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::Duration;

use hyper::rt::{Sleep, Timer};
use tokio::sync::watch;
use tokio::time::{Instant, sleep_until};

/// How long the rest of a request may take once shutdown has begun.
const GRACE_PERIOD: Duration = Duration::from_secs(2);

/// Begins the shutdown. The channel holds `None` until then, and the end of the grace period
/// afterwards.
#[derive(Debug)]
pub struct ShutdownTrigger(watch::Sender<Option<Instant>>);

/// Observes the shutdown.
#[derive(Clone, Debug)]
pub struct Shutdown(watch::Receiver<Option<Instant>>);

impl ShutdownTrigger {
    pub fn new() -> (Self, Shutdown) {
        let (stop, shutdown) = watch::channel(None);
        (Self(stop), Shutdown(shutdown))
    }

    pub fn begin(&self) {
        self.0.send_replace(Some(Instant::now() + GRACE_PERIOD));
    }
}

impl Shutdown {
    /// Returns when shutdown begins. From then on no new requests are accepted.
    pub async fn begun(&self) {
        self.grace_deadline().await;
    }

    /// Returns when the grace period has ended.
    pub async fn grace_expired(&self) {
        if let Some(deadline) = self.grace_deadline().await {
            sleep_until(deadline).await;
        }
    }

    /// Waits for the shutdown, and returns the end of the grace period.
    async fn grace_deadline(&self) -> Option<Instant> {
        let mut shutdown = self.0.clone();
        // An error means that the server is gone.
        let deadline = shutdown.wait_for(Option::is_some).await.ok()?;
        *deadline
    }
}

/// The timer for hyper's header timeout. It fires early on shutdown.
impl Timer for Shutdown {
    fn sleep(&self, duration: Duration) -> Pin<Box<dyn Sleep>> {
        self.sleep_until(std::time::Instant::now() + duration)
    }

    fn sleep_until(&self, deadline: std::time::Instant) -> Pin<Box<dyn Sleep>> {
        let shutdown = self.clone();
        Box::pin(BoxedSleep(Box::pin(async move {
            tokio::select! {
                () = sleep_until(deadline.into()) => {}
                () = shutdown.grace_expired() => {}
            }
        })))
    }
}

/// Gives any future the marker trait [`Sleep`] that hyper asks for.
struct BoxedSleep(Pin<Box<dyn Future<Output = ()> + Send + Sync>>);

impl Sleep for BoxedSleep {}

impl Future for BoxedSleep {
    type Output = ();

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<()> {
        self.0.as_mut().poll(context)
    }
}
