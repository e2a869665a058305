//! Converts a time range of a recording to Rerun's `.rrd` format: the samples of its topics, and
//! the rows of its tables.
//!
//! A part that cannot be read is a *gap*. A file is saved in spite of gaps, with warnings in the
//! log, but a conversion in memory fails.

mod tables;
mod topics;

use std::ops::RangeInclusive;
use std::path::Path;

use rerun::RecordingStream;
use tidewire_idl::TypeRegistry;
use tidewire_store::StoreReader;

use crate::gaps::Gaps;
use crate::scene::Scene;
use crate::{ViewError, sink};

/// What to show of a recording.
///
/// ```no_run
/// use tidewire_viewer::Recorded;
/// use tidewire_store::StoreReader;
///
/// let recording = StoreReader::open("run1")?;
/// let all = Recorded::all("plant");
/// std::fs::write("run1.rrd", all.to_bytes(&recording)?)?;
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
pub struct Recorded<'a> {
    /// Top level of the entity tree.
    pub name: &'a str,
    /// Source times, ns since the Unix epoch.
    pub times: RangeInclusive<i64>,
    /// Whether the topic or table of this name is shown.
    pub sees: &'a (dyn Fn(&str) -> bool + Sync),
    /// Types of topics that were recorded without theirs.
    pub types: TypeRegistry,
    /// The maximum points per second of a curve, as in [`ViewOptions`](crate::ViewOptions).
    pub max_hz: f64,
    /// The approximate maximum of points per curve.
    pub max_points: f64,
    /// Called periodically with the number of points so far; `false` cancels.
    pub goes_on: &'a (dyn Fn(usize) -> bool + Sync),
}

impl<'a> Recorded<'a> {
    /// All of a recording.
    pub fn all(name: &'a str) -> Self {
        Self {
            name,
            times: i64::MIN..=i64::MAX,
            sees: &|_| true,
            types: TypeRegistry::default(),
            max_hz: crate::ViewOptions::default().max_hz,
            max_points: f64::INFINITY,
            goes_on: &|_| true,
        }
    }

    /// Writes an `.rrd` file. Returns how many samples are not in it since their type is not known.
    ///
    /// # Errors
    /// The file cannot be written, or the recording not be read.
    pub fn save(&self, recording: &StoreReader, path: &Path) -> Result<u64, ViewError> {
        let stream = sink::file(path)?;
        let not_shown = self.draw(recording, &stream, &mut Gaps::default())?;
        stream.flush_blocking().map_err(|error| ViewError::Rerun(error.to_string()))?;
        // Closing the stream writes the end of the file.
        drop(stream);
        sink::sync_file(path)?;
        Ok(not_shown)
    }

    /// Returns the content of an `.rrd` file.
    ///
    /// # Errors
    /// A part of the time range cannot be read, or [`Self::goes_on`] cancelled.
    pub fn to_bytes(&self, recording: &StoreReader) -> Result<Vec<u8>, ViewError> {
        let (stream, storage) = sink::builder().memory()?;
        let mut gaps = Gaps::default();
        self.draw(recording, &stream, &mut gaps)?;
        // The bytes go to a client, which never sees the warnings in our log.
        gaps.require_none(recording.dir())?;
        storage.drain_as_bytes().map_err(|error| ViewError::Rerun(error.to_string()))
    }

    /// Sends the data and then the layout of the views. Returns how many samples are not shown.
    pub(crate) fn draw(
        &self,
        recording: &StoreReader,
        out: &RecordingStream,
        gaps: &mut Gaps,
    ) -> Result<u64, ViewError> {
        let mut conversion =
            Conversion { request: self, out, gaps, scene: Scene::default(), points_sent: 0 };
        let not_shown = conversion.draw_topics(recording)?;
        conversion.draw_tables(&recording.tables())?;
        conversion.scene.send(out)?;
        Ok(not_shown)
    }

    /// Returns the points per second that a curve from `first` to `last` may have.
    fn curve_hz(&self, first: i64, last: i64) -> f64 {
        let seconds = self.overlap_ns(first, last).max(1) as f64 / 1e9;
        self.max_hz.min(self.max_points / seconds)
    }

    /// Returns how much of the time from `first` to `last` is shown. It is negative if none is.
    fn overlap_ns(&self, first: i64, last: i64) -> i64 {
        let start = first.max(*self.times.start());
        let end = last.min(*self.times.end());
        end.saturating_sub(start)
    }
}

/// The state of one conversion. `topics` and `tables` have its methods that draw.
struct Conversion<'a> {
    request: &'a Recorded<'a>,
    out: &'a RecordingStream,
    gaps: &'a mut Gaps,
    scene: Scene,
    points_sent: usize,
}

impl Conversion<'_> {
    fn check_cancelled(&self) -> Result<(), ViewError> {
        if (self.request.goes_on)(self.points_sent) { Ok(()) } else { Err(ViewError::Unwanted) }
    }
}
