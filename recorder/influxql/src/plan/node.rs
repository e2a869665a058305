//! The functions of a plan that need several rows.
//!
//! A call is a chain of [`Transform`]s that ends in a [`CallLeaf`], which consumes the rows. For
//! example, `derivative(mean(v))` is the transformation `Derivative` over a leaf that reads `v`
//! with the [`Aggregate`] `Mean`. In `derivative(v)`, the leaf has no aggregate.

use crate::statement::{Expr, Literal, Name, Type};

/// An aggregate or selector over the rows of a window.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Aggregate {
    Count,
    CountDistinct,
    Distinct,
    First,
    Last,
    Max,
    Mean,
    Median,
    Min,
    Mode,
    Percentile(f64),
    /// The text of a [`Sketch`](crate::Sketch).
    Sketch,
    Spread,
    Stddev,
    Sum,
    /// `top()` if `greatest` is set, else `bottom()`.
    TopN {
        greatest: bool,
        count: usize,
        /// The tags of `top(field, tag, 3)`, as indices into the plan's `bare_reads`. Only the best
        /// row for each of their values competes.
        partition_by: Vec<usize>,
    },
}

impl Aggregate {
    /// The aggregate that a call names, if any. `bare_index` resolves a tag to its index in the
    /// plan's `bare_reads`.
    pub fn from_call(
        name: &str,
        args: &[Expr],
        bare_index: impl Fn(&Name) -> usize,
    ) -> Option<Self> {
        Some(match name {
            "count" if matches!(args.first(), Some(Expr::Call(..))) => Self::CountDistinct,
            "count" => Self::Count,
            "distinct" => Self::Distinct,
            "first" => Self::First,
            "last" => Self::Last,
            "max" => Self::Max,
            "mean" => Self::Mean,
            "median" => Self::Median,
            "min" => Self::Min,
            "mode" => Self::Mode,
            "percentile" => match args.get(1) {
                Some(Expr::Literal(Literal::Float(value))) => Self::Percentile(*value),
                Some(Expr::Literal(Literal::Integer(value))) => Self::Percentile(*value as f64),
                _ => return None,
            },
            "sketch" => Self::Sketch,
            "spread" => Self::Spread,
            "stddev" => Self::Stddev,
            "sum" => Self::Sum,
            "top" | "bottom" => Self::top_n(name == "top", args, bare_index),
            _ => return None,
        })
    }

    /// As in InfluxDB, only tags partition the rows. So with a field `w`, `top(v, w, 3)` has a single
    /// partition, and selects one row.
    fn top_n(greatest: bool, args: &[Expr], bare_index: impl Fn(&Name) -> usize) -> Self {
        let names: Vec<&Name> = args.iter().skip(1).filter_map(Expr::as_name).collect();
        let is_field = |name: &Name| matches!(name.kind, Some(Type::As(_)));
        let tags = names.iter().copied().filter(|name| !is_field(name));
        let partition_by: Vec<usize> = tags.map(bare_index).collect();

        let has_one_partition = !names.is_empty() && partition_by.is_empty();
        let count = if has_one_partition { 1 } else { count_argument(args.last()).unwrap_or(1) };
        Self::TopN { greatest, count, partition_by }
    }

    /// Whether it selects rows, whose other columns can then be selected with it.
    pub fn is_selector(&self) -> bool {
        matches!(
            self,
            Self::First
                | Self::Last
                | Self::Max
                | Self::Min
                | Self::Percentile(_)
                | Self::TopN { .. }
        )
    }

    /// Whether empty windows get a row.
    pub fn is_filled(&self) -> bool {
        !matches!(self, Self::Distinct | Self::TopN { .. })
    }
}

/// A transformation of rows in time order. Each `unit` is in nanoseconds.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum Transform {
    CumulativeSum,
    /// The change per `unit`, which defaults to the window, or else to a second.
    Derivative {
        unit: i64,
        non_negative: bool,
    },
    Difference {
        non_negative: bool,
    },
    Elapsed {
        unit: i64,
    },
    Integral {
        unit: i64,
    },
    /// The mean of this many consecutive rows.
    MovingAverage(usize),
}

impl Transform {
    /// The transformation that a call names, if any. `interval` is the length of a window, if the
    /// query has windows.
    pub fn from_call(name: &str, args: &[Expr], interval: Option<i64>) -> Option<Self> {
        const SECOND: i64 = 1_000_000_000;
        let unit = match args.get(1) {
            Some(Expr::Literal(Literal::Duration(ns))) => Some(*ns),
            _ => None,
        };
        let non_negative = name.starts_with("non_negative");
        Some(match name {
            "cumulative_sum" => Self::CumulativeSum,
            "derivative" | "non_negative_derivative" => {
                Self::Derivative { unit: unit.or(interval).unwrap_or(SECOND), non_negative }
            }
            "difference" | "non_negative_difference" => Self::Difference { non_negative },
            "elapsed" => Self::Elapsed { unit: unit.unwrap_or(1) },
            "integral" => Self::Integral { unit: unit.unwrap_or(SECOND) },
            "moving_average" => Self::MovingAverage(count_argument(args.get(1))?),
            _ => return None,
        })
    }

    /// Whether the first row of a range needs the previous window.
    pub fn looks_back(self) -> bool {
        !matches!(self, Self::CumulativeSum | Self::Integral { .. })
    }
}

/// A function with its input.
#[derive(Clone, Debug)]
pub(crate) enum CallNode {
    /// An index into the plan's `leaves`.
    Leaf(usize),
    Transform(Transform, Box<CallNode>),
}

impl CallNode {
    /// How many windows before the range it can use.
    pub fn max_lookback(&self) -> usize {
        match self {
            Self::Leaf(_) => 0,
            Self::Transform(Transform::MovingAverage(rows), _) => *rows,
            Self::Transform(_, inner) => inner.max_lookback().max(1),
        }
    }
}

/// The innermost part of a call.
#[derive(Clone, Debug)]
pub(crate) struct CallLeaf {
    /// The field, as an index into the plan's `reads`.
    pub read: usize,
    /// Without an aggregate, the leaf passes all rows on.
    pub aggregate: Option<Aggregate>,
    /// How many windows before the time range the transformations above it need.
    pub lookback: usize,
}

impl CallLeaf {
    /// Whether the leaf has an aggregate that passes a test.
    pub fn has_aggregate(&self, test: impl FnOnce(&Aggregate) -> bool) -> bool {
        self.aggregate.as_ref().is_some_and(test)
    }
}

fn count_argument(arg: Option<&Expr>) -> Option<usize> {
    match arg {
        Some(Expr::Literal(Literal::Integer(value))) => usize::try_from(*value).ok(),
        _ => None,
    }
}
