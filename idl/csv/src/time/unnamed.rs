//! Chooses the time among columns of numbers that have no names.
//!
//! Ids and amounts reach the size of seconds since 1970, so the behaviour of the numbers in the
//! first rows must decide. Read as times, a column is
//!
//! - *recent* if it lies between 1998 and next year,
//! - a *counter* if it goes in steps of one,
//! - *steady* if it moves one way and is no counter,
//! - a *long number* if it is too large for most ids, as milliseconds since 1970 are.

use super::sample::TimeSample;

/// The columns that can be the time, from the left. Several are left only if they contradict each
/// other. `has_clock` says that another column holds times of day.
pub(super) fn choose<'s>(samples: &[&'s TimeSample], has_clock: bool) -> Vec<&'s TimeSample> {
    let mut contenders = shortlist(samples, has_clock);
    let with_time_of_day = contenders.iter().find(|sample| !sample.is_date_only);
    let Some(&favourite) = with_time_of_day.or(contenders.first()) else { return contenders };

    if counts_seconds(favourite) {
        // An id with gaps or a meter's reading advances as steadily as seconds do.
        let is_rival = |sample: &TimeSample| {
            sample.is_recent() && sample.drifts() && !sample.agrees_with(favourite)
        };
        if samples.iter().copied().any(is_rival) {
            let is_in_dispute =
                |sample: &&TimeSample| sample.index == favourite.index || is_rival(sample);
            return samples.iter().copied().filter(is_in_dispute).collect();
        }

        // Steps of one, or a single row, are a time only if nothing else can be.
        if favourite.is_counter() || !favourite.varies() {
            contenders = samples.iter().copied().filter(|sample| sample.is_recent()).collect();
        }
    }

    let is_undisputed = contenders.iter().all(|sample| sample.agrees_with(favourite));
    if is_undisputed { vec![favourite] } else { contenders }
}

/// Drops the columns that are unlikely by themselves, and then those that a better one outshines.
fn shortlist<'s>(samples: &[&'s TimeSample], has_clock: bool) -> Vec<&'s TimeSample> {
    let mut kept = samples.to_vec();
    kept.retain(|sample| is_likely_by_itself(sample, has_clock));

    if kept.iter().any(|sample| sample.is_recent() && sample.is_long_number) {
        kept.retain(|sample| sample.is_recent());
    }
    if let Some(&long) = kept.iter().find(|sample| sample.is_long_number && !sample.is_counter()) {
        kept.retain(|sample| !is_id_beside(sample, long));
    }
    if kept.iter().any(|sample| sample.is_steady()) {
        kept.retain(|sample| sample.is_ordered());
    }
    kept
}

/// The first column needs less evidence than the others, and seconds need more than other forms.
fn is_likely_by_itself(sample: &TimeSample, has_clock: bool) -> bool {
    if sample.index > 0 {
        return sample.is_recent() && (sample.is_long_number || sample.is_steady());
    }
    if !counts_seconds(sample) {
        return true;
    }
    let is_sequence_number = has_clock && sample.is_counter();
    sample.is_recent() && !is_sequence_number
}

/// Whether a column is an id, given a column of `long` numbers that looks like a time.
fn is_id_beside(sample: &TimeSample, long: &TimeSample) -> bool {
    if sample.is_long_number || sample.agrees_with(long) {
        return false;
    }
    // Ids do not repeat. If only this column does, the long numbers may be the ids.
    let repeats_as_times_do = sample.repeats() && sample.varies() && !long.repeats();
    sample.is_counter() || (long.is_steady() && !repeats_as_times_do)
}

fn counts_seconds(sample: &TimeSample) -> bool {
    !sample.is_long_number && !sample.is_date_only
}
