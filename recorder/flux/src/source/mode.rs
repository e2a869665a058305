//! Decides whether InfluxQL can compute a Flux step while it reads, so that the raw rows need not
//! be loaded.

use crate::error::{Failure, QueryOffset};
use crate::table::ColumnKind;
use crate::time::FixedGrid;
use crate::transform::{Aggregator, Selector, Transform, WindowAggregate};

/// What a `SELECT` returns for each series.
#[derive(Clone, Copy, Debug)]
pub(super) enum ReadMode {
    Rows,
    /// One value for the whole time range.
    Whole(Reducer),
    /// One value for each window. With `create_empty`, that includes windows without rows.
    Windows {
        reducer: Reducer,
        grid: FixedGrid,
        time: WindowBound,
        create_empty: bool,
    },
}

/// Reduces many values to one. An aggregator computes a new value, and a selector picks a row.
#[derive(Clone, Copy, Debug)]
pub(super) enum Reducer {
    Aggregator(Aggregator),
    Selector(Selector),
}

/// Which bound of a window becomes its time.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum WindowBound {
    Start,
    Stop,
}

impl ReadMode {
    pub const COUNT: Self = Self::Whole(Reducer::Aggregator(Aggregator::Count));

    /// Returns the mode that computes a transform, or `None` if that needs the rows.
    pub fn for_transform(transform: &Transform) -> Option<Self> {
        match transform {
            Transform::AggregateWindow(aggregate) => Self::for_windows(aggregate),
            other => Reducer::for_transform(other).map(Self::Whole),
        }
    }

    fn for_windows(aggregate: &WindowAggregate) -> Option<Self> {
        let [step] = &aggregate.steps[..] else { return None };
        let time = match (&*aggregate.time_source, &*aggregate.time_destination) {
            ("_start", "_time") => WindowBound::Start,
            ("_stop", "_time") => WindowBound::Stop,
            _ => return None,
        };
        Some(Self::Windows {
            reducer: Reducer::for_transform(&step.transform)?,
            grid: aggregate.windows.fixed_grid()?,
            time,
            create_empty: aggregate.create_empty,
        })
    }

    pub fn is_aggregate(self) -> bool {
        matches!(self.reducer(), Some(Reducer::Aggregator(_)))
    }

    pub fn reducer(self) -> Option<Reducer> {
        match self {
            Self::Rows => None,
            Self::Whole(reducer) | Self::Windows { reducer, .. } => Some(reducer),
        }
    }
}

impl Reducer {
    fn for_transform(transform: &Transform) -> Option<Self> {
        let (reducer, column) = match transform {
            Transform::Aggregator(aggregator, column) => (Self::Aggregator(*aggregator), column),
            Transform::Selector(selector, column) => (Self::Selector(*selector), column),
            _ => return None,
        };
        let has_equivalent = **column == *"_value" && reducer.influxql_function().is_some();
        has_equivalent.then_some(reducer)
    }

    /// The InfluxQL function with the same results, if there is one.
    pub fn influxql_function(self) -> Option<&'static str> {
        match self {
            // In InfluxQL a single value has no deviation.
            Self::Aggregator(Aggregator::Stddev { .. }) => None,
            Self::Aggregator(Aggregator::Quantile { q, .. }) => (q == 0.5).then_some("median"),
            Self::Aggregator(aggregator) => Some(aggregator.name()),
            Self::Selector(Selector::Quantile(_)) => None,
            Self::Selector(selector) => Some(selector.name()),
        }
    }

    /// The type of the result, or `None` if the input type is not supported.
    pub fn result_kind(self, input: ColumnKind) -> Option<ColumnKind> {
        match self {
            Self::Aggregator(aggregator) => aggregator.result_kind(input),
            Self::Selector(selector) => selector.supports(input).then_some(input),
        }
    }

    pub fn unsupported_input(self, input: ColumnKind, position: QueryOffset) -> Failure {
        match self {
            Self::Aggregator(aggregator) => aggregator.unsupported_input("_value", input, position),
            Self::Selector(selector) => selector.unsupported_input("_value", input, position),
        }
    }

    /// Whether InfluxDB pushes it down to its storage, which changes the order of the columns.
    pub fn runs_in_influxdb_storage(self) -> bool {
        matches!(
            self,
            Self::Aggregator(Aggregator::Count | Aggregator::Sum | Aggregator::Mean)
                | Self::Selector(_)
        )
    }
}
