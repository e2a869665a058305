//! What a recorder writes into: a store, and whatever runs beside it.
//!
//! The small program has only the store, with its retention and scrub. The full one adds the HTTP
//! server, the cluster, rules, rollups and tiers.

use std::sync::{Arc, OnceLock};

use anyhow::{Context, bail};
use serde_json::Value;
use tidewire_bus::Participant;
use tidewire_capture::StatsHandle;
use tidewire_qos::Profile;
use tidewire_store::{Scrub, Store, StoreOptions};

use super::Params;
use crate::base::{Counts, NodeSpec, edition, shards};
use crate::kinds::shared::store;

/// Makes the database's part of the details in a recorder's report: a JSON object, or null. It is
/// also called after the end, so it must not keep the store open.
pub type Details = Arc<dyn Fn() -> Value + Send + Sync>;

/// What a server may show of the recorder, which starts after it.
pub struct RecorderView<'a> {
    /// The node's full name.
    pub name: &'a str,
    pub participant: &'a Participant,
    pub profile: Option<&'a Profile>,
    pub counts: &'a Counts,
    /// The recorder sets this once it records.
    pub stats: &'a Arc<OnceLock<StatsHandle>>,
}

/// An open recording. The methods are listed in the order in which a recorder calls them.
pub trait Database: Sized {
    /// Checks the parameters that say what runs beside the store.
    fn check(params: &Params) -> anyhow::Result<()>;

    fn open(spec: &NodeSpec, params: &Params) -> anyhow::Result<Self>;

    fn store(&self) -> &Arc<Store>;

    /// Starts to answer clients.
    fn serve(&mut self, _recorder: &RecorderView) -> anyhow::Result<()> {
        Ok(())
    }

    fn details(&self) -> Details {
        Arc::new(|| Value::Null)
    }

    /// Whether a cluster has made a change that takes effect only when the recording is opened.
    fn must_reopen(&self) -> bool {
        false
    }

    /// Why the recorder cannot go on, if it cannot.
    fn failure(&self) -> Option<String> {
        None
    }

    fn stop_serving(&mut self) {}

    /// Ends all that runs beside the store.
    fn into_store(self) -> Arc<Store>;
}

/// The database of the small program.
pub struct StoreAlone {
    _scrub: Scrub,
    store: Arc<Store>,
}

impl Database for StoreAlone {
    fn check(params: &Params) -> anyhow::Result<()> {
        params.refuse_full_only_keys()
    }

    fn open(_: &NodeSpec, params: &Params) -> anyhow::Result<Self> {
        let dir = &params.dir;
        if shards::is_member(dir) {
            bail!("{} belongs to a cluster, and {}", dir.display(), edition::lacks("clusters"));
        }
        shards::refuse_share(dir, "record into another folder")?;

        let store = store::open(dir, StoreOptions::default(), params.commit_ms)
            .with_context(|| format!("cannot record into {}", dir.display()))?;
        store.declare_events(params.events.clone());
        let scrub = Scrub::start(&store).context("cannot start the scrub")?;
        // An earlier run of the full program may have left rollups configured.
        let retention = params.retention.limits()?.into_retention();
        store.configure_rollups(&[], Some(retention)).context("cannot stop the rollups")?;
        Ok(Self { _scrub: scrub, store: Arc::new(store) })
    }

    fn store(&self) -> &Arc<Store> {
        &self.store
    }

    fn into_store(self) -> Arc<Store> {
        self.store
    }
}
