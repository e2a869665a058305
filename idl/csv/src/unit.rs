//! Physical units and the conversions between them, for imports and for the rule `convert`.
//!
//! Each unit is defined against the base unit of its quantity. Factors are kept as fractions, so
//! that round numbers stay round: 212 °F is exactly 100 °C.

/// Adds an offset, multiplies by a fraction, and adds another offset.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct LinearConversion {
    offset_before: f64,
    numerator: f64,
    denominator: f64,
    offset_after: f64,
}

impl LinearConversion {
    /// The conversion `value * factor + offset`.
    pub fn new(factor: f64, offset: f64) -> Self {
        Self { offset_before: 0.0, numerator: factor, denominator: 1.0, offset_after: offset }
    }

    /// Whether it changes nothing, as between two spellings of one unit.
    pub fn is_identity(self) -> bool {
        self.numerator == self.denominator && self.offset_before + self.offset_after == 0.0
    }

    pub fn apply(self, value: f64) -> f64 {
        (value + self.offset_before) * self.numerator / self.denominator + self.offset_after
    }
}

/// A value in this unit is `(value + shift) * numerator / denominator` in the base unit.
struct Unit {
    quantity: &'static str,
    /// The accepted spellings. Suggestions show the first.
    names: &'static [&'static str],
    shift: f64,
    numerator: f64,
    denominator: f64,
}

impl Unit {
    const fn shifted(self, shift: f64) -> Self {
        Self { shift, ..self }
    }
}

/// A unit that is `factor` times the base unit.
const fn multiple(quantity: &'static str, names: &'static [&'static str], factor: f64) -> Unit {
    fraction(quantity, names, factor, 1.0)
}

/// A unit that is `numerator / denominator` times the base unit.
const fn fraction(
    quantity: &'static str,
    names: &'static [&'static str],
    numerator: f64,
    denominator: f64,
) -> Unit {
    Unit { quantity, names, shift: 0.0, numerator, denominator }
}

const UNITS: [Unit; 92] = [
    multiple("temperature", &["°C", "C", "degC", "celsius"], 1.0),
    fraction("temperature", &["°F", "F", "degF", "fahrenheit"], 5.0, 9.0).shifted(-32.0),
    fraction("temperature", &["K", "kelvin"], 1.0, 1.0).shifted(-273.15),
    multiple("pressure", &["Pa"], 1.0),
    multiple("pressure", &["hPa", "mbar"], 100.0),
    multiple("pressure", &["kPa"], 1e3),
    multiple("pressure", &["MPa"], 1e6),
    multiple("pressure", &["bar"], 1e5),
    multiple("pressure", &["psi"], 6_894.757_293_168),
    multiple("pressure", &["atm"], 101_325.0),
    multiple("pressure", &["mmHg", "torr"], 133.322_387_415),
    multiple("length", &["m"], 1.0),
    multiple("length", &["km"], 1e3),
    fraction("length", &["cm"], 1.0, 100.0),
    fraction("length", &["mm"], 1.0, 1e3),
    fraction("length", &["µm", "μm", "um"], 1.0, 1e6),
    fraction("length", &["in", "inch"], 254.0, 1e4),
    fraction("length", &["ft"], 3048.0, 1e4),
    fraction("length", &["yd"], 9144.0, 1e4),
    multiple("length", &["mi"], 1_609.344),
    multiple("length", &["nmi"], 1852.0),
    multiple("speed", &["m/s"], 1.0),
    fraction("speed", &["mm/s"], 1.0, 1e3),
    fraction("speed", &["km/h", "kmh", "kph"], 10.0, 36.0),
    fraction("speed", &["mph"], 44_704.0, 1e5),
    fraction("speed", &["kn", "knot"], 1852.0, 3600.0),
    fraction("speed", &["in/s"], 254.0, 1e4),
    fraction("speed", &["ft/s"], 3048.0, 1e4),
    multiple("acceleration", &["m/s²", "m/s2"], 1.0),
    multiple("acceleration", &["g0", "gn"], 9.806_65),
    multiple("mass", &["kg"], 1.0),
    fraction("mass", &["g"], 1.0, 1e3),
    fraction("mass", &["mg"], 1.0, 1e6),
    multiple("mass", &["t"], 1e3),
    multiple("mass", &["lb"], 0.453_592_37),
    multiple("mass", &["oz"], 0.028_349_523_125),
    multiple("time", &["s"], 1.0),
    fraction("time", &["ms"], 1.0, 1e3),
    fraction("time", &["µs", "μs", "us"], 1.0, 1e6),
    fraction("time", &["ns"], 1.0, 1e9),
    multiple("time", &["min"], 60.0),
    multiple("time", &["h"], 3600.0),
    multiple("time", &["d"], 86_400.0),
    multiple("volume", &["m³", "m3"], 1.0),
    fraction("volume", &["l", "L"], 1.0, 1e3),
    fraction("volume", &["ml", "mL"], 1.0, 1e6),
    multiple("volume", &["gal"], 0.003_785_411_784),
    multiple("volume", &["ft³", "ft3"], 0.028_316_846_592),
    multiple("flow", &["m³/s", "m3/s"], 1.0),
    fraction("flow", &["m³/h", "m3/h"], 1.0, 3600.0),
    fraction("flow", &["l/s", "L/s"], 1.0, 1e3),
    fraction("flow", &["l/min", "L/min"], 1.0, 6e4),
    fraction("flow", &["gpm"], 0.003_785_411_784, 60.0),
    multiple("energy", &["J"], 1.0),
    multiple("energy", &["kJ"], 1e3),
    multiple("energy", &["MJ"], 1e6),
    multiple("energy", &["Wh"], 3600.0),
    multiple("energy", &["kWh"], 3.6e6),
    multiple("energy", &["MWh"], 3.6e9),
    multiple("energy", &["cal"], 4.184),
    multiple("energy", &["kcal"], 4184.0),
    multiple("energy", &["BTU"], 1_055.055_852_62),
    multiple("power", &["W"], 1.0),
    fraction("power", &["mW"], 1.0, 1e3),
    multiple("power", &["kW"], 1e3),
    multiple("power", &["MW"], 1e6),
    multiple("power", &["hp"], 745.699_871_582_270_2),
    multiple("power", &["PS"], 735.498_75),
    multiple("force", &["N"], 1.0),
    multiple("force", &["kN"], 1e3),
    multiple("force", &["lbf"], 4.448_221_615_260_5),
    multiple("torque", &["Nm", "N·m"], 1.0),
    multiple("torque", &["lbf·ft", "lbf ft", "ft·lbf"], 1.355_817_948_331_400_4),
    multiple("angle", &["rad"], 1.0),
    fraction("angle", &["°", "deg"], std::f64::consts::PI, 180.0),
    multiple("frequency", &["Hz"], 1.0),
    multiple("frequency", &["kHz"], 1e3),
    multiple("frequency", &["MHz"], 1e6),
    fraction("frequency", &["rpm", "1/min"], 1.0, 60.0),
    fraction("frequency", &["rad/s"], 1.0, std::f64::consts::TAU),
    multiple("voltage", &["V"], 1.0),
    fraction("voltage", &["mV"], 1.0, 1e3),
    multiple("voltage", &["kV"], 1e3),
    multiple("current", &["A"], 1.0),
    fraction("current", &["mA"], 1.0, 1e3),
    fraction("current", &["µA", "μA", "uA"], 1.0, 1e6),
    multiple("data", &["B"], 1.0),
    multiple("data", &["kB"], 1e3),
    multiple("data", &["MB"], 1e6),
    multiple("data", &["KiB"], 1024.0),
    multiple("data", &["MiB"], 1_048_576.0),
    multiple("data", &["GiB"], 1_073_741_824.0),
];

fn find(name: &str) -> Option<&'static Unit> {
    UNITS.iter().find(|unit| unit.names.contains(&name))
}

/// Lists the units that `from` can be converted to, or all units if it is unknown.
pub fn suggestions(from: &str) -> Vec<&'static str> {
    let from = find(from);
    let is_candidate = |unit: &&Unit| from.is_none_or(|from| unit.quantity == from.quantity);
    UNITS.iter().filter(is_candidate).map(|unit| unit.names[0]).collect()
}

#[derive(Debug, PartialEq)]
pub enum ConversionError {
    UnknownSource,
    UnknownTarget,
    /// The quantities of the source and of the target.
    DifferentQuantities(&'static str, &'static str),
}

/// The conversion between two units of one quantity.
///
/// # Errors
/// A unit is unknown, or they measure different things.
pub fn conversion(from: &str, to: &str) -> Result<LinearConversion, ConversionError> {
    let from = find(from).ok_or(ConversionError::UnknownSource)?;
    let to = find(to).ok_or(ConversionError::UnknownTarget)?;
    if from.quantity != to.quantity {
        return Err(ConversionError::DifferentQuantities(from.quantity, to.quantity));
    }

    let mut numerator = from.numerator * to.denominator;
    let mut denominator = from.denominator * to.numerator;
    // A whole factor needs no division, which would be one more rounding.
    if numerator % denominator == 0.0 {
        numerator /= denominator;
        denominator = 1.0;
    }
    Ok(LinearConversion {
        offset_before: from.shift,
        numerator,
        denominator,
        offset_after: -to.shift,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn round_numbers_stay_round() {
        for (value, from, to, expected) in [
            (212.0, "°F", "°C", 100.0),
            (100.0, "°C", "F", 212.0),
            (0.0, "°C", "K", 273.15),
            (2.5, "bar", "kPa", 250.0),
            (250.0, "kPa", "bar", 2.5),
            (36.0, "km/h", "m/s", 10.0),
            (3000.0, "rpm", "Hz", 50.0),
            (10.0, "in", "mm", 254.0),
            (180.0, "deg", "rad", std::f64::consts::PI),
            (3.0, "KiB", "B", 3072.0),
        ] {
            let found = conversion(from, to).unwrap().apply(value);
            assert_eq!(found, expected, "{value} {from} in {to}");
        }
        assert_eq!(
            conversion("°C", "bar"),
            Err(ConversionError::DifferentQuantities("temperature", "pressure"))
        );
        assert_eq!(conversion("C°", "bar"), Err(ConversionError::UnknownSource));
        let mut all: Vec<_> = UNITS.iter().flat_map(|unit| unit.names).collect();
        let count = all.len();
        all.sort();
        all.dedup();
        assert_eq!(all.len(), count, "a name stands for one unit");
    }
}
