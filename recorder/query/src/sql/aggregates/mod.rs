//! The arithmetic of aggregates, which groups, window frames and lists share.

mod keys;
mod moments;
mod ordered_set;
mod quantile;
mod sliding;
mod summary;
mod sums;

pub(super) use keys::{Key, float_ordinal, keys, ordinals};
pub(super) use moments::{CoMoments, Moments, Relation, Spread};
pub(super) use ordered_set::{OrderedSet, register};
pub(super) use quantile::{Quantile, fraction};
pub(super) use sliding::Sliding;
pub(super) use summary::{Summarise, Summary, counted_rows, floats, summarise_rows};
pub(super) use sums::{Count, FloatSum, FloatTotal, IntegerTotal};
