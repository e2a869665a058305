//! The data of one series, which all forecasting methods read.

use crate::calendar::Calendar;
use crate::history::History;

#[derive(Clone, Debug)]
pub(crate) struct Series {
    /// The recent values, in equal steps.
    pub history: History,
    /// The same values by local time. `None` if they have no times of day.
    pub calendar: Option<Calendar>,
    /// Methods are fitted to this many of the last values.
    pub memory: usize,
}
