//! The DataFusion sessions of statements.
//!
//! This is where our functions, planners and optimiser rules are installed. Rules of one kind run
//! in the order in which they are added.

use std::borrow::BorrowMut;
use std::sync::Arc;

use datafusion::catalog::{
    CatalogProvider, CatalogProviderList, MemoryCatalogProvider, MemoryCatalogProviderList,
    MemorySchemaProvider,
};
use datafusion::error::Result;
use datafusion::execution::runtime_env::RuntimeEnv;
use datafusion::execution::{SessionState, SessionStateBuilder};
use datafusion::prelude::SessionConfig;

use super::frames::{EvaluateFrames, FrameCalls};
use super::limits::{self, BoundedFanOut, CancellableJoins, LargeValues};
use super::lists::ListAccess;
use super::shortcuts::{Shortcut, Shortcuts, SmallerSideFirst};
use super::workarounds::types;
use super::{asof, functions, names, session_window, syntax, workarounds};
use crate::source::TimeRange;

/// A session with our functions and limits. Building it takes longer than a small query, so each
/// statement gets a copy.
///
/// The state's type is erased to save compile time. Otherwise rustc proves `Send` for all of SQL's
/// syntax tree again in each `async_trait` method that can reach an engine, which takes over a
/// minute for the Flight service.
pub(crate) struct Sessions(Box<dyn BorrowMut<SessionState> + Send + Sync>);

impl Sessions {
    pub fn new(runtime: Arc<RuntimeEnv>, disabled: &[Shortcut]) -> Result<Self> {
        let mut physical_rules = workarounds::physical_rules();
        if !disabled.contains(&Shortcut::Order) {
            physical_rules.insert(0, Arc::new(SmallerSideFirst));
        }
        let mut builder = SessionStateBuilder::new()
            .with_config(session_config())
            .with_runtime_env(runtime)
            .with_default_features()
            .with_analyzer_rules(workarounds::analyzer_rules())
            .with_optimizer_rules(workarounds::optimizer_rules())
            .with_physical_optimizer_rules(physical_rules)
            .with_query_planner(Arc::new(workarounds::CorrectingPlanner))
            .with_optimizer_rule(Arc::new(LargeValues))
            .with_physical_optimizer_rule(Arc::new(Shortcuts { disabled: disabled.to_vec() }))
            .with_physical_optimizer_rule(Arc::new(CancellableJoins))
            .with_physical_optimizer_rule(Arc::new(BoundedFanOut))
            .with_physical_optimizer_rule(Arc::new(EvaluateFrames))
            .with_physical_optimizer_rule(Arc::new(workarounds::SORTED_PARTITIONS));
        // `ListAccess` has to see a subscript before DataFusion's own planners do.
        builder.expr_planners().get_or_insert_default().insert(0, Arc::new(ListAccess));
        types::configure(&mut builder);

        let mut state = builder.build();
        limits::register(&mut state)?;
        functions::register(&mut state)?;
        types::complete(&mut state)?;

        // These two need all functions in their final form.
        syntax::register(&mut state)?;
        let frame_calls = FrameCalls::new(&state)?;
        state.add_analyzer_rule(Arc::new(frame_calls));
        Ok(Self(Box::new(state)))
    }

    pub fn state_mut(&mut self) -> &mut SessionState {
        (*self.0).borrow_mut()
    }

    /// Starts a session without tables. A continuous query passes the time range that it reads.
    pub fn start(&self, range: Option<&TimeRange>) -> Result<SessionState> {
        self.start_in(names::SCHEMA, range)
    }

    /// Like [`Self::start`], with this name for its one schema.
    pub fn start_in(&self, schema: &str, range: Option<&TimeRange>) -> Result<SessionState> {
        // A copy of the state would share its catalog, and so its tables, with all other copies.
        let catalog = MemoryCatalogProvider::new();
        catalog.register_schema(schema, Arc::new(MemorySchemaProvider::new()))?;
        let catalogs = MemoryCatalogProviderList::new();
        catalogs.register_catalog(names::CATALOG.into(), Arc::new(catalog));

        let mut state = SessionState::clone((*self.0).borrow());
        state.register_catalog_list(Arc::new(catalogs));
        if schema != names::SCHEMA {
            schema.clone_into(&mut state.config_mut().options_mut().catalog.default_schema);
        }
        state.mark_start_execution();
        session_window::register(&mut state, range)?;
        Ok(state)
    }
}

fn session_config() -> SessionConfig {
    let config = SessionConfig::new()
        .with_information_schema(true)
        // `syntax::subquery_order` removes these sorts, but only where the order cannot matter.
        .set_bool("datafusion.sql_parser.enable_subquery_sort_elimination", false)
        .with_default_catalog_and_schema(names::CATALOG, names::SCHEMA);
    let mut config = workarounds::without_top_groups(asof::configure(config));
    workarounds::spill_one_batch_per_file(&mut config);
    workarounds::nullability::without_nullability_check(config)
}
