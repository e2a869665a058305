//! Former names of public items.

#[doc(hidden)]
#[deprecated(note = "use `Metric`")]
pub type Figure = crate::Metric;
#[doc(hidden)]
#[deprecated(note = "use `MetricSource`")]
pub type Figures = crate::MetricSource;
