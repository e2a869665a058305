//! The interface of pretrained forecasters, such as Chronos-Bolt in `tidewire-models`.

use std::fmt::Debug;

/// A forecast with its prediction interval. Each member has one value for each step.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Prediction {
    /// The median.
    pub values: Vec<f64>,
    /// The lower end of the 90 % prediction interval.
    pub low: Vec<f64>,
    /// The upper end of that interval.
    pub high: Vec<f64>,
}

/// A model that forecasts series it was not trained on.
pub trait Pretrained: Debug + Send + Sync {
    /// The model's name, such as `chronos-bolt-tiny`.
    fn name(&self) -> &str;

    /// Forecasts the `steps` values after each of `series`. The series are equally spaced and may
    /// differ in length; NaN is a missing value.
    ///
    /// # Errors
    /// The reason why the model cannot run.
    fn predict(&self, series: &[&[f64]], steps: usize) -> Result<Vec<Prediction>, String>;
}
