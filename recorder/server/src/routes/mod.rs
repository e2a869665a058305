//! The routes and their handlers. Folders and files mirror the URL tree.

mod api;
pub mod destination;
mod health;
mod ingest;
mod metrics;
mod openapi;
mod overwriting;
mod page;
mod ping;
mod precision;
pub mod query;
mod write;
pub mod write_path;

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Instant;

use axum::Router;
use axum::extract::{FromRequestParts, Request};
use axum::response::{IntoResponse, Response};
use hyper::header::{HOST, ORIGIN, UPGRADE};
use hyper::http::request::Parts;
use hyper::{HeaderMap, Method};
use tidewire_points::Heads;
use tidewire_query::influxql::Influx;
use tidewire_query::{Engine, ReadScope};
use tidewire_store::{DATABASE, Store, TopicMeta};
use tokio::sync::Semaphore;
use tower::ServiceExt;
use utoipa_axum::router::OpenApiRouter;
use utoipa_axum::routes;

use crate::admission::{Limiter, MemoryPool};
use crate::auth::authorization::Authenticated;
use crate::auth::{Authenticator, Caller};
use crate::connection_limit::Busy;
use crate::embedding::Embedding;
use crate::grpc;
use crate::idempotency::IdempotencyKeys;
use crate::live::Hub;
use crate::metrics::{HttpMetrics, route_label};
use crate::peers::with_peers;
use crate::query_registry::QueryRegistry;
use crate::request::{Parameters, RequestBody};
use crate::response::{self, ApiError, VERSION};
use crate::shutdown::Shutdown;
use crate::tokens::Tokens;
use crate::{ServerError, ServerOptions, streaming};

/// Files that may be uploaded or imported at once.
pub const MAX_UPLOADS: usize = 4;

/// State shared by all handlers.
#[derive(Debug)]
pub struct Shared {
    pub store: Arc<Store>,
    pub embedding: Embedding,
    pub influx: Influx,
    pub engine: Engine,
    pub heads: Heads,
    pub idempotency_keys: IdempotencyKeys,
    pub flight_bindings: grpc::Bindings,
    pub counts: HttpMetrics,
    pub writes: Limiter,
    pub queries: Limiter,
    pub running: Arc<QueryRegistry>,
    pub streams: Limiter,
    pub uploads: Limiter,
    pub hub: Hub,
    pub subscription_slots: Arc<Semaphore>,
    pub foxglove_slots: Arc<Semaphore>,
    pub memory: Arc<MemoryPool>,
    pub options: ServerOptions,
    pub shutdown: Shutdown,
}

impl Shared {
    /// The caller's read scope within a database.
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

    /// Whether a database is visible to a caller. That may depend on a table that only another group has.
    pub fn sees_database(&self, caller: &Caller, name: &str) -> Result<bool, ApiError> {
        let (scope, catalog) = (caller.read_scope(), self.store.catalog());
        let sees = scope.sees_database(&catalog, name);
        if sees || self.store.shards().is_none() || !catalog.databases.contains_key(name) {
            return Ok(sees);
        }
        let all = tokio::task::block_in_place(|| self.engine.listing(&ReadScope::all()))?;
        Ok(scope.sees_database(&all.catalog, name))
    }

    /// The topics of all reachable groups; none unless the cluster is sharded. It blocks.
    pub fn sharded_topics(&self) -> Vec<Arc<TopicMeta>> {
        let all = self.store.shards().map(|_| self.engine.listing(&ReadScope::all().partial(true)));
        let all =
            all.transpose().inspect_err(|error| tracing::warn!(%error, "topics are not listed"));
        all.into_iter().flatten().flat_map(|all| all.topics).map(|topic| topic.meta).collect()
    }

    /// Status 501 for a feature that reads this recorder's files alone, if other groups have data too.
    pub fn require_all_data(&self, feature: &str, instead: &str) -> Result<(), ApiError> {
        let Some(shards) = self.store.shards() else { return Ok(()) };
        let Some(map) = shards.map()? else { return Ok(()) };
        let others = map.groups.iter().filter(|it| Some(it.id) != shards.own_group());
        let others: Vec<&str> =
            others.filter(|it| map.owns_anything(it.id)).map(|it| &*it.name).collect();
        if others.is_empty() {
            return Ok(());
        }
        let others = others.join(", ");
        let text =
            format!("{feature} reads one group only, and would lack the data of group {others}");
        Err(ApiError::new(501, text).hint(instead))
    }

    /// Returns when a streaming request must end.
    fn stream_ended(&self, caller: &Caller) -> impl Future<Output = ApiError> + Send + use<> {
        let (shutdown, caller) = (self.shutdown.clone(), caller.clone());
        async move {
            tokio::select! {
                () = shutdown.begun() => ApiError::busy("the server is shutting down"),
                problem = caller.revoked() => problem,
            }
        }
    }

    /// Reads a request body, unless shutdown interrupts it.
    async fn receive(&self, request: Request) -> Result<RequestBody, ApiError> {
        let limit = self.options.max_request_bytes;
        tokio::select! {
            received = RequestBody::read(request, limit, self.memory.reservation()) => received,
            () = self.shutdown.grace_expired() => {
                Err(ApiError::busy("the server stopped before the whole request arrived"))
            }
        }
    }
}

/// The HTTP application: authentication in front of the router.
#[derive(Debug)]
pub struct App {
    shared: Arc<Shared>,
    authenticator: Authenticator,
    router: Router,
}

impl App {
    pub fn new(
        store: Arc<Store>,
        embedding: Embedding,
        options: ServerOptions,
        shutdown: Shutdown,
    ) -> Result<Self, ServerError> {
        let authenticator =
            Authenticator::new(Tokens::of(store.dir()), options.open, options.max_rate);
        let engine = Engine::open_within(store.dir(), options.max_answer_bytes);
        let shared = Arc::new(Shared {
            influx: Influx::new(store.clone()),
            engine: engine
                .and_then(|engine| with_peers(engine, &store))
                .map_err(ServerError::Questions)?,
            idempotency_keys: IdempotencyKeys::new(store.clone()),
            flight_bindings: grpc::Bindings::default(),
            counts: HttpMetrics::default(),
            hub: Hub::new(&store, options.max_live_rows),
            store,
            embedding,
            heads: Heads::default(),
            writes: Limiter::new(options.max_writes),
            queries: Limiter::new(options.max_queries),
            running: Arc::default(),
            streams: Limiter::new(options.max_streams),
            uploads: Limiter::new(MAX_UPLOADS),
            subscription_slots: Arc::new(Semaphore::new(options.max_streams)),
            foxglove_slots: Arc::new(Semaphore::new(api::foxglove::MAX_CLIENTS)),
            memory: MemoryPool::new(options.max_waiting_bytes),
            options,
            shutdown,
        });
        let (router, api) = OpenApiRouter::with_openapi(openapi::head())
            .routes(routes!(ping::get))
            .routes(routes!(health::get))
            .routes(routes!(ingest::post))
            .routes(routes!(write::post))
            .routes(routes!(query::get, query::post))
            .routes(routes!(metrics::get))
            .merge(api::router())
            .split_for_parts();
        let router = router
            .merge(openapi::router(&api))
            .fallback(not_found)
            .method_not_allowed_fallback(method_not_allowed)
            .merge(grpc::router());
        Ok(Self { shared, authenticator, router })
    }

    pub fn shared(&self) -> Arc<Shared> {
        self.shared.clone()
    }

    pub fn shutdown(&self) -> &Shutdown {
        &self.shared.shutdown
    }

    /// Watches for revoked tokens. It never returns.
    pub async fn watch_tokens(&self) {
        self.authenticator.watch().await;
    }

    /// Handles a request. Its connection is busy until the response is complete.
    pub async fn handle(&self, peer: SocketAddr, mut request: Request, busy: Busy) -> Response {
        api::foxglove::route(&mut request);
        if let Some(file) = page::find(&request, self.shared.options.viewer.as_deref()) {
            return file;
        }
        let (since, path) = (Instant::now(), route_label(request.uri().path()));
        let is_grpc = grpc::is_call(request.headers());
        let admitted = match self.admit(peer, &request) {
            // Health probes have no token.
            Err(problem) if matches!(problem.status(), 401 | 503) && path == "/health" => {
                Ok((Caller::anonymous(), Parameters::default()))
            }
            admitted => admitted,
        };
        let mut reply = match admitted {
            Ok((caller, parameters)) => {
                request
                    .extensions_mut()
                    .insert(Authenticated::new(self.shared.clone(), caller.clone()));
                request.extensions_mut().insert(parameters);
                let reply = tokio::select! {
                    biased;
                    Ok(reply) = self.router.clone().oneshot(request) => reply,
                    problem = caller.revoked() => match is_grpc {
                        true => grpc::refuse(&problem),
                        false => problem.into_response(),
                    },
                };
                streaming::supervise(reply, caller, busy, is_grpc)
            }
            Err(problem) => problem.refuse(path, request.headers()),
        };
        response::keep_retryable(path, &mut reply);
        self.shared.counts.request(path, reply.status(), since.elapsed());
        let (name, version) = VERSION;
        reply.headers_mut().insert(name, version);
        reply
    }

    fn admit(&self, peer: SocketAddr, request: &Request) -> Result<(Caller, Parameters), ApiError> {
        let headers = request.headers();
        let harmless = request.method() == Method::GET && !headers.contains_key(UPGRADE);
        let parameters = Parameters::new(request.uri().query());
        let is_viewer = || {
            request.uri().path() == api::foxglove::PATH
                && api::foxglove::admits_origin(headers, &parameters)
        };
        if !harmless && is_cross_origin(headers) && !is_viewer() {
            return Err(ApiError::new(403, "a web page of another site may not send this"));
        }
        let host = headers.get(HOST).and_then(|host| host.to_str().ok());
        let host = host.or(request.uri().authority().map(|authority| authority.as_str()));
        let is_synced =
            || self.shared.store.replicator().is_none_or(|peers| peers.trouble().is_none());
        let caller = self.authenticator.admit(peer.ip(), host, headers, &parameters, is_synced)?;
        Ok((caller, parameters))
    }
}

/// CSRF protection: any web page can post a form to this host, but browsers report its origin.
fn is_cross_origin(headers: &HeaderMap) -> bool {
    let of = |name: &str| headers.get(name).map(|value| value.as_bytes());
    // Some browsers send that header only over TLS or to localhost; all of them send `Origin`.
    let own = |origin: &[u8]| {
        let host = origin.split(|byte| *byte == b'/').next_back();
        host.is_some() && host == of(HOST.as_str())
    };
    of("sec-fetch-site") == Some(b"cross-site")
        || of(ORIGIN.as_str()).is_some_and(|origin| !own(origin))
}

/// [`App::handle`] has stored them in the request.
impl<S: Sync> FromRequestParts<S> for Parameters {
    type Rejection = ApiError;

    async fn from_request_parts(parts: &mut Parts, _: &S) -> Result<Self, ApiError> {
        Ok(parts.extensions.remove().unwrap_or_default())
    }
}

/// Lists the main routes in the errors 404 and 405.
const ROUTES_HELP: &str = "GET / serves the dashboard, POST /ingest takes points in JSON and other forms, POST /write takes line protocol, \
                     GET or POST /query runs InfluxQL, GET or POST /api/v1/sql runs SQL, \
                     GET or HEAD /ping checks that the server is up, and /openapi.json describes all of it";

async fn not_found(request: Request) -> ApiError {
    ApiError::new(404, format!("there is no path {}: {ROUTES_HELP}", request.uri().path()))
}

async fn method_not_allowed(request: Request) -> ApiError {
    let requested = format!("{} {}", request.method(), request.uri().path());
    ApiError::new(405, format!("{requested} is not allowed: {ROUTES_HELP}"))
}
