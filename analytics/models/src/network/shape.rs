//! The sizes of the autoencoder's layers, and where their weights lie in one flat vector.
//!
//! The *code* is the compressed window between the encoder and the decoder.

use rand::rngs::StdRng;
use rand::{Rng, SeedableRng};
use serde::{Deserialize, Serialize};

use crate::ModelError;

/// Sizes from which everything else follows.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Shape {
    /// Rows per window, a multiple of 8.
    pub length: usize,
    /// Fields per row.
    pub channels: usize,
    /// Channels of the inner layers.
    pub hidden: usize,
    /// Channels of the code, at an eighth of the length.
    pub code: usize,
}

/// One convolution: `[out, in, kernel]` weights and `[out]` biases, stored in that order.
#[derive(Clone, Copy, Debug)]
pub(super) struct Conv {
    pub outputs: usize,
    pub inputs: usize,
    pub kernel: usize,
    pub stride: usize,
    pub padding: usize,
}

impl Conv {
    /// The number of weights, without the biases.
    pub(super) fn weights(&self) -> usize {
        self.outputs * self.inputs * self.kernel
    }

    /// The number of weights and biases.
    pub(super) fn size(&self) -> usize {
        self.weights() + self.outputs
    }
}

impl Shape {
    /// Layer sizes for windows of `length` rows of `channels` fields.
    ///
    /// # Errors
    /// When the length is no multiple of 8 or below 16.
    pub fn new(length: usize, channels: usize) -> Result<Self, ModelError> {
        if length < 16 || !length.is_multiple_of(8) {
            return Err(ModelError::BadLength { length });
        }

        // IMPORTANT: a model file is refused unless its sizes match these formulas.
        let hidden = (4 * channels).clamp(12, 48);
        let code = (4 * channels).div_ceil(3).clamp(2, 24);
        Ok(Self { length, channels, hidden, code })
    }

    /// The encoder's two layers shorten a window to a quarter and an eighth. The decoder's two give
    /// 2 and 4 times the channels that are needed, which the network interleaves in time.
    pub(super) fn layers(&self) -> [Conv; 4] {
        let Self { channels, hidden, code, .. } = *self;
        [
            Conv { inputs: channels, outputs: hidden, kernel: 8, stride: 4, padding: 2 },
            Conv { inputs: hidden, outputs: code, kernel: 4, stride: 2, padding: 1 },
            Conv { inputs: code, outputs: 2 * hidden, kernel: 3, stride: 1, padding: 1 },
            Conv { inputs: hidden, outputs: 4 * channels, kernel: 3, stride: 1, padding: 1 },
        ]
    }

    /// Number of weights.
    pub fn size(&self) -> usize {
        self.layers().iter().map(Conv::size).sum()
    }

    /// Seeded uniform weights within 1/sqrt(fan-in), as Burn's own layers start.
    pub fn initial_weights(&self, seed: u64) -> Vec<f32> {
        let mut rng = StdRng::seed_from_u64(seed);
        let mut weights = Vec::with_capacity(self.size());
        for layer in self.layers() {
            let bound = 1.0 / ((layer.inputs * layer.kernel) as f32).sqrt();
            weights.extend((0..layer.size()).map(|_| rng.random_range(-bound..bound)));
        }
        weights
    }
}
