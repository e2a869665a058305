//! The sandbox in which the Rhai scripts of rules run: its functions and its limits.
//!
//! A script runs for each row on the write path, so it must be quick and cannot reach the outside.
//! Rhai's unit value `()` stands for a missing value. A function that is added here must also be
//! listed in `scan.rs`, or scripts that call it are rejected.

use rhai::packages::{
    ArithmeticPackage, BasicArrayPackage, BasicFnPackage, BasicIteratorPackage, BasicMapPackage,
    BasicMathPackage, BasicStringPackage, BitFieldPackage, LogicPackage, MoreStringPackage,
    Package,
};
use rhai::{Dynamic, Engine, EvalAltResult, Position};

/// The limit for one row, which amounts to about a millisecond.
pub const MAX_OPERATIONS: u64 = 10_000;

pub const MAX_STRING_BYTES: usize = 64 << 10;

/// The limit on the items of a list or a map, and on the number of variables.
pub const MAX_COLLECTION_LEN: usize = 1000;

pub const MAX_CALL_DEPTH: usize = 16;

/// How deeply expressions may nest at the top level of a script, and within its functions.
const MAX_EXPRESSION_DEPTH: usize = 64;
const MAX_FUNCTION_EXPRESSION_DEPTH: usize = 32;

type MathFunction = fn(f64) -> f64;

/// Rhai defines these for floats only.
const MATH: [(&str, MathFunction); 10] = [
    ("sqrt", f64::sqrt),
    ("exp", f64::exp),
    ("ln", f64::ln),
    ("log", f64::log10),
    ("sin", f64::sin),
    ("cos", f64::cos),
    ("tan", f64::tan),
    ("floor", f64::floor),
    ("ceiling", f64::ceil),
    ("round", f64::round),
];

/// An engine without any blocking function or access to the outside.
pub fn sandboxed_engine() -> Engine {
    let mut engine = Engine::new_raw();
    ArithmeticPackage::new().register_into_engine(&mut engine);
    BasicArrayPackage::new().register_into_engine(&mut engine);
    BasicFnPackage::new().register_into_engine(&mut engine);
    BasicIteratorPackage::new().register_into_engine(&mut engine);
    BasicMapPackage::new().register_into_engine(&mut engine);
    BasicMathPackage::new().register_into_engine(&mut engine);
    BasicStringPackage::new().register_into_engine(&mut engine);
    BitFieldPackage::new().register_into_engine(&mut engine);
    LogicPackage::new().register_into_engine(&mut engine);
    MoreStringPackage::new().register_into_engine(&mut engine);

    engine
        .set_max_operations(MAX_OPERATIONS)
        .set_max_string_size(MAX_STRING_BYTES)
        .set_max_array_size(MAX_COLLECTION_LEN)
        .set_max_map_size(MAX_COLLECTION_LEN)
        .set_max_variables(MAX_COLLECTION_LEN)
        .set_max_call_levels(MAX_CALL_DEPTH)
        .set_max_expr_depths(MAX_EXPRESSION_DEPTH, MAX_FUNCTION_EXPRESSION_DEPTH)
        .disable_symbol("eval")
        // Only `/` is rewritten as a float division, so this would truncate a quotient.
        .disable_symbol("/=");

    register_arithmetic(&mut engine);
    engine.register_fn("drop", || terminate(Dynamic::UNIT));
    engine.register_fn("fail", |reason: &str| terminate(reason.into()));
    engine
}

/// Aborts a script. Without a reason, the row is dropped.
fn terminate(reason: Dynamic) -> Result<(), Box<EvalAltResult>> {
    Err(EvalAltResult::ErrorTerminated(reason, Position::NONE).into())
}

/// Makes scripts calculate like the rule `derive`: what is calculated from a missing value is
/// missing, too, and the [`MATH`] functions accept integers.
fn register_arithmetic(engine: &mut Engine) {
    for operator in ["+", "-", "*", "/", "%", "**"] {
        engine.register_fn(operator, |(): (), (): ()| ());
        engine.register_fn(operator, |(): (), _: f64| ());
        engine.register_fn(operator, |(): (), _: i64| ());
        engine.register_fn(operator, |_: f64, (): ()| ());
        engine.register_fn(operator, |_: i64, (): ()| ());
    }
    engine.register_fn("-", |(): ()| ());
    for (name, function) in MATH {
        engine.register_fn(name, move |number: i64| function(number as f64));
        engine.register_fn(name, |(): ()| ());
    }
    for name in ["abs", "sign", "to_int", "to_float"] {
        engine.register_fn(name, |(): ()| ());
    }
}
