//! A dense matrix for the examples, residuals and weights of a model of relations.
//!
//! It is plain data, so that a model file can hold it, and becomes a Burn tensor for
//! multiplication.

use std::ops::Range;

use burn::tensor::{Device, Tensor, TensorData};
use serde::{Deserialize, Serialize};

use crate::ModelError;
use crate::network::tensors::to_vec;
use crate::numeric::stats::mean;

#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Matrix {
    pub width: usize,
    /// The values, row after row.
    pub values: Vec<f32>,
}

impl Matrix {
    pub fn zeros(height: usize, width: usize) -> Self {
        Self { width, values: vec![0.0; height * width] }
    }

    pub fn from_tensor(tensor: Tensor<2>) -> Result<Self, ModelError> {
        let [_, width] = tensor.dims();
        Ok(Self { width, values: to_vec(tensor)? })
    }

    pub fn tensor(&self, device: &Device) -> Tensor<2> {
        Tensor::from_data(TensorData::new(self.values.clone(), [self.height(), self.width]), device)
    }

    /// For each pair of columns, the sum of their products.
    pub fn products(&self) -> Result<Self, ModelError> {
        let tensor = self.tensor(&Device::flex());
        Self::from_tensor(tensor.clone().transpose().matmul(tensor))
    }

    pub fn height(&self) -> usize {
        self.values.len() / self.width
    }

    pub fn has_size(&self, height: usize, width: usize) -> bool {
        self.width == width && self.values.len() == height * width
    }

    pub fn row(&self, row: usize) -> &[f32] {
        &self.values[row * self.width..][..self.width]
    }

    pub fn row_mut(&mut self, row: usize) -> &mut [f32] {
        &mut self.values[row * self.width..][..self.width]
    }

    pub fn column(&self, column: usize) -> impl Iterator<Item = f32> + Clone + '_ {
        self.values.iter().skip(column).step_by(self.width).copied()
    }

    /// The mean of a column in some rows.
    pub fn mean_of(&self, column: usize, rows: impl Iterator<Item = usize>) -> f32 {
        let values: Vec<f64> = rows.map(|row| self.row(row)[column].into()).collect();
        mean(&values) as f32
    }

    /// The root mean square of a column.
    pub fn rms(&self, column: usize) -> f32 {
        let squares: f64 = self.column(column).map(|value| f64::from(value * value)).sum();
        (squares / self.height().max(1) as f64).sqrt() as f32
    }

    /// Subtracts from the first `columns` columns their mean within each range of rows.
    pub fn centred(mut self, ranges: &[Range<usize>], columns: usize) -> Self {
        for rows in ranges {
            for column in 0..columns {
                let mean = self.mean_of(column, rows.clone());
                for row in rows.clone() {
                    self.row_mut(row)[column] -= mean;
                }
            }
        }
        self
    }

    /// A matrix of some of the rows.
    pub fn select(&self, rows: impl IntoIterator<Item = usize>) -> Self {
        let mut selected = Self::zeros(0, self.width);
        for row in rows {
            selected.values.extend_from_slice(self.row(row));
        }
        selected
    }
}
