//! Finds the range of recorded time that a replay plays.
//!
//! By default the range covers just the topics that are played, so the replay does not wait for
//! others. Two pairs of options change it. The *offsets* are seconds from the start of the
//! recording, whichever topics are played. The *limits* `from` and `to` are absolute, and narrow
//! the range further. Times are ns since the Unix epoch.

use crate::catalog::RecordedSource;
use crate::error::ReplayError;
use crate::options::ReplayOptions;
use crate::selection::TopicSelection;

/// The times to play, from `start` to `end` inclusive. The range may be empty.
#[derive(Clone, Copy)]
pub(crate) struct TimeRange {
    /// The first sample of the recordings, played or not. Offsets and seeks count from it.
    pub recording_start: i64,
    pub start: i64,
    pub end: i64,
    /// Whether an option has moved the start, so that samples may lie before it.
    pub skips_beginning: bool,
}

impl TimeRange {
    pub fn duration_ns(&self) -> i64 {
        self.end.saturating_sub(self.start).max(0)
    }

    /// The first time after the range, or `None` if there is no such time.
    pub fn exclusive_end(&self) -> Option<i64> {
        self.end.checked_add(1)
    }
}

/// The times of the first and the last sample, among all sources and among the played ones.
pub(super) struct RecordedTimes {
    first: i64,
    last: i64,
    first_played: i64,
    last_played: i64,
}

impl RecordedTimes {
    /// Measures the sources, as if they began no sooner than `earliest`.
    pub fn new(
        recorded: &[RecordedSource],
        played: &[&RecordedSource],
        selection: &TopicSelection<'_>,
        earliest: i64,
    ) -> Self {
        // A review of an incident may be months younger than the data, and so usually does not
        // count.
        let plays_only_reviews = played.iter().all(|source| source.holds_reviews());
        let counts =
            |source: &&RecordedSource| plays_only_reviews || selection.sets_time_range(source);
        let recorded: Vec<&RecordedSource> = recorded.iter().filter(counts).collect();
        let played: Vec<&RecordedSource> = played.iter().copied().filter(counts).collect();

        let first = first_time(&recorded).unwrap_or(0).max(earliest);
        let last = last_time(&recorded).unwrap_or(0);
        Self {
            first,
            last,
            first_played: first_time(&played).unwrap_or(first).max(earliest),
            last_played: last_time(&played).unwrap_or(last),
        }
    }

    /// The range that the options select. Fails if they contradict each other, or miss the
    /// recording.
    pub fn select(&self, options: &ReplayOptions) -> Result<TimeRange, ReplayError> {
        let mut range = self.between_offsets(options.start_offset, options.end_offset)?;

        let from = options.from.unwrap_or(i64::MIN);
        if from > self.last {
            return Err(self.nothing_recorded("from"));
        }
        if from > range.start {
            range.start = from;
            range.skips_beginning = true;
        }

        if let Some(to) = options.to {
            if to <= self.first || to <= from {
                return Err(self.nothing_recorded("to"));
            }
            // The limit is exclusive, and the range is not.
            range.end = range.end.min(to - 1);
        }
        Ok(range)
    }

    fn between_offsets(
        &self,
        start_offset: f64,
        end_offset: Option<f64>,
    ) -> Result<TimeRange, ReplayError> {
        let end = match end_offset {
            Some(end_offset) if end_offset < start_offset => {
                let what = format!("{end_offset} s is before the start, {start_offset} s");
                return Err(ReplayError::Option { option: "end_offset", what });
            }
            Some(end_offset) => self.time_at(end_offset).min(self.last_played),
            None => self.last_played,
        };

        let skips_beginning = start_offset > 0.0;
        let start = if skips_beginning { self.time_at(start_offset) } else { self.first_played };
        if start > self.last {
            let seconds = (self.last - self.first) as f64 / 1e9;
            let what =
                format!("{start_offset} s is past the recording's end; it lasts {seconds:.3} s");
            return Err(ReplayError::Option { option: "start_offset", what });
        }

        Ok(TimeRange { recording_start: self.first, start, end, skips_beginning })
    }

    /// The time at an offset. It saturates at the limits of `i64`.
    fn time_at(&self, offset_seconds: f64) -> i64 {
        self.first.saturating_add((offset_seconds * 1e9) as i64)
    }

    fn nothing_recorded(&self, option: &'static str) -> ReplayError {
        let what = format!(
            "nothing was recorded then: the recording is from {} to {}",
            format_time(self.first),
            format_time(self.last)
        );
        ReplayError::Option { option, what }
    }
}

fn first_time(sources: &[&RecordedSource]) -> Option<i64> {
    sources.iter().filter_map(|source| source.first).min()
}

fn last_time(sources: &[&RecordedSource]) -> Option<i64> {
    sources.iter().filter_map(|source| source.last).max()
}

fn format_time(time: i64) -> String {
    jiff::Timestamp::from_nanosecond(time.into()).map(|time| time.to_string()).unwrap_or_default()
}
