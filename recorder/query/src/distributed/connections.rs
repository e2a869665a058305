//! The gRPC channels from the coordinator of a query to its workers, and their errors.
//!
//! datafusion-distributed names a worker by a URL, but does not connect to it itself. The channels
//! run over the cluster's own authenticated connections.

use std::collections::HashMap;
use std::io;
use std::net::TcpStream;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use async_trait::async_trait;
use datafusion::error::{DataFusionError, Result};
use datafusion_distributed::grpc::{BoxCloneSyncChannel, create_worker_client};
use datafusion_distributed::{ChannelResolver, WorkerChannel};
use hyper_util::rt::TokioIo;
use tokio::runtime::Handle;
use tokio::task::spawn_blocking;
use tonic::transport::{Channel, Endpoint};
use url::Url;

/// A peer that is silent for this long has failed.
pub(super) const PEER_TIMEOUT: Duration = Duration::from_secs(2);

/// Connects to an address. It may block.
type Connect = Arc<dyn Fn(&str) -> io::Result<TcpStream> + Send + Sync>;

/// One persistent channel to each peer.
pub(super) struct WorkerConnections {
    connect: Connect,
    runtime: Handle,
    channels: Mutex<HashMap<Url, Channel>>,
}

impl WorkerConnections {
    pub fn new(connect: Connect, runtime: Handle) -> Arc<Self> {
        Arc::new(Self { connect, runtime, channels: Mutex::default() })
    }

    fn channel(&self, url: &Url) -> Result<Channel> {
        let mut channels = self.channels.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(channel) = channels.get(url) {
            return Ok(channel.clone());
        }

        let connect = self.connect.clone();
        let address = url.authority().to_owned();
        let connector = move |_| connect_async(connect.clone(), address.clone());
        // The channel must outlive the query's own threads.
        let _runtime_guard = self.runtime.enter();
        let endpoint = Endpoint::from_shared(url.to_string()).map_err(external)?;
        let channel = endpoint
            .http2_keep_alive_interval(PEER_TIMEOUT)
            .keep_alive_timeout(PEER_TIMEOUT)
            .connect_with_connector_lazy(tower::service_fn(connector));
        channels.insert(url.clone(), channel.clone());
        Ok(channel)
    }
}

async fn connect_async(
    connect: Connect,
    address: String,
) -> io::Result<TokioIo<tokio::net::TcpStream>> {
    let stream = spawn_blocking(move || connect(&address)).await??;
    stream.set_nonblocking(true)?;
    tokio::net::TcpStream::from_std(stream).map(TokioIo::new)
}

#[async_trait]
impl ChannelResolver for WorkerConnections {
    async fn get_worker_client_for_url(&self, url: &Url) -> Result<Box<dyn WorkerChannel>> {
        Ok(create_worker_client(BoxCloneSyncChannel::new(self.channel(url)?)))
    }
}

pub(super) fn worker_urls(addresses: &[String]) -> Result<Vec<Url>> {
    addresses
        .iter()
        .map(|address| Url::parse(&format!("http://{address}")).map_err(external))
        .collect()
}

/// The message of the innermost source of an error.
pub(super) fn root_cause(error: &dyn std::error::Error) -> String {
    let reasons = std::iter::successors(Some(error), |error| error.source());
    reasons.last().map(ToString::to_string).unwrap_or_default()
}

pub(super) fn external(error: impl std::error::Error + Send + Sync + 'static) -> DataFusionError {
    DataFusionError::External(Box::new(error))
}
