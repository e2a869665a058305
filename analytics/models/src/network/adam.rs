//! The Adam optimiser (Kingma and Ba, ICLR 2015) over a flat vector of weights, in the paper's
//! terms.

pub(crate) struct Adam {
    /// The moving average of each weight's gradient.
    first_moments: Vec<f32>,
    /// The moving average of each weight's squared gradient.
    second_moments: Vec<f32>,
    step: i32,
}

// These are the paper's defaults.
const BETA1: f32 = 0.9;
const BETA2: f32 = 0.999;
const EPSILON: f32 = 1e-8;

impl Adam {
    pub(crate) fn new(size: usize) -> Self {
        Self { first_moments: vec![0.0; size], second_moments: vec![0.0; size], step: 0 }
    }

    /// Moves `weights` one step against `gradient`.
    pub(crate) fn step(&mut self, weights: &mut [f32], gradient: &[f32], rate: f32) {
        self.step += 1;
        // The averages start at zero. Dividing by these takes that bias out.
        let unbias1 = 1.0 - BETA1.powi(self.step);
        let unbias2 = 1.0 - BETA2.powi(self.step);

        let moments = self.first_moments.iter_mut().zip(&mut self.second_moments);
        for ((weight, g), (m, v)) in weights.iter_mut().zip(gradient).zip(moments) {
            *m = BETA1 * *m + (1.0 - BETA1) * g;
            *v = BETA2 * *v + (1.0 - BETA2) * g * g;
            *weight -= rate * (*m / unbias1) / ((*v / unbias2).sqrt() + EPSILON);
        }
    }
}

/// A factor for the learning rate, which falls from 1 to 0 along half a cosine in `steps` steps.
pub(super) fn cosine_decay(step: usize, steps: usize) -> f64 {
    0.5 * (1.0 + (std::f64::consts::PI * step as f64 / steps as f64).cos())
}

#[cfg(test)]
mod tests {
    use super::Adam;

    #[test]
    fn finds_the_bottom_of_a_bowl() {
        let mut weights = [3.0_f32, -2.0];
        let mut adam = Adam::new(2);
        for _ in 0..800 {
            let gradient = [2.0 * (weights[0] - 1.0), 20.0 * (weights[1] - 0.5)];
            adam.step(&mut weights, &gradient, 0.02);
        }
        assert!((weights[0] - 1.0).abs() < 1e-2 && (weights[1] - 0.5).abs() < 1e-2, "{weights:?}");
    }
}
