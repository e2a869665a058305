//! The view of a fast signal: the power in each band of frequencies, against the highest that the
//! band has had.
//!
//! A worn bearing rings at a frequency of its own long before it changes the size of the vibration.
//!
//! The signal is cut into overlapping *frames*. The spectrum of a frame has *bins*, a few of which
//! make a *band*. A band far above its known power is a *tone*, and the frames for which a tone
//! lasts are an *excursion*.

use std::collections::VecDeque;
use std::ops::RangeInclusive;

use serde::{Deserialize, Serialize};

use crate::cadence::Cadence;
use crate::fourier::{BINS, FRAME_VALUES, power_spectrum};
use crate::habit::Habit;
use crate::quantile::quantile;

/// The view applies at these rates, in values per second. Slower signals would take minutes to warm
/// up.
const RATES: RangeInclusive<f64> = 400.0..=10e6;

const BANDS: usize = 32;
const BAND_BINS: usize = BINS / BANDS;
/// The lowest band holds the changes of level, which the other views judge.
const FIRST_BAND: usize = 1;
/// Frames overlap by half.
const HOP_VALUES: usize = FRAME_VALUES / 2;
/// The power of a band is its median over this many frames, so that one knock is no tone.
const MEDIAN_FRAMES: usize = 21;
/// This many frames are learned before any is scored.
const WARM_UP_FRAMES: u64 = 80;
/// Frames are learned this late, so that the onset of a fault is not taken for normal.
const DELAY_FRAMES: usize = 32;
/// The threshold, as a multiple of a band's highest known power.
const POWER_THRESHOLD: f64 = 3.0;
/// The share of the threshold below which an excursion ends.
const DEADBAND: f64 = 0.8;
/// A band with less than this share of the strongest one's power holds only leakage and rounding
/// errors.
const POWER_FLOOR: f64 = 1e-6;
/// The bands mean other frequencies once the rate has changed by this share.
const RATE_TOLERANCE: f64 = 0.2;

/// The power of each band.
type Powers = [f64; BANDS];

/// A frequency at which a signal has more power than it ever had.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Tone {
    pub hertz: f64,
    /// The power as a multiple of the highest known one.
    pub factor: f64,
    /// The threshold is 1.
    pub score: f64,
}

/// The highest normal power of each band. Model files hold it.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct KnownBands {
    /// The values per second at which the powers were measured.
    rate: f64,
    powers: Powers,
}

impl KnownBands {
    fn raise_to(&mut self, powers: &Powers) {
        raise(&mut self.powers, powers);
    }
}

fn raise(highest: &mut Powers, powers: &Powers) {
    for (highest, power) in highest.iter_mut().zip(powers) {
        *highest = highest.max(*power);
    }
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
struct ToneExcursion {
    highest: Powers,
    frames: u64,
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Spectrum {
    /// The frame that is being filled.
    values: Vec<f64>,
    /// The bands of the last frames, and the moving mean of each bin.
    frames: VecDeque<Powers>,
    bins: Vec<f64>,
    /// Normal powers that are not learned yet.
    waiting: VecDeque<Powers>,
    known: KnownBands,
    learned_frames: u64,
    /// The known powers are those of training, and wear must not raise them.
    is_trained: bool,
    excursion: Option<ToneExcursion>,
    habit: Habit,
    tone: Option<Tone>,
}

impl Spectrum {
    pub fn trained(known: KnownBands) -> Self {
        Self { known, learned_frames: WARM_UP_FRAMES, is_trained: true, ..Self::default() }
    }

    /// The learned powers, or `None` during the warm-up.
    pub fn known(&self) -> Option<&KnownBands> {
        (self.learned_frames >= WARM_UP_FRAMES).then_some(&self.known)
    }

    /// The new tone of the last frames.
    pub fn tone(&self) -> Option<Tone> {
        self.tone
    }

    /// Takes the tone that lasts for normal.
    pub fn accept(&mut self) {
        if let Some(excursion) = self.excursion.take() {
            self.known.raise_to(&excursion.highest);
        }
    }

    /// Records that the next value does not continue the last one.
    pub fn splice(&mut self) {
        self.values.clear();
        self.tone = None;
    }

    /// Takes a value, which counts only if the cadence is fast and steady. `strictness` scales the
    /// threshold.
    pub fn push(&mut self, value: f64, cadence: &Cadence, strictness: f64) {
        let Some(rate) = cadence.steady_rate().filter(|rate| RATES.contains(rate)) else {
            self.splice();
            return;
        };
        self.values.push(value);

        let Ok(frame) = <[f64; FRAME_VALUES]>::try_from(&self.values[..]) else { return };
        if (self.known.rate / rate - 1.0).abs() > RATE_TOLERANCE {
            // All that was learned is void. The first frame comes here too, since the rate starts
            // at 0.
            *self = Self { known: KnownBands { rate, ..KnownBands::default() }, ..Self::default() };
            return;
        }

        self.values.drain(..HOP_VALUES);
        self.tone = None;
        let Some(powers) = self.measure(&frame) else { return };
        if self.learned_frames < WARM_UP_FRAMES {
            self.known.raise_to(&powers);
            self.learned_frames += 1;
        } else {
            self.judge(powers, rate, strictness);
        }
    }

    /// Reports a tone in these powers, or else learns them.
    fn judge(&mut self, powers: Powers, rate: f64, strictness: f64) {
        self.habit.pass(1.0);
        let (band, factor) = self.strongest_rise(&powers);
        let deadband = if self.excursion.is_some() { DEADBAND } else { 1.0 };
        let score = (factor / POWER_THRESHOLD).sqrt() / strictness;
        if score >= deadband {
            let hertz = self.peak_bin(band) * rate / FRAME_VALUES as f64;
            self.tone = Some(Tone { hertz, factor, score: score.max(1.0) });
            self.extend_excursion(&powers);
        } else {
            self.learn(powers);
        }
    }

    /// The power of each band over the last frames. It is `None` until there are enough frames, and
    /// for a flag or another signal that mostly rests.
    fn measure(&mut self, frame: &[f64; FRAME_VALUES]) -> Option<Powers> {
        let changes = frame.windows(2).filter(|pair| pair[0] != pair[1]).count();
        if changes < FRAME_VALUES / 2 {
            return None;
        }

        let bins = power_spectrum(frame);
        self.bins.resize(BINS, 0.0);
        for (mean, power) in self.bins.iter_mut().zip(bins) {
            *mean += (power - *mean) * 2.0 / MEDIAN_FRAMES as f64;
        }

        self.frames.truncate(MEDIAN_FRAMES - 1);
        self.frames.push_front(std::array::from_fn(|band| {
            bins[band * BAND_BINS..][..BAND_BINS].iter().sum()
        }));
        if self.frames.len() < MEDIAN_FRAMES {
            return None;
        }
        Some(std::array::from_fn(|band| {
            let mut powers: Vec<f64> = self.frames.iter().map(|frame| frame[band]).collect();
            quantile(&mut powers, 0.5)
        }))
    }

    /// The band that exceeds its known power the most, and by which factor.
    fn strongest_rise(&self, powers: &Powers) -> (usize, f64) {
        let strongest = powers.iter().copied().fold(f64::MIN_POSITIVE, f64::max);
        let floor = POWER_FLOOR * strongest;
        let rises = (FIRST_BAND..BANDS)
            .map(|band| (band, powers[band] / (self.known.powers[band] + floor)));
        rises.max_by(|one, other| one.1.total_cmp(&other.1)).unwrap_or_default()
    }

    /// The centre of the power around the strongest bin of a band.
    fn peak_bin(&self, band: usize) -> f64 {
        let band_bins = band * BAND_BINS..(band + 1) * BAND_BINS;
        let peak = band_bins
            .max_by(|one, other| self.bins[*one].total_cmp(&self.bins[*other]))
            .unwrap_or(0);
        let around = peak.saturating_sub(2)..BINS.min(peak + 3);
        let power: f64 = self.bins[around.clone()].iter().sum();
        around.map(|bin| bin as f64 * self.bins[bin]).sum::<f64>() / power.max(f64::MIN_POSITIVE)
    }

    fn extend_excursion(&mut self, powers: &Powers) {
        // The frames that led up to the tone may hold its onset.
        self.waiting.clear();
        let excursion = self.excursion.get_or_insert_default();
        raise(&mut excursion.highest, powers);
        excursion.frames += 1;
    }

    /// Ends the excursion, and learns powers that are normal.
    fn learn(&mut self, powers: Powers) {
        let ended = self.excursion.take();
        if self.is_trained {
            return;
        }

        if let Some(ended) = ended
            && self.habit.visit(ended.frames as f64)
        {
            self.known.raise_to(&ended.highest);
        }

        self.waiting.push_back(powers);
        if self.waiting.len() > DELAY_FRAMES
            && let Some(oldest) = self.waiting.pop_front()
        {
            self.known.raise_to(&oldest);
        }
    }
}
