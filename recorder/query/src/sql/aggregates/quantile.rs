//! Where a quantile lies among sorted values.
//!
//! Groups and window frames order their values in different ways. Both ask [`Quantile::position`]
//! which two values they need, and pass those to [`Quantile::interpolate`].

use std::sync::Arc;

use datafusion::common::{Result, ScalarValue, plan_err};
use datafusion::physical_expr::PhysicalExpr;
use datafusion::physical_expr::expressions::Literal;

#[derive(Clone, Copy, Debug)]
pub enum Quantile {
    Median,
    /// The point at this fraction of the ranks, interpolated between the values around it.
    Continuous(f64),
    /// The first value that has at least this fraction of the values at or before it.
    Discrete(f64),
}

impl Quantile {
    /// The rank, from 0, of the value at or just before the quantile, and how far it lies towards
    /// the next. `count` is at least 1.
    pub fn position(self, count: usize) -> (usize, f64) {
        let last = (count - 1) as f64;
        let position = match self {
            Self::Median => last / 2.0,
            Self::Continuous(fraction) => last * fraction,
            Self::Discrete(fraction) => ((count as f64 * fraction).ceil() - 1.0).max(0.0),
        };
        (position as usize, position.fract())
    }

    /// The quantile, from the two values around its [`Self::position`].
    pub fn interpolate(self, low: f64, high: f64, weight: f64) -> f64 {
        if weight == 0.0 || low == high {
            return low;
        }
        if matches!(self, Self::Median) {
            return low.midpoint(high);
        }
        let distance = high - low;
        if distance.is_finite() {
            low + distance * weight
        } else {
            // The distance has overflowed, or one of the values is not finite.
            low * (1.0 - weight) + high * weight
        }
    }
}

/// Reads the second argument of a percentile function, which must be a constant from 0 to 1.
pub fn fraction(function: &str, args: &[Arc<dyn PhysicalExpr>]) -> Result<f64> {
    let literal = args.get(1).and_then(|arg| arg.downcast_ref::<Literal>());
    match literal.map(Literal::value) {
        Some(ScalarValue::Float64(Some(value))) if (0.0..=1.0).contains(value) => Ok(*value),
        _ => plan_err!(
            "{function} needs a constant fraction between 0 and 1, such as {function}(0.95) WITHIN GROUP (ORDER BY value)"
        ),
    }
}
