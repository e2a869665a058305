//! VUS-PR, the volume under the precision-recall surface, as the TSB-AD benchmark computes it.
//!
//! It is the average precision over 250 thresholds, averaged over buffers of growing length around
//! each labelled range. Rows in a buffer count in part.

use std::ops::Range;

const THRESHOLDS: usize = 250;

/// The autocorrelation is computed over at most so many rows.
const BUFFER_ROWS: usize = 20_000;
const BUFFER_LAGS: Range<usize> = 4..400;
/// If the highest peak lies beyond this lag, or there is none, the default applies.
const MAX_BUFFER: usize = 300;
const DEFAULT_BUFFER: usize = 125;

struct Threshold {
    score: f64,
    /// The number of rows that reach the score.
    alarms: f64,
}

/// Returns the longest buffer for a series: the lag at which its autocorrelation peaks highest.
pub fn buffer_of(values: &[f64]) -> usize {
    let values = &values[..values.len().min(BUFFER_ROWS)];
    let mean = values.iter().sum::<f64>() / values.len() as f64;
    let covariance = |lag: usize| -> f64 {
        values.iter().zip(values.iter().skip(lag)).map(|(a, b)| (a - mean) * (b - mean)).sum()
    };
    let by_lag: Vec<f64> = (0..=BUFFER_LAGS.end).map(covariance).collect();
    let peaks =
        BUFFER_LAGS.filter(|lag| by_lag[*lag] > by_lag[lag - 1] && by_lag[*lag] > by_lag[lag + 1]);
    let highest = peaks.max_by(|a, b| by_lag[*a].total_cmp(&by_lag[*b]));
    highest.filter(|lag| *lag <= MAX_BUFFER).unwrap_or(DEFAULT_BUFFER)
}

/// The VUS-PR of the scores of some rows, of which at least one is labelled.
pub fn vus_pr(scores: &[f64], labels: &[bool], max_buffer: usize) -> f64 {
    let thresholds = thresholds(scores);
    let ranges = labelled_ranges(labels);
    let areas =
        (0..=max_buffer).map(|buffer| average_precision(scores, &ranges, buffer, &thresholds));
    areas.sum::<f64>() / (max_buffer + 1) as f64
}

/// Returns thresholds at evenly spaced ranks, the highest first.
fn thresholds(scores: &[f64]) -> Vec<Threshold> {
    let mut descending = scores.to_vec();
    descending.sort_by(|a, b| b.total_cmp(a));
    let thresholds = (0..THRESHOLDS).map(|index| {
        let score = descending[index * (descending.len() - 1) / (THRESHOLDS - 1)];
        Threshold { score, alarms: descending.partition_point(|other| *other >= score) as f64 }
    });
    thresholds.collect()
}

fn labelled_ranges(labels: &[bool]) -> Vec<Range<usize>> {
    let mut ranges = Vec::new();
    let mut row = 0;
    for run in labels.chunk_by(|a, b| a == b) {
        if run[0] {
            ranges.push(row..row + run.len());
        }
        row += run.len();
    }
    ranges
}

/// The labelled ranges with half a buffer on each side.
struct BufferedLabels {
    /// Ranges that now overlap are merged.
    ranges: Vec<Range<usize>>,
    /// A labelled row has the weight 1, which falls off in the buffer.
    weights: Vec<f64>,
}

impl BufferedLabels {
    fn new(rows: usize, labelled: &[Range<usize>], buffer: usize) -> Self {
        let mut weights = vec![0.0; rows];
        let mut ranges: Vec<Range<usize>> = Vec::new();
        for range in labelled {
            let wide = range.start.saturating_sub(buffer / 2)..rows.min(range.end + buffer / 2);
            for row in wide.clone() {
                let distance =
                    range.start.saturating_sub(row).max((row + 1).saturating_sub(range.end));
                let weight = (1.0 - distance as f64 / buffer.max(1) as f64).sqrt();
                weights[row] = f64::min(weights[row] + weight, 1.0);
            }
            match ranges.last_mut() {
                Some(last) if last.end > wide.start => last.end = wide.end,
                _ => ranges.push(wide),
            }
        }
        Self { ranges, weights }
    }
}

fn average_precision(
    scores: &[f64],
    ranges: &[Range<usize>],
    buffer: usize,
    thresholds: &[Threshold],
) -> f64 {
    let buffered = BufferedLabels::new(scores.len(), ranges, buffer);
    let labelled_rows = ranges.iter().map(Range::len).sum::<usize>() as f64;

    let mut area = 0.0;
    let mut last_recall = 0.0;
    for threshold in thresholds {
        let hits_in = |rows: &Range<usize>| -> f64 {
            let alarms = rows.clone().filter(|row| scores[*row] >= threshold.score);
            alarms.map(|row| buffered.weights[row]).sum()
        };
        let labelled_hits: f64 = ranges.iter().map(hits_in).sum();
        let hits: f64 = buffered.ranges.iter().map(hits_in).sum();
        let found_ranges = buffered.ranges.iter().filter(|rows| hits_in(rows) > 0.0).count() as f64;

        // The recall of rows is scaled by the share of the ranges that have any alarm.
        let positives = labelled_rows + (hits - labelled_hits) / 2.0;
        let recall = (hits / positives).min(1.0) * found_ranges / buffered.ranges.len() as f64;
        area += (recall - last_recall) * hits / threshold.alarms;
        last_recall = recall;
    }
    area
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_volume_is_that_of_the_reference() {
        let labels: Vec<bool> =
            (0..1000).map(|row| (300..320).contains(&row) || (340..345).contains(&row)).collect();
        let score = |row: u32| {
            f64::from(row * 7919 % 1009) / 1009.0
                + if (310..330).contains(&row) { 0.7 } else { 0.0 }
        };
        let volume = vus_pr(&(0..1000).map(score).collect::<Vec<_>>(), &labels, 30);
        // What `RangeAUC_volume_opt` of TSB-AD returns.
        assert!((volume - 0.408_018).abs() < 1e-6, "{volume}");
    }

    #[test]
    fn the_buffer_is_the_period_unless_that_is_too_long() {
        let saw = |period: u32| (0..5000).map(|row| f64::from(row % period)).collect::<Vec<_>>();
        assert_eq!((buffer_of(&saw(48)), buffer_of(&saw(350))), (48, DEFAULT_BUFFER));
    }
}
