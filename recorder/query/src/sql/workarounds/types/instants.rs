//! Makes `now()`, `TIMESTAMPTZ`, `to_timestamp` and `from_unixtime` instants: timestamps in UTC.
//!
//! DataFusion gives them no zone, so `AT TIME ZONE` would take them for the local clock and move
//! them by hours.

use std::sync::Arc;

use datafusion::arrow::datatypes::{DataType, FieldRef, TimeUnit};
use datafusion::common::{Result, internal_err};
use datafusion::config::ConfigOptions;
use datafusion::execution::registry::FunctionRegistry;
use datafusion::functions::datetime;
use datafusion::logical_expr::{
    ColumnarValue, Documentation, ReturnFieldArgs, ScalarFunctionArgs, ScalarUDF, ScalarUDFImpl,
    Signature,
};

const UTC: &str = "UTC";

/// Sets the session's zone, from which all of these but `from_unixtime` take theirs.
pub(super) fn use_utc(options: &mut ConfigOptions) {
    options.execution.time_zone = Some(UTC.to_owned());
}

pub(super) fn register(registry: &mut dyn FunctionRegistry) -> Result<()> {
    // A recorder that runs a part of another's plan has a session with other options, so the
    // functions get their zone here.
    let mut options = ConfigOptions::default();
    use_utc(&mut options);
    let conversions = [
        datetime::to_timestamp(&options),
        datetime::to_timestamp_seconds(&options),
        datetime::to_timestamp_millis(&options),
        datetime::to_timestamp_micros(&options),
        datetime::to_timestamp_nanos(&options),
        Arc::new(FromUnixtime { builtin: datetime::from_unixtime() }.into()),
    ];
    for function in conversions {
        registry.register_udf(function)?;
    }
    Ok(())
}

/// Wraps DataFusion's function, which ignores the session's zone.
#[derive(Debug, PartialEq, Eq, Hash)]
struct FromUnixtime {
    builtin: Arc<ScalarUDF>,
}

impl ScalarUDFImpl for FromUnixtime {
    fn name(&self) -> &str {
        self.builtin.name()
    }

    fn signature(&self) -> &Signature {
        self.builtin.signature()
    }

    fn documentation(&self) -> Option<&Documentation> {
        self.builtin.documentation()
    }

    fn return_type(&self, _: &[DataType]) -> Result<DataType> {
        internal_err!("the type of {} depends on its zone", self.name())
    }

    fn return_field_from_args(&self, args: ReturnFieldArgs<'_>) -> Result<FieldRef> {
        let field = self.builtin.return_field_from_args(args)?;
        // A call that names a zone keeps it.
        if *field.data_type() != DataType::Timestamp(TimeUnit::Second, None) {
            return Ok(field);
        }
        let instant = DataType::Timestamp(TimeUnit::Second, Some(UTC.into()));
        Ok(field.as_ref().clone().with_data_type(instant).into())
    }

    fn invoke_with_args(&self, call: ScalarFunctionArgs) -> Result<ColumnarValue> {
        call.args[0].cast_to(call.return_type(), None)
    }
}
