//! The paths that are served. A folder or file is called as its part of the path.

mod api;
mod health;
mod ingest;
pub mod intake;
mod metrics;
mod openapi;
mod page;
mod ping;
pub mod query;
pub mod target;
mod write;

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
use tidewire_query::influx::Influx;
use tidewire_query::{Engine, Sight};
use tidewire_store::{DATABASE, Store};
use tokio::sync::Semaphore;
use tower::ServiceExt;
use utoipa_axum::router::OpenApiRouter;
use utoipa_axum::routes;

use crate::answered::Answered;
use crate::counts::{self, Counts};
use crate::gate::{Gate, Room};
use crate::grpc;
use crate::live::Hub;
use crate::others::among;
use crate::reply::{self, Problem, VERSION};
use crate::request::{Parameters, Received};
use crate::slots::Busy;
use crate::stopping::Stopping;
use crate::tokens::Tokens;
use crate::who::permission::Authenticated;
use crate::who::{Caller, Guard};
use crate::{ServerError, ServerOptions, streaming};

/// What all requests share.
#[derive(Debug)]
pub struct Shared {
    pub store: Arc<Store>,
    pub influx: Influx,
    pub engine: Engine,
    pub heads: Heads,
    pub answered: Answered,
    pub counts: Counts,
    pub writes: Gate,
    pub queries: Gate,
    pub streams: Gate,
    pub hub: Hub,
    /// How many may subscribe.
    pub watchers: Arc<Semaphore>,
    /// How many clients of Foxglove may connect.
    pub viewers: Arc<Semaphore>,
    pub room: Arc<Room>,
    pub options: ServerOptions,
    pub stopping: Stopping,
}

impl Shared {
    /// What somebody sees from within a database.
    pub fn sight(&self, caller: &Caller, database: Option<&str>) -> Result<Sight, Problem> {
        let Some(name) = database else { return Ok(caller.sight()) };
        if name != DATABASE && !caller.sight().sees_database(&self.store.catalog(), name) {
            return Err(Problem::new(404, format!("database not found: {name:?}")));
        }
        Ok(caller.sight().within(name))
    }

    /// Takes in the body of a request, unless it is still on its way when the server stops.
    async fn receive(&self, request: Request) -> Result<Received, Problem> {
        let most = self.options.max_request_bytes;
        tokio::select! {
            received = Received::read(request, most, self.room.share()) => received,
            () = self.stopping.given_up() => {
                Err(Problem::busy("the server stopped before the whole request was there"))
            }
        }
    }
}

/// Everything behind an address: who is let in, and what there is.
#[derive(Debug)]
pub struct Door {
    shared: Arc<Shared>,
    guard: Guard,
    router: Router,
}

impl Door {
    pub fn new(
        store: Arc<Store>,
        options: ServerOptions,
        stopping: Stopping,
    ) -> Result<Self, ServerError> {
        let guard = Guard::new(Tokens::of(store.dir()), options.open, options.max_rate);
        let engine = Engine::open_within(store.dir(), options.max_answer_bytes);
        let shared = Arc::new(Shared {
            influx: Influx::new(store.clone()),
            engine: engine
                .and_then(|engine| among(engine, &store))
                .map_err(ServerError::Questions)?,
            answered: Answered::new(store.clone()),
            counts: Counts::default(),
            hub: Hub::new(&store, options.max_live_rows),
            store,
            heads: Heads::default(),
            writes: Gate::new(options.max_writes),
            queries: Gate::new(options.max_queries),
            streams: Gate::new(options.max_streams),
            watchers: Arc::new(Semaphore::new(options.max_streams)),
            viewers: Arc::new(Semaphore::new(api::foxglove::MAX_CLIENTS)),
            room: Room::new(options.max_waiting_bytes),
            options,
            stopping,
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
            .fallback(nothing)
            .method_not_allowed_fallback(other_method)
            .merge(grpc::router());
        Ok(Self { shared, guard, router })
    }

    pub fn stopping(&self) -> &Stopping {
        &self.shared.stopping
    }

    /// Notices revoked tokens. It never returns.
    pub async fn watch_tokens(&self) {
        self.guard.watch().await;
    }

    /// Answers a request. Its connection is busy until the response is complete.
    pub async fn answer(&self, peer: SocketAddr, mut request: Request, busy: Busy) -> Response {
        api::foxglove::route(&mut request);
        if let Some(file) = page::find(&request, self.shared.options.viewer.as_deref()) {
            return file;
        }
        let (since, path) = (Instant::now(), counts::path(request.uri().path()));
        let is_grpc = grpc::is_call(request.headers());
        let admitted = match self.admit(peer, &request) {
            // Whoever watches over machines has no token.
            Err(problem) if matches!(problem.status(), 401 | 503) && path == "/health" => {
                Ok((Caller::nobody(), Parameters::default()))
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
        reply::keep_retryable(path, &mut reply);
        self.shared.counts.request(path, reply.status(), since.elapsed());
        let (name, version) = VERSION;
        reply.headers_mut().insert(name, version);
        reply
    }

    fn admit(&self, peer: SocketAddr, request: &Request) -> Result<(Caller, Parameters), Problem> {
        let headers = request.headers();
        let harmless = request.method() == Method::GET && !headers.contains_key(UPGRADE);
        let parameters = Parameters::new(request.uri().query());
        let is_viewer = || {
            request.uri().path() == api::foxglove::PATH
                && api::foxglove::admits_origin(headers, &parameters)
        };
        if !harmless && is_from_elsewhere(headers) && !is_viewer() {
            return Err(Problem::new(403, "a web page of another site may not send this"));
        }
        let host = headers.get(HOST).and_then(|host| host.to_str().ok());
        let host = host.or(request.uri().authority().map(|authority| authority.as_str()));
        let is_synced =
            || self.shared.store.others().is_none_or(|others| others.trouble().is_none());
        let caller = self.guard.admit(peer.ip(), host, headers, &parameters, is_synced)?;
        Ok((caller, parameters))
    }
}

/// Any web page can send a form to this machine. Browsers tell where it comes from.
fn is_from_elsewhere(headers: &HeaderMap) -> bool {
    let of = |name: &str| headers.get(name).map(|value| value.as_bytes());
    // Some tell it only to servers with TLS, and on this machine; all of them name the page's own server.
    let own = |origin: &[u8]| {
        let host = origin.split(|byte| *byte == b'/').next_back();
        host.is_some() && host == of(HOST.as_str())
    };
    of("sec-fetch-site") == Some(b"cross-site")
        || of(ORIGIN.as_str()).is_some_and(|origin| !own(origin))
}

/// [`Door::answer`] has put them there.
impl<S: Sync> FromRequestParts<S> for Parameters {
    type Rejection = Problem;

    async fn from_request_parts(parts: &mut Parts, _: &S) -> Result<Self, Problem> {
        Ok(parts.extensions.remove().unwrap_or_default())
    }
}

/// What there is, for those who ask for something else.
const PATHS: &str = "GET / is a page to look at, POST /ingest takes points in JSON and other forms, POST /write takes line protocol, \
                     GET or POST /query answers InfluxQL, GET or POST /api/v1/sql answers SQL, \
                     GET or HEAD /ping says whether the server is there, and /openapi.json describes all of it";

async fn nothing(request: Request) -> Problem {
    Problem::new(404, format!("there is no path {}: {PATHS}", request.uri().path()))
}

async fn other_method(request: Request) -> Problem {
    let asked = format!("{} {}", request.method(), request.uri().path());
    Problem::new(405, format!("{asked} is not possible: {PATHS}"))
}
