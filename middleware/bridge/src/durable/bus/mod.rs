//! Between the logs and this site's bus: `intake` reads it, with a `throttle` where a rate is set and a `backfill` of what it
//! missed. An `outlet` writes a feed of another site onto it.

pub mod backfill;
pub mod intake;
pub mod outlet;
mod throttle;
