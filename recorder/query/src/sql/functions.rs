//! Registers all SQL functions that Tidewire adds to DataFusion's, or puts in their place.

use datafusion::common::Result;
use datafusion::execution::registry::FunctionRegistry;

use super::session_window::{self, SESSION};
use super::{
    aggregates, anomaly, asof, events, everyday, forecast, frames, hop, lists, robot, series,
    signs, temporal, workarounds,
};

/// Our window functions besides those of [`series`]. They go from row to row, so they need
/// `OVER (… ORDER BY time)`.
pub(crate) const WINDOW_FUNCTIONS: [&str; 5] =
    ["anomaly_score", "forecast", "forecast_low", "forecast_high", SESSION];

pub fn register(registry: &mut dyn FunctionRegistry) -> Result<()> {
    // The corrected functions come first, since those for durations wrap them.
    workarounds::functions::register(registry)?;
    series::register(registry)?;
    asof::register(registry)?;
    events::register(registry)?;
    lists::register(registry)?;
    robot::register(registry)?;
    aggregates::register(registry)?;
    frames::register(registry)?;
    signs::register(registry)?;
    everyday::register(registry)?;
    temporal::register(registry)?;
    workarounds::types::register(registry)?;
    hop::register(registry)?;
    session_window::register(registry, None)?;
    forecast::register(registry)?;
    anomaly::register(registry)
}
