//! A matrix as a model file holds it.

use std::ops::Range;

use burn::tensor::{Device, Tensor, TensorData};
use serde::{Deserialize, Serialize};

use crate::ModelError;
use crate::numeric::mean_std;

#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Matrix {
    pub width: usize,
    /// Row after row.
    pub values: Vec<f32>,
}

impl Matrix {
    pub fn zeros(height: usize, width: usize) -> Self {
        Self { width, values: vec![0.0; height * width] }
    }

    pub fn of(tensor: Tensor<2>) -> Result<Self, ModelError> {
        let [_, width] = tensor.dims();
        let values = tensor.try_into_vec_as::<f32>();
        Ok(Self { width, values: values.map_err(|error| ModelError::Tensor(error.to_string()))? })
    }

    pub fn tensor(&self, device: &Device) -> Tensor<2> {
        Tensor::from_data(TensorData::new(self.values.clone(), [self.height(), self.width]), device)
    }

    /// For each pair of columns, the sum of their products.
    pub fn products(&self) -> Result<Self, ModelError> {
        let tensor = self.tensor(&Device::flex());
        Self::of(tensor.clone().transpose().matmul(tensor))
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

    pub fn column(&self, column: usize) -> impl Iterator<Item = f32> + '_ {
        self.values.iter().skip(column).step_by(self.width).copied()
    }

    /// The mean of a column in some rows.
    pub fn mean_of(&self, column: usize, rows: impl Iterator<Item = usize>) -> f32 {
        let values: Vec<f64> = rows.map(|row| self.row(row)[column].into()).collect();
        mean_std(&values).0 as f32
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
                rows.clone().for_each(|row| self.row_mut(row)[column] -= mean);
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
