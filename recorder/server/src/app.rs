//! What every request passes on its way from a connection to its handler: the check of its origin,
//! authentication, and the request metrics.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Instant;

use axum::Router;
use axum::extract::{FromRequestParts, Request};
use axum::response::{IntoResponse, Response};
use hyper::header::{HOST, ORIGIN, UPGRADE};
use hyper::http::request::Parts;
use hyper::{HeaderMap, Method};
use tidewire_store::Store;
use tower::ServiceExt;

use crate::api_error::{ApiError, keep_retryable};
use crate::auth::authorization::Authenticated;
use crate::auth::{Authenticator, Caller};
use crate::connection_limit::BusyGuard;
use crate::context::ServerContext;
use crate::embedding::Embedding;
use crate::metrics::route_label;
use crate::request::Parameters;
use crate::response::VERSION_HEADER;
use crate::routes::{self, foxglove, page};
use crate::shutdown::Shutdown;
use crate::tokens::Tokens;
use crate::{ServerError, ServerOptions, grpc, streaming};

/// The HTTP application: authentication in front of the router.
#[derive(Debug)]
pub struct App {
    context: Arc<ServerContext>,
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
        let context = Arc::new(ServerContext::new(store, embedding, options, shutdown)?);
        Ok(Self { context, authenticator, router: routes::router() })
    }

    pub fn context(&self) -> Arc<ServerContext> {
        self.context.clone()
    }

    pub fn shutdown(&self) -> &Shutdown {
        &self.context.shutdown
    }

    /// Watches for revoked tokens. It never returns.
    pub async fn watch_tokens(self: Arc<Self>) {
        self.authenticator.watch().await;
    }

    /// Handles a request. Its connection is busy until the response is complete.
    pub async fn handle(
        &self,
        peer: SocketAddr,
        mut request: Request,
        busy: BusyGuard,
    ) -> Response {
        foxglove::reroute_root(&mut request);
        // The dashboard's static files need no token.
        if let Some(file) = page::find(&request, self.context.options.viewer.as_deref()) {
            return file;
        }

        let began = Instant::now();
        let route = route_label(request.uri().path());
        let authenticated = match self.authenticate(peer, &request) {
            // Health probes have no token.
            Err(error) if matches!(error.status(), 401 | 503) && route == "/health" => {
                Ok((Caller::anonymous(), Parameters::default()))
            }
            authenticated => authenticated,
        };
        let mut response = match authenticated {
            Ok((caller, parameters)) => self.dispatch(request, caller, parameters, busy).await,
            Err(error) => error.into_response_for(route, request.headers()),
        };

        keep_retryable(route, &mut response);
        self.context.metrics.record_request(route, response.status(), began.elapsed());
        let (name, version) = VERSION_HEADER;
        response.headers_mut().insert(name, version);
        response
    }

    fn authenticate(
        &self,
        peer: SocketAddr,
        request: &Request,
    ) -> Result<(Caller, Parameters), ApiError> {
        let parameters = Parameters::new(request.uri().query());
        check_origin(request, &parameters)?;

        // HTTP/2 has the host in the URI.
        let headers = request.headers();
        let host_header = headers.get(HOST).and_then(|host| host.to_str().ok());
        let host = host_header.or(request.uri().authority().map(|authority| authority.as_str()));
        let is_synced =
            || self.context.store.replicated_log().is_none_or(|log| log.error().is_none());
        let caller =
            self.authenticator.authenticate(peer.ip(), host, headers, &parameters, is_synced)?;
        Ok((caller, parameters))
    }

    /// Runs the request's handler, and abandons it if the caller's token is revoked meanwhile.
    async fn dispatch(
        &self,
        mut request: Request,
        caller: Caller,
        parameters: Parameters,
        busy: BusyGuard,
    ) -> Response {
        let is_grpc = grpc::is_call(request.headers());
        request.extensions_mut().insert(Authenticated::new(self.context.clone(), caller.clone()));
        request.extensions_mut().insert(parameters);

        let response = tokio::select! {
            biased;
            Ok(response) = self.router.clone().oneshot(request) => response,
            error = caller.revoked() => {
                if is_grpc { grpc::error_response(&error) } else { error.into_response() }
            }
        };
        streaming::supervise(response, caller, busy, is_grpc)
    }
}

/// CSRF protection: any web page can post a form or open a WebSocket to this host, but browsers
/// report the page's origin.
fn check_origin(request: &Request, parameters: &Parameters) -> Result<(), ApiError> {
    let headers = request.headers();
    let is_plain_get = request.method() == Method::GET && !headers.contains_key(UPGRADE);
    if is_plain_get || !is_cross_origin(headers) {
        return Ok(());
    }
    if request.uri().path() == foxglove::PATH && foxglove::admits_origin(headers, parameters) {
        return Ok(());
    }
    Err(ApiError::new(403, "a web page of another site may not send this"))
}

fn is_cross_origin(headers: &HeaderMap) -> bool {
    if headers.get("sec-fetch-site").is_some_and(|site| site == "cross-site") {
        return true;
    }

    // Some browsers send that header only over TLS or to localhost; all of them send `Origin`.
    let Some(origin) = headers.get(ORIGIN) else { return false };
    let origin_host = origin.as_bytes().split(|byte| *byte == b'/').next_back();
    headers.get(HOST).is_none_or(|host| origin_host != Some(host.as_bytes()))
}

/// Lets a handler take the parameters that [`App::dispatch`] has stored in the request.
impl<S: Sync> FromRequestParts<S> for Parameters {
    type Rejection = ApiError;

    async fn from_request_parts(parts: &mut Parts, _: &S) -> Result<Self, ApiError> {
        Ok(parts.extensions.remove().unwrap_or_default())
    }
}
