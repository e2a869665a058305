//! The names of the fields that accompany a value whose quality is not good.
//!
//! Industrial sources report a status with each value. Ingestion and imports write these fields,
//! and queries and rules recognise them by the same suffixes.

/// A bad value of the field `x` is in `x_bad`, so that queries of `x` leave it out.
pub const BAD_SUFFIX: &str = "_bad";

/// `x_quality` has the source's status as text, or `null` if the source has sent no value.
pub const QUALITY_SUFFIX: &str = "_quality";
