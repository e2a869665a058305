//! The interface to an external viewer, supplied by the program that embeds the server.

use std::fmt::Debug;
use std::ops::RangeInclusive;
use std::path::Path;

/// A viewer that runs in a browser, and the export of its data.
///
/// The server serves its files at `/rerun/`, and the recording at `/api/v1/recording.rrd`.
pub trait WebViewer: Debug + Send + Sync {
    /// The content type and content of one of the viewer's files, such as `index.html`.
    fn file(&self, name: &str) -> Option<(&'static str, &'static [u8])>;

    /// Exports the recording in a folder: the topics and tables whose names pass `may_read`, within
    /// a range of source times in ns since the Unix epoch.
    ///
    /// `should_continue` is called periodically with the number of points so far. If it returns
    /// `false`, the result is `None`.
    ///
    /// # Errors
    /// The export has failed. The message is for the user.
    fn recording(
        &self,
        folder: &Path,
        times: RangeInclusive<i64>,
        may_read: &(dyn Fn(&str) -> bool + Sync),
        should_continue: &(dyn Fn(usize) -> bool + Sync),
    ) -> Result<Option<Vec<u8>>, String>;
}
