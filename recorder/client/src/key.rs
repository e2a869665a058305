//! The `Idempotency-Key` header of a batch of lines.
//!
//! Every attempt to send a batch has the same key. So a Tidewire server stores the batch only once,
//! even if the response to an earlier attempt was lost.

use std::fmt;

/// A random number, which is sent as 32 hexadecimal digits.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct IdempotencyKey(pub u128);

impl IdempotencyKey {
    pub fn new() -> Self {
        Self(rand::random())
    }
}

impl fmt::Display for IdempotencyKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:032x}", self.0)
    }
}
