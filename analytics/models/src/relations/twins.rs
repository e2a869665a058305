//! Finds *twins*: fields that measure nearly the same, such as power and current.
//!
//! Twins predict each other perfectly, and so hide a fault that lowers both. The first of them is
//! therefore predicted without the others, from whatever drives them. The others are predicted from
//! it, so that a fault of one sensor still shows.

use std::collections::BTreeMap;

use super::examples::Examples;
use super::matrix::Matrix;
use super::ridge::{self, OwnPast};
use crate::ModelError;

/// Two fields are twins if their correlation exceeds this, with either sign.
const MIN_CORRELATION: f32 = 0.99;
/// In fewer examples, fields may go together by chance.
const MIN_EXAMPLES: usize = 1000;
/// Twins have a driver if a regression on the other fields leaves at most this share of their
/// deviation.
const MAX_ERROR_SHARE: f32 = 0.5;
/// A field follows twins if they have this weight in its regression.
const MIN_FOLLOWER_WEIGHT: f32 = 0.7;

/// The later twins of each field that is predicted without them.
#[derive(Default)]
pub struct Twins(BTreeMap<usize, Vec<usize>>);

impl Twins {
    pub fn find(examples: &Examples) -> Result<Self, ModelError> {
        if examples.inputs.height() < MIN_EXAMPLES {
            return Ok(Self::default());
        }
        let centred = examples.within_series();
        let mut twins = Self::by_correlation(examples, &centred.products()?);
        if twins.0.is_empty() {
            return Ok(twins);
        }

        // Twins need not be hidden if a third field follows them, and so shows their faults.
        let plain_weights = ridge::fit(&centred, OwnPast::Hidden, &Self::default())?;
        twins.0.retain(|first, later| {
            let members = [&[*first], &later[..]].concat();
            !is_followed(&plain_weights, &members)
        });

        // Hiding them is of use only if the remaining fields can predict the first.
        let weights = ridge::fit(&centred, OwnPast::Hidden, &twins)?;
        let residuals = ridge::residuals(&weights, &centred)?;
        twins.0.retain(|first, _| residuals.rms(*first) <= MAX_ERROR_SHARE * centred.rms(*first));
        Ok(twins)
    }

    /// Groups all fields that correlate closely. `products` has the sums of products of the centred
    /// fields.
    fn by_correlation(examples: &Examples, products: &Matrix) -> Self {
        // A flag that goes with a field is its switch, and no second sensor.
        let mut ungrouped: Vec<usize> =
            (0..examples.fields()).filter(|field| examples.flag_step(*field).is_none()).collect();

        let mut groups = BTreeMap::new();
        while !ungrouped.is_empty() {
            let first = ungrouped.remove(0);
            let later: Vec<usize> =
                ungrouped.extract_if(.., |other| are_twins(products, first, *other)).collect();
            if !later.is_empty() {
                groups.insert(first, later);
            }
        }
        Self(groups)
    }

    /// The twins that this field is predicted without.
    pub fn hidden_from(&self, field: usize) -> &[usize] {
        self.0.get(&field).map_or(&[], Vec::as_slice)
    }

    /// The earlier field that is predicted without this one.
    pub fn first_of(&self, field: usize) -> Option<usize> {
        self.0.iter().find(|(_, later)| later.contains(&field)).map(|(first, _)| *first)
    }
}

/// Whether another field is predicted mostly from these twins, so that it shows their faults.
fn is_followed(weights: &Matrix, twins: &[usize]) -> bool {
    (0..weights.width).filter(|field| !twins.contains(field)).any(|field| {
        let on_field = twins.iter().map(|twin| weights.row(*twin)[field]);
        on_field.sum::<f32>().abs() >= MIN_FOLLOWER_WEIGHT
    })
}

fn are_twins(products: &Matrix, one: usize, other: usize) -> bool {
    let sizes = (products.row(one)[one] * products.row(other)[other]).sqrt();
    products.row(one)[other].abs() > MIN_CORRELATION * sizes
}
