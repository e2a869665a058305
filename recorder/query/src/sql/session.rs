//! The DataFusion session of one statement.

use std::sync::Arc;

use datafusion::error::DataFusionError;
use datafusion::execution::SessionStateBuilder;
use datafusion::execution::context::SessionContext;
use datafusion::execution::runtime_env::RuntimeEnv;
use datafusion::prelude::SessionConfig;

use super::limits::{self, BoundedFanOut, CancellableJoins, LargeValues};
use super::shortcuts::{Shortcut, Shortcuts};
use super::{functions, names};
use crate::source::TimeRange;

/// A session with our functions and limits, and without tables.
pub(crate) fn session(
    runtime: Arc<RuntimeEnv>,
    range: Option<&TimeRange>,
    disabled: &[Shortcut],
) -> Result<SessionContext, DataFusionError> {
    let config = SessionConfig::new()
        .with_information_schema(true)
        .with_default_catalog_and_schema("recording", names::SCHEMA);
    let state = SessionStateBuilder::new()
        .with_config(config)
        .with_runtime_env(runtime)
        .with_default_features()
        .with_optimizer_rule(Arc::new(LargeValues))
        .with_physical_optimizer_rule(Arc::new(Shortcuts { disabled: disabled.to_vec() }))
        .with_physical_optimizer_rule(Arc::new(CancellableJoins))
        .with_physical_optimizer_rule(Arc::new(BoundedFanOut))
        .build();
    let mut context = SessionContext::new_with_state(state);
    limits::register(&mut context)?;
    functions::register(&mut context, range)?;
    Ok(context)
}
