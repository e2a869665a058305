//! Reads values and gradients out of Burn tensors. The networks keep their weights in plain
//! vectors, which the optimiser and the model file work on.

use burn::tensor::{Gradients, Tensor};

use crate::ModelError;

pub(crate) fn to_vec<const D: usize>(tensor: Tensor<D>) -> Result<Vec<f32>, ModelError> {
    tensor.try_into_vec_as::<f32>().map_err(|error| ModelError::Tensor(error.to_string()))
}

/// Takes the gradient of one tensor of weights out of the result of a backward pass.
pub(crate) fn take_gradient<const D: usize>(
    weights: &Tensor<D>,
    gradients: &mut Gradients,
) -> Result<Vec<f32>, ModelError> {
    match weights.grad_remove(gradients) {
        Some(gradient) => to_vec(gradient),
        None => Err(ModelError::Tensor("a layer has no gradient".into())),
    }
}
