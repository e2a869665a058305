//! The state that all request handlers share: the store, its query engines, and the limits.
//!
//! In a sharded cluster the store holds only the data of this recorder's replica *group*, so some
//! lookups here also ask the other groups. The methods that run queries are in `query_execution`.

use std::sync::Arc;

use axum::extract::Request;
use bytes::Bytes;
use tidewire_points::Heads;
use tidewire_query::influxql::Influx;
use tidewire_query::{Engine, EngineOptions, ReadScope};
use tidewire_store::replication::ClusterServices;
use tidewire_store::{DATABASE, Store, TopicMeta};
use tokio::sync::Semaphore;

use crate::admission::{Limiter, MemoryPool};
use crate::answer_memory::AnswerMemory;
use crate::api_error::ApiError;
use crate::auth::Caller;
use crate::embedding::Embedding;
use crate::idempotency::IdempotencyKeys;
use crate::live::LiveHub;
use crate::metrics::HttpMetrics;
use crate::peers::with_peers;
use crate::query_registry::QueryRegistry;
use crate::request::RequestBody;
use crate::shutdown::Shutdown;
use crate::trouble::RecentCounts;
use crate::{ServerError, ServerOptions, grpc};
use tidewire_store::documents::Documents;

/// Files that may be uploaded or imported at once.
pub const MAX_UPLOADS: usize = 4;

/// Each Foxglove client has a thread, and holds the blocks that it plays.
const MAX_FOXGLOVE_CLIENTS: usize = 16;

/// State shared by all handlers.
#[derive(Debug)]
pub struct ServerContext {
    pub store: Arc<Store>,
    /// The hooks of the program that embeds the server.
    pub embedding: Embedding,
    /// Runs InfluxQL, and the reads of Flux and Prometheus.
    pub influx: Influx,
    /// Runs SQL.
    pub engine: Engine,
    /// Caches which series the measurement and tags of a written point stand for.
    pub series_heads: Heads,
    pub idempotency_keys: IdempotencyKeys,
    /// The values that Flight SQL clients have bound to prepared statements.
    pub flight_bindings: grpc::StatementBindings,
    pub metrics: HttpMetrics,
    pub(crate) recent_counts: RecentCounts,
    /// The open incidents of each robot, as they were last counted.
    pub open_incidents: parking_lot::Mutex<std::collections::HashMap<String, u64>>,
    pub write_limiter: Limiter,
    pub query_limiter: Limiter,
    pub query_registry: Arc<QueryRegistry>,
    /// Limits the streaming writes, which hold their permits for as long as the client sends.
    pub stream_limiter: Limiter,
    pub upload_limiter: Limiter,
    pub live_hub: LiveHub,
    pub subscription_slots: Arc<Semaphore>,
    pub foxglove_slots: Arc<Semaphore>,
    pub body_memory: Arc<MemoryPool>,
    pub answer_memory: AnswerMemory,
    pub options: ServerOptions,
    pub shutdown: Shutdown,
}

impl ServerContext {
    pub fn new(
        store: Arc<Store>,
        embedding: Embedding,
        options: ServerOptions,
        shutdown: Shutdown,
    ) -> Result<Self, ServerError> {
        let engine_options = EngineOptions::new(store.tier_access(), embedding.shards)
            .with_memory(options.max_answer_bytes);
        let engine = Engine::open_with(store.dir(), engine_options);
        Ok(Self {
            influx: Influx::new(store.clone()),
            engine: engine
                .and_then(|engine| with_peers(engine, &store, embedding.cluster_of(&store)))
                .map_err(ServerError::Questions)?,
            idempotency_keys: IdempotencyKeys::new(store.clone()),
            flight_bindings: grpc::StatementBindings::default(),
            metrics: HttpMetrics::default(),
            recent_counts: RecentCounts::default(),
            open_incidents: Default::default(),
            live_hub: LiveHub::new(&store, options.max_live_rows),
            store,
            embedding,
            series_heads: Heads::default(),
            write_limiter: Limiter::new(options.max_writes),
            query_limiter: Limiter::new(options.max_queries),
            query_registry: Arc::default(),
            stream_limiter: Limiter::new(options.max_streams),
            upload_limiter: Limiter::new(MAX_UPLOADS),
            subscription_slots: Arc::new(Semaphore::new(options.max_streams)),
            foxglove_slots: Arc::new(Semaphore::new(MAX_FOXGLOVE_CLIENTS)),
            body_memory: MemoryPool::new(options.max_waiting_bytes),
            answer_memory: AnswerMemory::new(options.max_answer_bytes, tidewire_memory::limit()),
            options,
            shutdown,
        })
    }

    /// The members, the placement of volumes and the connections of this recorder's cluster.
    pub fn cluster(&self) -> Option<ClusterServices> {
        self.embedding.cluster_of(&self.store)
    }

    /// The recording's boards, annotations, links, alert rules and silences.
    pub fn documents(&self) -> Documents {
        Documents::of(self.store.dir())
    }

    /// The tables that a caller's query may read, within a database if one is named. A database
    /// that is hidden from the caller gives status 404, like one that does not exist.
    pub fn read_scope(
        &self,
        caller: &Caller,
        database: Option<&str>,
    ) -> Result<ReadScope, ApiError> {
        let Some(name) = database else { return Ok(caller.read_scope()) };
        if name != DATABASE && !self.sees_database(caller, name)? {
            return Err(ApiError::new(404, format!("database not found: {name:?}")));
        }
        Ok(caller.read_scope().within(name))
    }

    /// Whether a database is visible to a caller. That may depend on a table that only another
    /// group has.
    pub fn sees_database(&self, caller: &Caller, name: &str) -> Result<bool, ApiError> {
        let scope = caller.read_scope();
        let catalog = self.store.catalog();
        if scope.sees_database(&catalog, name) {
            return Ok(true);
        }
        if self.store.shards().is_none() || !catalog.databases.contains_key(name) {
            return Ok(false);
        }

        let cluster_listing =
            tokio::task::block_in_place(|| self.engine.listing(&ReadScope::all()))?;
        Ok(scope.sees_database(&cluster_listing.catalog, name))
    }

    /// The topics of all reachable groups; none unless the cluster is sharded. It blocks.
    pub fn sharded_topics(&self) -> Vec<Arc<TopicMeta>> {
        if self.store.shards().is_none() {
            return Vec::new();
        }
        match self.engine.listing(&ReadScope::all().partial(true)) {
            Ok(listing) => listing.topics.into_iter().map(|topic| topic.meta).collect(),
            Err(error) => {
                tracing::warn!(%error, "topics are not listed");
                Vec::new()
            }
        }
    }

    /// Status 501 for a feature that reads this recorder's files alone, if other groups have data
    /// too.
    pub fn require_all_data(&self, feature: &str, remedy: &str) -> Result<(), ApiError> {
        let Some(shards) = self.store.shards() else { return Ok(()) };
        let Some(map) = shards.map()? else { return Ok(()) };
        let others: Vec<&str> = map
            .groups
            .iter()
            .filter(|group| Some(group.id) != shards.own_group() && map.owns_anything(group.id))
            .map(|group| &*group.name)
            .collect();
        if others.is_empty() {
            return Ok(());
        }
        let others = others.join(", ");
        let text =
            format!("{feature} reads one group only, and would lack the data of group {others}");
        Err(ApiError::new(501, text).hint(remedy))
    }

    /// Reads a request body, unless shutdown interrupts it.
    pub async fn read_body(&self, request: Request) -> Result<RequestBody, ApiError> {
        let limit = self.options.max_request_bytes;
        let reservation = self.body_memory.reservation();
        tokio::select! {
            received = RequestBody::read(request, limit, reservation) => received,
            () = self.shutdown.grace_expired() => {
                Err(ApiError::busy("the server stopped before the whole request arrived"))
            }
        }
    }

    /// Reads a request body, and decompresses it on this thread.
    pub async fn read_whole_body(&self, request: Request) -> Result<Bytes, ApiError> {
        self.read_body(request).await?.whole()
    }

    /// A body of any length that is parsed while it arrives. It is aborted when the server shuts
    /// down or the caller's token is revoked.
    pub fn stream_body(&self, request: Request, caller: &Caller) -> Result<RequestBody, ApiError> {
        let shutdown = self.shutdown.clone();
        let caller = caller.clone();
        let aborted = async move {
            tokio::select! {
                () = shutdown.begun() => ApiError::busy("the server is shutting down"),
                error = caller.revoked() => error,
            }
        };
        let limit = self.options.max_request_bytes;
        RequestBody::stream(request, limit, self.body_memory.reservation(), aborted)
    }
}
