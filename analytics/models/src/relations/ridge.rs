//! The ridge regressions of all fields on the others, from the inverse of one matrix.
//!
//! An *example* has the standardised fields of a row, then those of the row before it, and a 1. The
//! *precision matrix* is the inverse of the examples' second moments. Its row for a field, divided
//! by the diagonal entry, has the weight 1 for that field and minus the regression's weight for
//! each other input. It thus turns an example into the field's *residual*, the error of its
//! prediction.

use burn::tensor::Device;
use tidewire_novelty::invert;

use super::matrix::Matrix;
use super::twins::Twins;
use crate::ModelError;

/// The penalty is this times the ratio of inputs to examples, and at least [`MIN_PENALTY`].
const PENALTY: f64 = 0.3;
const MIN_PENALTY: f64 = 1e-3;
/// The penalty is relative to an input's variance, which counts as at least this.
const MIN_VARIANCE: f64 = 1e-3;
/// Each of so many consecutive parts of the examples is predicted from the others.
const FOLDS: usize = 4;

/// Whether a field is predicted from its own previous value too.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OwnPast {
    Hidden,
    Seen,
}

/// The weights that turn an example into the residual of each field.
pub fn fit(examples: &Matrix, own_past: OwnPast, twins: &Twins) -> Result<Matrix, ModelError> {
    let precision = precision(examples)?;
    let fields = examples.width / 2;
    let mut weights = Matrix::zeros(examples.width, fields);
    for field in 0..fields {
        // A field must not be predicted from its twins, which measure nearly the same.
        let twins = twins.hidden_from(field).iter();
        let mut hidden: Vec<usize> = twins.flat_map(|twin| [*twin, fields + twin]).collect();
        if own_past == OwnPast::Hidden {
            hidden.push(fields + field);
        }

        let row = row_without(&precision, field, &hidden);
        for (input, weight) in row.iter().enumerate() {
            weights.row_mut(input)[field] = (weight / row[field]) as f32;
        }
    }
    Ok(weights)
}

/// A field's row of a precision matrix as it is without some inputs. One step of Gaussian
/// elimination takes out each.
fn row_without(precision: &[Vec<f64>], field: usize, hidden: &[usize]) -> Vec<f64> {
    let mut field_row = precision[field].clone();
    let mut pivots: Vec<_> =
        hidden.iter().map(|input| (*input, precision[*input].clone())).collect();
    while let Some((input, pivot)) = pivots.pop() {
        for row in pivots.iter_mut().map(|(_, row)| row).chain([&mut field_row]) {
            let factor = row[input] / pivot[input];
            for (value, pivot_value) in row.iter_mut().zip(&pivot) {
                *value -= factor * pivot_value;
            }
        }
    }
    field_row
}

/// The precision matrix, with the ridge penalty added to the diagonal before the inversion.
fn precision(examples: &Matrix) -> Result<Vec<Vec<f64>>, ModelError> {
    let count = examples.height() as f64;
    let products = examples.products()?;
    let penalty = MIN_PENALTY.max(PENALTY * examples.width as f64 / count);

    let mut moments = Vec::with_capacity(examples.width);
    for input in 0..examples.width {
        let mut row: Vec<f64> =
            products.row(input).iter().map(|sum| f64::from(*sum) / count).collect();
        row[input] += penalty * row[input].max(MIN_VARIANCE);
        moments.push(row);
    }
    Ok(invert(moments))
}

pub fn residuals(weights: &Matrix, examples: &Matrix) -> Result<Matrix, ModelError> {
    let device = Device::flex();
    Matrix::from_tensor(examples.tensor(&device).matmul(weights.tensor(&device)))
}

/// The residuals of all examples, each from a fit that has not seen it.
pub fn cross_validate(
    examples: &Matrix,
    own_past: OwnPast,
    twins: &Twins,
) -> Result<Matrix, ModelError> {
    let count = examples.height();
    let mut unseen = Matrix::zeros(0, examples.width / 2);
    for fold in 0..FOLDS {
        let held_back = fold * count / FOLDS..(fold + 1) * count / FOLDS;
        let others = examples.select((0..count).filter(|row| !held_back.contains(row)));
        let weights = fit(&others, own_past, twins)?;
        unseen.values.extend(residuals(&weights, &examples.select(held_back))?.values);
    }
    Ok(unseen)
}
