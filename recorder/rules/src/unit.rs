//! Physical units and conversions between them.

/// `(value + before) * times / over + after`: so that round numbers stay round.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) struct Linear {
    before: f64,
    times: f64,
    over: f64,
    after: f64,
}

impl Linear {
    /// `value * factor + offset`
    pub fn new(factor: f64, offset: f64) -> Self {
        Self { before: 0.0, times: factor, over: 1.0, after: offset }
    }

    pub fn of(self, value: f64) -> f64 {
        (value + self.before) * self.times / self.over + self.after
    }
}

/// Its quantity, its names, and the conversion `(value + shift) * times / over` to the base unit of that quantity.
struct Unit(&'static str, &'static [&'static str], f64, f64, f64);

const fn unit(of: &'static str, names: &'static [&'static str], times: f64) -> Unit {
    Unit(of, names, 0.0, times, 1.0)
}

const UNITS: [Unit; 92] = [
    unit("temperature", &["°C", "C", "degC", "celsius"], 1.0),
    Unit("temperature", &["°F", "F", "degF", "fahrenheit"], -32.0, 5.0, 9.0),
    Unit("temperature", &["K", "kelvin"], -273.15, 1.0, 1.0),
    unit("pressure", &["Pa"], 1.0),
    unit("pressure", &["hPa", "mbar"], 100.0),
    unit("pressure", &["kPa"], 1e3),
    unit("pressure", &["MPa"], 1e6),
    unit("pressure", &["bar"], 1e5),
    unit("pressure", &["psi"], 6_894.757_293_168),
    unit("pressure", &["atm"], 101_325.0),
    unit("pressure", &["mmHg", "torr"], 133.322_387_415),
    unit("length", &["m"], 1.0),
    unit("length", &["km"], 1e3),
    Unit("length", &["cm"], 0.0, 1.0, 100.0),
    Unit("length", &["mm"], 0.0, 1.0, 1e3),
    Unit("length", &["µm", "μm", "um"], 0.0, 1.0, 1e6),
    Unit("length", &["in", "inch"], 0.0, 254.0, 1e4),
    Unit("length", &["ft"], 0.0, 3048.0, 1e4),
    Unit("length", &["yd"], 0.0, 9144.0, 1e4),
    unit("length", &["mi"], 1_609.344),
    unit("length", &["nmi"], 1852.0),
    unit("speed", &["m/s"], 1.0),
    Unit("speed", &["mm/s"], 0.0, 1.0, 1e3),
    Unit("speed", &["km/h", "kmh", "kph"], 0.0, 10.0, 36.0),
    Unit("speed", &["mph"], 0.0, 44_704.0, 1e5),
    Unit("speed", &["kn", "knot"], 0.0, 1852.0, 3600.0),
    Unit("speed", &["in/s"], 0.0, 254.0, 1e4),
    Unit("speed", &["ft/s"], 0.0, 3048.0, 1e4),
    unit("acceleration", &["m/s²", "m/s2"], 1.0),
    unit("acceleration", &["g0", "gn"], 9.806_65),
    unit("mass", &["kg"], 1.0),
    Unit("mass", &["g"], 0.0, 1.0, 1e3),
    Unit("mass", &["mg"], 0.0, 1.0, 1e6),
    unit("mass", &["t"], 1e3),
    unit("mass", &["lb"], 0.453_592_37),
    unit("mass", &["oz"], 0.028_349_523_125),
    unit("time", &["s"], 1.0),
    Unit("time", &["ms"], 0.0, 1.0, 1e3),
    Unit("time", &["µs", "μs", "us"], 0.0, 1.0, 1e6),
    Unit("time", &["ns"], 0.0, 1.0, 1e9),
    unit("time", &["min"], 60.0),
    unit("time", &["h"], 3600.0),
    unit("time", &["d"], 86_400.0),
    unit("volume", &["m³", "m3"], 1.0),
    Unit("volume", &["l", "L"], 0.0, 1.0, 1e3),
    Unit("volume", &["ml", "mL"], 0.0, 1.0, 1e6),
    unit("volume", &["gal"], 0.003_785_411_784),
    unit("volume", &["ft³", "ft3"], 0.028_316_846_592),
    unit("flow", &["m³/s", "m3/s"], 1.0),
    Unit("flow", &["m³/h", "m3/h"], 0.0, 1.0, 3600.0),
    Unit("flow", &["l/s", "L/s"], 0.0, 1.0, 1e3),
    Unit("flow", &["l/min", "L/min"], 0.0, 1.0, 6e4),
    Unit("flow", &["gpm"], 0.0, 0.003_785_411_784, 60.0),
    unit("energy", &["J"], 1.0),
    unit("energy", &["kJ"], 1e3),
    unit("energy", &["MJ"], 1e6),
    unit("energy", &["Wh"], 3600.0),
    unit("energy", &["kWh"], 3.6e6),
    unit("energy", &["MWh"], 3.6e9),
    unit("energy", &["cal"], 4.184),
    unit("energy", &["kcal"], 4184.0),
    unit("energy", &["BTU"], 1_055.055_852_62),
    unit("power", &["W"], 1.0),
    Unit("power", &["mW"], 0.0, 1.0, 1e3),
    unit("power", &["kW"], 1e3),
    unit("power", &["MW"], 1e6),
    unit("power", &["hp"], 745.699_871_582_270_2),
    unit("power", &["PS"], 735.498_75),
    unit("force", &["N"], 1.0),
    unit("force", &["kN"], 1e3),
    unit("force", &["lbf"], 4.448_221_615_260_5),
    unit("torque", &["Nm", "N·m"], 1.0),
    unit("torque", &["lbf·ft", "lbf ft", "ft·lbf"], 1.355_817_948_331_400_4),
    unit("angle", &["rad"], 1.0),
    Unit("angle", &["°", "deg"], 0.0, std::f64::consts::PI, 180.0),
    unit("frequency", &["Hz"], 1.0),
    unit("frequency", &["kHz"], 1e3),
    unit("frequency", &["MHz"], 1e6),
    Unit("frequency", &["rpm", "1/min"], 0.0, 1.0, 60.0),
    Unit("frequency", &["rad/s"], 0.0, 1.0, std::f64::consts::TAU),
    unit("voltage", &["V"], 1.0),
    Unit("voltage", &["mV"], 0.0, 1.0, 1e3),
    unit("voltage", &["kV"], 1e3),
    unit("current", &["A"], 1.0),
    Unit("current", &["mA"], 0.0, 1.0, 1e3),
    Unit("current", &["µA", "μA", "uA"], 0.0, 1.0, 1e6),
    unit("data", &["B"], 1.0),
    unit("data", &["kB"], 1e3),
    unit("data", &["MB"], 1e6),
    unit("data", &["KiB"], 1024.0),
    unit("data", &["MiB"], 1_048_576.0),
    unit("data", &["GiB"], 1_073_741_824.0),
];

fn find(name: &str) -> Option<&'static Unit> {
    UNITS.iter().find(|unit| unit.1.contains(&name))
}

/// The names of all units, or of those with the same quantity as `like`.
pub(crate) fn names(like: Option<&str>) -> Vec<&'static str> {
    let of = like.and_then(find).map(|unit| unit.0);
    UNITS.iter().filter(|unit| of.is_none_or(|of| unit.0 == of)).map(|unit| unit.1[0]).collect()
}

#[derive(Debug, PartialEq)]
pub(crate) enum ConversionError {
    From,
    To,
    /// They measure these two different quantities.
    Differ(&'static str, &'static str),
}

pub(crate) fn conversion(from: &str, to: &str) -> Result<Linear, ConversionError> {
    let from = find(from).ok_or(ConversionError::From)?;
    let to = find(to).ok_or(ConversionError::To)?;
    if from.0 != to.0 {
        return Err(ConversionError::Differ(from.0, to.0));
    }
    let (times, over) = (from.3 * to.4, from.4 * to.3);
    let (times, over) = if times % over == 0.0 { (times / over, 1.0) } else { (times, over) };
    Ok(Linear { before: from.2, times, over, after: -to.2 })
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
            let found = conversion(from, to).unwrap().of(value);
            assert_eq!(found, expected, "{value} {from} in {to}");
        }
        assert_eq!(
            conversion("°C", "bar"),
            Err(ConversionError::Differ("temperature", "pressure"))
        );
        assert_eq!(conversion("C°", "bar"), Err(ConversionError::From));
        let mut all: Vec<_> = UNITS.iter().flat_map(|unit| unit.1).collect();
        let count = all.len();
        all.sort();
        all.dedup();
        assert_eq!(all.len(), count, "a name stands for one unit");
    }
}
