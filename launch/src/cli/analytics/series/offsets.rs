//! Derives the time zone of a CSV file's rows from the UTC offsets in their times, as in
//! `2026-03-29T03:00+02:00`. Forecasts need it, because daily and weekly seasons follow local time.

use tidewire_forecast::Zone;

use crate::kinds::forecast::time_zone;

#[derive(Default)]
pub struct UtcOffsets {
    runs: Vec<OffsetRun>,
    /// The offset of the last run as it is written, which saves parsing it in every row.
    last_text: String,
}

/// Successive rows with the same offset.
struct OffsetRun {
    first_time: i64,
    last_time: i64,
    offset_s: i32,
}

impl UtcOffsets {
    /// Notes the offset in the `cell` that was parsed into `time`, if it has one.
    pub fn observe(&mut self, time: i64, cell: &str) {
        let Some(text) = offset_text(cell) else { return };
        if let Some(run) = self.runs.last_mut()
            && text == self.last_text
        {
            run.last_time = time;
        } else if let Ok(Some(zone)) = time_zone(text)
            && let Ok(offset) = zone.to_fixed_offset()
        {
            self.runs.push(OffsetRun {
                first_time: time,
                last_time: time,
                offset_s: offset.seconds(),
            });
            text.clone_into(&mut self.last_text);
        }
    }

    /// Returns `None` if no time had an offset.
    pub fn into_zone(self) -> Option<Zone> {
        if self.runs.is_empty() {
            return None;
        }
        let ends = self
            .runs
            .iter()
            .flat_map(|run| [(run.first_time, run.offset_s), (run.last_time, run.offset_s)]);
        Some(Zone::of_offsets(ends.collect::<Vec<_>>()))
    }
}

/// A sign after the time of day begins an offset; one before it is part of the date.
fn offset_text(cell: &str) -> Option<&str> {
    let (_, after_hour) = cell.trim().split_once(':')?;
    let start = after_hour.find(['+', '-', '−', 'Z', 'z'])?;
    Some(&after_hour[start..])
}
