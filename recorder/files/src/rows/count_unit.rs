//! The units that `--time-format` can name for times that are plain numbers.

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct CountUnit {
    /// The value of the option.
    pub symbol: &'static str,
    /// What messages call it.
    pub name: &'static str,
    pub nanos: i64,
}

impl CountUnit {
    pub const SECONDS: Self = Self { symbol: "s", name: "seconds", nanos: 1_000_000_000 };

    const ALL: [Self; 4] = [
        Self::SECONDS,
        Self { symbol: "ms", name: "milliseconds", nanos: 1_000_000 },
        Self { symbol: "us", name: "microseconds", nanos: 1_000 },
        Self { symbol: "ns", name: "nanoseconds", nanos: 1 },
    ];

    pub fn from_symbol(symbol: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|unit| unit.symbol == symbol)
    }

    pub fn from_nanos(nanos: i64) -> Option<Self> {
        Self::ALL.into_iter().find(|unit| unit.nanos == nanos)
    }
}
