//! Declares `arg_min(value, key)` and `arg_max(value, key)` for use with OVER. They return the
//! value of the row with the least or greatest key.
//!
//! Without OVER, `macros` has replaced them before planning. So they never need an accumulator.

use std::sync::Arc;

use datafusion::arrow::datatypes::{DataType, FieldRef};
use datafusion::common::{Result, plan_err};
use datafusion::execution::registry::FunctionRegistry;
use datafusion::logical_expr::function::AccumulatorArgs;
use datafusion::logical_expr::{Accumulator, AggregateUDFImpl, Signature, Volatility};

pub(super) fn register(registry: &mut dyn FunctionRegistry) -> Result<()> {
    for (name, alias) in [("arg_min", "min_by"), ("arg_max", "max_by")] {
        let signature = Signature::any(2, Volatility::Immutable);
        let function = ArgExtreme { name, aliases: vec![alias.to_owned()], signature };
        registry.register_udaf(Arc::new(function.into()))?;
    }
    Ok(())
}

/// Gives a call its name and type. The frame operator computes it.
#[derive(Debug, PartialEq, Eq, Hash)]
struct ArgExtreme {
    name: &'static str,
    aliases: Vec<String>,
    signature: Signature,
}

impl AggregateUDFImpl for ArgExtreme {
    fn name(&self) -> &str {
        self.name
    }

    fn aliases(&self) -> &[String] {
        &self.aliases
    }

    fn signature(&self) -> &Signature {
        &self.signature
    }

    fn return_type(&self, types: &[DataType]) -> Result<DataType> {
        Ok(types[0].clone())
    }

    fn return_field(&self, args: &[FieldRef]) -> Result<FieldRef> {
        // The metadata tells whether a text is that of a list.
        Ok(args[0].as_ref().clone().with_name(self.name).with_nullable(true).into())
    }

    fn accumulator(&self, _: AccumulatorArgs<'_>) -> Result<Box<dyn Accumulator>> {
        plan_err!("{0} is written {0}(value, key)", self.name)
    }
}
