//! Plan nodes for functions of several rows.

use crate::formula::Math;
use crate::plan::input::Kind;
use crate::statement::{Expr, Literal, Name};
use crate::value::FieldType;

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
    /// `top()` or `bottom()`. With tags, only the best row per tag value competes; `by` indexes the direct reads.
    TopN {
        greatest: bool,
        count: usize,
        by: Vec<usize>,
    },
}

impl Aggregate {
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

/// A transformation of rows in time order.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum Transform {
    CumulativeSum,
    /// Per `unit`, which defaults to the window, or else to a second.
    Derivative {
        unit: i64,
        positive: bool,
    },
    Difference {
        positive: bool,
    },
    Elapsed {
        unit: i64,
    },
    Integral {
        unit: i64,
    },
    MovingAverage(usize),
}

impl Transform {
    /// Whether the first row of a range needs the previous window.
    pub fn looks_back(self) -> bool {
        !matches!(self, Self::CumulativeSum | Self::Integral { .. })
    }
}

/// A function with its input.
#[derive(Clone, Debug)]
pub(crate) enum Node {
    /// An index into the leaves.
    Leaf(usize),
    Transform(Transform, Box<Node>),
}

impl Node {
    /// How many windows before the range it can use.
    pub fn max_lookback(&self) -> usize {
        match self {
            Self::Leaf(_) => 0,
            Self::Transform(Transform::MovingAverage(rows), _) => *rows,
            Self::Transform(_, inner) => inner.max_lookback().max(1),
        }
    }
}

/// The innermost function, or all rows if there is none.
#[derive(Clone, Debug)]
pub(crate) struct Leaf {
    /// The index of what it reads.
    pub read: usize,
    pub fold: Option<Aggregate>,
    /// How many windows before the range it needs.
    pub back: usize,
}

/// An aggregate by its name. `index` resolves a tag to its index among the direct reads.
pub(crate) fn fold(name: &str, args: &[Expr], index: impl Fn(&Name) -> usize) -> Option<Aggregate> {
    Some(match name {
        "count" if matches!(args.first(), Some(Expr::Call(..))) => Aggregate::CountDistinct,
        "count" => Aggregate::Count,
        "distinct" => Aggregate::Distinct,
        "first" => Aggregate::First,
        "last" => Aggregate::Last,
        "max" => Aggregate::Max,
        "mean" => Aggregate::Mean,
        "median" => Aggregate::Median,
        "min" => Aggregate::Min,
        "mode" => Aggregate::Mode,
        "percentile" => match args.get(1) {
            Some(Expr::Literal(Literal::Float(value))) => Aggregate::Percentile(*value),
            Some(Expr::Literal(Literal::Integer(value))) => Aggregate::Percentile(*value as f64),
            _ => return None,
        },
        "sketch" => Aggregate::Sketch,
        "spread" => Aggregate::Spread,
        "stddev" => Aggregate::Stddev,
        "sum" => Aggregate::Sum,
        "top" | "bottom" => {
            let count = whole(args.last()).unwrap_or(1);
            let by = args.iter().skip(1).filter_map(Expr::as_name).map(index);
            Aggregate::TopN { greatest: name == "top", count, by: by.collect() }
        }
        _ => return None,
    })
}

/// A transformation by its name. `every` is the length of a window, if there are any.
pub(crate) fn stream(name: &str, args: &[Expr], every: Option<i64>) -> Option<Transform> {
    const SECOND: i64 = 1_000_000_000;
    let unit = match args.get(1) {
        Some(Expr::Literal(Literal::Duration(ns))) => Some(*ns),
        _ => None,
    };
    let positive = name.starts_with("non_negative");
    Some(match name {
        "cumulative_sum" => Transform::CumulativeSum,
        "derivative" | "non_negative_derivative" => {
            Transform::Derivative { unit: unit.or(every).unwrap_or(SECOND), positive }
        }
        "difference" | "non_negative_difference" => Transform::Difference { positive },
        "elapsed" => Transform::Elapsed { unit: unit.unwrap_or(1) },
        "integral" => Transform::Integral { unit: unit.unwrap_or(SECOND) },
        "moving_average" => Transform::MovingAverage(whole(args.get(1))?),
        _ => return None,
    })
}

fn whole(arg: Option<&Expr>) -> Option<usize> {
    match arg {
        Some(Expr::Literal(Literal::Integer(value))) => usize::try_from(*value).ok(),
        _ => None,
    }
}

/// The result type of a function, from that of its first argument.
pub(crate) fn result(name: &str, of: Option<Kind>) -> Option<Kind> {
    let float = Some(Kind::Field(FieldType::Float));
    match name {
        "count" | "elapsed" => Some(Kind::Field(FieldType::Integer)),
        "sketch" => Some(Kind::Field(FieldType::String)),
        "mean"
        | "median"
        | "stddev"
        | "integral"
        | "derivative"
        | "non_negative_derivative"
        | "moving_average" => float,
        _ if Math::named(name).is_some_and(|math| !math.keeps_type()) => float,
        _ => of,
    }
}
