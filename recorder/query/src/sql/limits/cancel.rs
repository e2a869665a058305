//! The flag by which long computations learn that their query was cancelled.
//!
//! Shutting down a query's runtime stops a task only when it yields. So each thread of that runtime
//! is bound to one flag, which any code on it can poll without being handed a reference.

use std::cell::OnceCell;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use datafusion::common::{Result, exec_err};

thread_local! {
    static CURRENT: OnceCell<Cancellation> = const { OnceCell::new() };
}

/// The cancellation flag of one query's threads.
#[derive(Clone, Debug, Default)]
pub(crate) struct Cancellation(Arc<AtomicBool>);

impl Cancellation {
    /// Binds the current thread to this flag, unless it is bound already.
    pub fn adopt_thread(&self) {
        CURRENT.with(|current| drop(current.set(self.clone())));
    }

    pub fn cancel(&self) {
        self.0.store(true, Ordering::Relaxed);
    }

    /// Fails if the query of the current thread was cancelled.
    pub fn check() -> Result<()> {
        if Self::is_requested() { exec_err!("the query was cancelled") } else { Ok(()) }
    }

    /// Whether the query of the current thread was cancelled. It is false on an unbound thread.
    pub fn is_requested() -> bool {
        CURRENT.with(|current| current.get().is_some_and(|flag| flag.0.load(Ordering::Relaxed)))
    }
}
