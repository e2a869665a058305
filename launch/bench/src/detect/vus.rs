//! VUS-PR, the volume under the precision-recall surface, as the TSB-AD benchmark computes it.
//!
//! It is the average precision over 250 thresholds, averaged over buffers of growing length around
//! each labelled range. Rows in a buffer count in part.

use std::ops::Range;

const THRESHOLDS: usize = 250;

/// The longest buffer is the highest peak of the autocorrelation: the rows and lags that are
/// searched, the longest lag that is accepted, and the length otherwise.
const BUFFER_ROWS: usize = 20_000;
const BUFFER_LAGS: Range<usize> = 4..400;
const MAX_BUFFER: usize = 300;
const DEFAULT_BUFFER: usize = 125;

/// The longest buffer for a series.
pub fn buffer_of(values: &[f64]) -> usize {
    let values = &values[..values.len().min(BUFFER_ROWS)];
    let mean = values.iter().sum::<f64>() / values.len() as f64;
    let covariance = |lag: usize| -> f64 {
        values.iter().zip(values.iter().skip(lag)).map(|(a, b)| (a - mean) * (b - mean)).sum()
    };
    let all: Vec<f64> = (0..=BUFFER_LAGS.end).map(covariance).collect();
    let peaks = BUFFER_LAGS.filter(|lag| all[*lag] > all[lag - 1] && all[*lag] > all[lag + 1]);
    let highest = peaks.max_by(|one, other| all[*one].total_cmp(&all[*other]));
    highest.filter(|lag| *lag <= MAX_BUFFER).unwrap_or(DEFAULT_BUFFER)
}

/// The VUS-PR of the scores of some rows, of which at least one is labelled.
pub fn vus_pr(scores: &[f64], labels: &[bool], max_buffer: usize) -> f64 {
    let mut sorted = scores.to_vec();
    sorted.sort_by(|one, other| other.total_cmp(one));
    let thresholds: Vec<(f64, f64)> = (0..THRESHOLDS)
        .map(|at| sorted[at * (sorted.len() - 1) / (THRESHOLDS - 1)])
        .map(|threshold| (threshold, sorted.partition_point(|it| *it >= threshold) as f64))
        .collect();
    let (mut ranges, mut row) = (Vec::new(), 0);
    for run in labels.chunk_by(|one, other| one == other) {
        ranges.extend(run[0].then_some(row..row + run.len()));
        row += run.len();
    }
    let areas = (0..=max_buffer).map(|buffer| area(scores, &ranges, buffer, &thresholds));
    areas.sum::<f64>() / (max_buffer + 1) as f64
}

/// The average precision with one length of buffer. Each threshold comes with its number of alarms.
fn area(scores: &[f64], ranges: &[Range<usize>], buffer: usize, thresholds: &[(f64, f64)]) -> f64 {
    let mut weights = vec![0.0; scores.len()];
    let mut widened: Vec<Range<usize>> = Vec::new();
    for range in ranges {
        let wide = range.start.saturating_sub(buffer / 2)..scores.len().min(range.end + buffer / 2);
        for row in wide.clone() {
            let away = range.start.saturating_sub(row).max((row + 1).saturating_sub(range.end));
            let weight = (1.0 - away as f64 / buffer.max(1) as f64).sqrt();
            weights[row] = f64::min(weights[row] + weight, 1.0);
        }
        match widened.last_mut().filter(|last| last.end > wide.start) {
            Some(last) => last.end = wide.end,
            None => widened.push(wide),
        }
    }
    let labelled = ranges.iter().map(Range::len).sum::<usize>() as f64;
    let (mut area, mut last_recall) = (0.0, 0.0);
    for (threshold, alarms) in thresholds {
        let hits = |rows: &Range<usize>| -> f64 {
            rows.clone().filter(|row| scores[*row] >= *threshold).map(|row| weights[row]).sum()
        };
        let (inside, all): (f64, f64) =
            (ranges.iter().map(hits).sum(), widened.iter().map(hits).sum());
        let found = widened.iter().filter(|rows| hits(rows) > 0.0).count() as f64;
        let positives = labelled + (all - inside) / 2.0;
        let recall = (all / positives).min(1.0) * found / widened.len() as f64;
        area += (recall - last_recall) * all / alarms;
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
