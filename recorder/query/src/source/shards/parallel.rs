//! Makes blocking requests to several recorders at once, on short-lived threads.

use std::panic::resume_unwind;
use std::thread;

/// Requests to more groups than this wait for each other.
const MAX_THREADS: usize = 64;

/// Applies `work` to all items at once, and returns the results in their order.
pub(super) fn in_parallel<T: Sync, R: Send>(items: &[T], work: impl Fn(&T) -> R + Sync) -> Vec<R> {
    let run = |items: &[T]| items.iter().map(&work).collect::<Vec<R>>();
    let mut batches = items.chunks(items.len().div_ceil(MAX_THREADS).max(1));
    // The calling thread takes the first batch, so a single item needs no new thread.
    let first_batch = batches.next().unwrap_or_default();

    thread::scope(|scope| {
        let mut spawned = Vec::new();
        for batch in batches {
            let thread = thread::Builder::new().spawn_scoped(scope, move || run(batch));
            spawned.push((batch, thread));
        }

        let mut results = run(first_batch);
        for (batch, thread) in spawned {
            results.extend(match thread {
                Ok(thread) => thread.join().unwrap_or_else(|panic| resume_unwind(panic)),
                // No thread could be started, so this one does the work.
                Err(_) => run(batch),
            });
        }
        results
    })
}
