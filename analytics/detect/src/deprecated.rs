//! Former names of public items.

#[doc(hidden)]
#[deprecated(note = "use `ForecastNodeOptions`")]
pub type AheadOptions = crate::ForecastNodeOptions;

#[doc(hidden)]
#[deprecated(note = "use `OnlineDetector`")]
pub type Fresh = crate::OnlineDetector;

#[doc(hidden)]
#[deprecated(note = "use `forecast`")]
pub use crate::forecast::forecast as foretell;

#[doc(hidden)]
#[deprecated(note = "use `forecast_recorded`")]
pub use crate::forecast_recorded as foretell_recorded;

#[doc(hidden)]
#[deprecated(note = "use `run_explained`")]
pub use crate::run_explained as run_telling;

#[doc(hidden)]
#[deprecated(note = "use `scan_explained`")]
pub use crate::scan_explained as scan_telling;
