//! Guards against libraries that panic on damaged files.

use std::cell::Cell;
use std::panic::{AssertUnwindSafe, catch_unwind, set_hook, take_hook};
use std::sync::Once;

thread_local! {
    /// Whether a panic on this thread is expected, and must not be printed.
    static IS_EXPECTED: Cell<bool> = const { Cell::new(false) };
}

/// Runs a function that may panic on a damaged file; `None` if it did. The panic is not printed.
///
/// ```
/// let bytes = vec![1, 2];
/// assert_eq!(tidewire_files::catch_panic(|| bytes[1]), Some(2));
/// assert_eq!(tidewire_files::catch_panic(|| bytes[2]), None);
/// ```
pub fn catch_panic<T>(read: impl FnOnce() -> T) -> Option<T> {
    // The hook is global, so it is installed once and passes on all other panics.
    static HOOK: Once = Once::new();
    HOOK.call_once(|| {
        let previous_hook = take_hook();
        set_hook(Box::new(move |panic| {
            if !IS_EXPECTED.get() {
                previous_hook(panic);
            }
        }));
    });

    // The flag is restored rather than cleared, since calls may nest.
    let was_expected = IS_EXPECTED.replace(true);
    let result = catch_unwind(AssertUnwindSafe(read));
    IS_EXPECTED.set(was_expected);
    result.ok()
}
