//! Scalar functions, such as `abs()` and `pow()`. Unlike aggregates, they need only one row.

use crate::value::Value;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ScalarFunction {
    Abs,
    Acos,
    Asin,
    Atan,
    Atan2,
    Ceil,
    Cos,
    Exp,
    Floor,
    Ln,
    Log,
    Log10,
    Log2,
    Pow,
    Round,
    Sin,
    Sqrt,
    Tan,
}

impl ScalarFunction {
    pub const ALL: [(&'static str, Self); 18] = [
        ("abs", Self::Abs),
        ("acos", Self::Acos),
        ("asin", Self::Asin),
        ("atan", Self::Atan),
        ("atan2", Self::Atan2),
        ("ceil", Self::Ceil),
        ("cos", Self::Cos),
        ("exp", Self::Exp),
        ("floor", Self::Floor),
        ("ln", Self::Ln),
        ("log", Self::Log),
        ("log10", Self::Log10),
        ("log2", Self::Log2),
        ("pow", Self::Pow),
        ("round", Self::Round),
        ("sin", Self::Sin),
        ("sqrt", Self::Sqrt),
        ("tan", Self::Tan),
    ];

    pub fn named(name: &str) -> Option<Self> {
        Self::ALL.iter().find(|(known, _)| *known == name).map(|(_, function)| *function)
    }

    pub fn arity(self) -> usize {
        if matches!(self, Self::Atan2 | Self::Log | Self::Pow) { 2 } else { 1 }
    }

    /// Whether integers stay integers.
    pub fn keeps_type(self) -> bool {
        matches!(self, Self::Abs | Self::Ceil | Self::Floor | Self::Round)
    }

    /// Applies the function. `second` is for those with two arguments. The result is null if an
    /// argument is no number.
    pub fn apply(self, first: &Value, second: Option<&Value>) -> Value {
        match first {
            Value::Integer(value) if self == Self::Abs => {
                return match value.checked_abs() {
                    Some(magnitude) => Value::Integer(magnitude),
                    None => Value::Unsigned(value.unsigned_abs()),
                };
            }
            // Rounding changes no integer, and `abs()` no unsigned one.
            Value::Integer(_) | Value::Unsigned(_) if self.keeps_type() => return first.clone(),
            _ => {}
        }

        let Some(x) = first.as_f64() else { return Value::Null };
        let y = match second.map(Value::as_f64) {
            Some(Some(y)) => y,
            Some(None) => return Value::Null,
            None => 0.0,
        };
        Value::Float(match self {
            Self::Abs => x.abs(),
            Self::Acos => x.acos(),
            Self::Asin => x.asin(),
            Self::Atan => x.atan(),
            Self::Atan2 => x.atan2(y),
            Self::Ceil => x.ceil(),
            Self::Cos => x.cos(),
            Self::Exp => x.exp(),
            Self::Floor => x.floor(),
            Self::Ln => x.ln(),
            Self::Log => x.ln() / y.ln(),
            Self::Log10 => x.log10(),
            Self::Log2 => x.log2(),
            Self::Pow => x.powf(y),
            Self::Round => x.round(),
            Self::Sin => x.sin(),
            Self::Sqrt => x.sqrt(),
            Self::Tan => x.tan(),
        })
    }
}
