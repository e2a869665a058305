//! Sliding dot products, and the period of a series as its autocorrelation shows it.

/// The range of periods, in values. Shorter ones fit into the windows of a `Field`.
const MIN_PERIOD: usize = 20;
const MAX_PERIOD: usize = 400;

/// The values must cover at least this many periods.
const MIN_REPEATS: usize = 3;

/// The autocorrelation at a period, and how far it must rise from its minimum at shorter lags.
const MIN_CORRELATION: f32 = 0.2;
const MIN_PROMINENCE: f32 = 0.3;

/// Multiples of the period have peaks too. So the first peak with this share of the highest wins.
const MIN_PEAK_SHARE: f32 = 0.9;

/// Dot products that are computed together, which the compiler vectorises.
const LANES: usize = 32;

struct CorrelationPeak {
    lag: usize,
    correlation: f32,
}

/// The period of values whose mean is 0, or `None` if they have none in the range.
pub fn find_period(values: &[f32]) -> Option<usize> {
    let peaks = autocorrelation_peaks(values);
    let highest = peaks.iter().map(|peak| peak.correlation).fold(0.0, f32::max);
    let first = peaks.iter().find(|peak| peak.correlation >= MIN_PEAK_SHARE * highest)?;
    (first.lag >= MIN_PERIOD).then_some(first.lag)
}

/// The peaks that are high and prominent enough, the shortest lag first.
fn autocorrelation_peaks(values: &[f32]) -> Vec<CorrelationPeak> {
    let lags = MAX_PERIOD.min(values.len() / MIN_REPEATS);
    let head = &values[..values.len() - lags];
    let sums = correlate(head, 1, values, lags + 1);

    let mut lowest = 1.0f32;
    let mut peaks = Vec::new();
    for lag in 1..lags {
        let correlation = sums[lag] / sums[0];
        lowest = lowest.min(correlation);
        let is_peak = sums[lag] >= sums[lag - 1] && sums[lag] > sums[lag + 1];
        if is_peak && correlation >= MIN_CORRELATION && correlation - lowest >= MIN_PROMINENCE {
            peaks.push(CorrelationPeak { lag, correlation });
        }
    }
    peaks
}

/// For each of `count` starts, the dot product of `query` with every `step`th value from there.
pub fn correlate(query: &[f32], step: usize, values: &[f32], count: usize) -> Vec<f32> {
    #[cfg(target_arch = "x86_64")]
    if std::arch::is_x86_feature_detected!("avx2") {
        // SAFETY: the CPU has the features that the function is compiled for.
        return unsafe { correlate_simd(query, step, values, count) };
    }
    correlate_lanes(query, step, values, count)
}

/// Compiles [`correlate_lanes`] a second time, for AVX2.
#[cfg(target_arch = "x86_64")]
#[target_feature(enable = "avx2")]
fn correlate_simd(query: &[f32], step: usize, values: &[f32], count: usize) -> Vec<f32> {
    correlate_lanes(query, step, values, count)
}

#[inline(always)]
fn correlate_lanes(query: &[f32], step: usize, values: &[f32], count: usize) -> Vec<f32> {
    let mut products = vec![0.0; count];
    if count < LANES {
        for (start, sum) in products.iter_mut().enumerate() {
            let spaced = values[start..].iter().step_by(step);
            *sum = query.iter().zip(spaced).map(|(weight, value)| weight * value).sum();
        }
        return products;
    }

    for start in (0..count).step_by(LANES) {
        // The last block overlaps the one before it, so that every block is whole.
        let start = start.min(count - LANES);
        let mut sums = [0.0; LANES];
        for (index, weight) in query.iter().enumerate() {
            for (sum, value) in sums.iter_mut().zip(&values[start + index * step..][..LANES]) {
                *sum += weight * value;
            }
        }
        products[start..start + LANES].copy_from_slice(&sums);
    }
    products
}
