//! The memory of a process: its [`limit`], the [`Share`] of it that each buffer and cache may take,
//! and one [`budget`] for all queues of samples.
//!
//! Internal to Tidewire: see `docs/reference/rust-api.md` for the supported crates.

pub mod cgroup;
pub mod host;
mod limit;
mod queues;

pub use limit::{
    InvalidLimit, LIMIT_VARIABLE, MIN_LIMIT_BYTES, Share, available, given_limit, imposed_limit,
    limit, parse_limit,
};
pub use queues::{Charge, budget, free, set_budget, take_peak, used, wait_for_backlog};

/// Lowers the limit of this process, and with it the budget of the queues. Buffers that exist
/// already keep their size.
pub fn lower_limit(bytes: u64) {
    limit::lower(bytes);
    set_budget(budget().min(queues::BUDGET.bytes()));
}
