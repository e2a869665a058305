//! Listening, and connections.

use std::net::{SocketAddr, TcpListener};
use std::sync::Arc;
use std::thread::JoinHandle;
use std::time::Duration;

use tidewire_store::Store;
use tokio::runtime::{Builder, Runtime};
use tokio::time::{sleep, timeout};

use crate::paths::Door;
use crate::slots::Slots;
use crate::stopping::{Stop, Stopping};
use crate::tls::Tls;
use crate::{ServerError, ServerOptions, connection};

/// Threads that talk to clients. What takes long has threads of its own.
const THREADS: usize = 2;

/// How long stopping waits for answers, and for clients that are slow to take them.
const LAST: Duration = Duration::from_secs(30);

/// An address that this program listens on, for a server that is to start.
///
/// What needs the address can fail before a recording is made. Clients that connect meanwhile wait.
///
/// ```
/// use std::sync::Arc;
/// use tidewire_server::{Listener, ServerOptions};
/// use tidewire_store::{Store, StoreOptions};
///
/// let listener = Listener::bind("127.0.0.1:0".parse()?)?;
/// let dir = tempfile::tempdir()?;
/// let store = Store::open(dir.path(), StoreOptions::default())?;
/// let server = listener.serve(Arc::new(store), ServerOptions::default())?;
/// assert_ne!(server.address().port(), 0);
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
#[derive(Debug)]
pub struct Listener {
    listener: TcpListener,
    address: SocketAddr,
}

impl Listener {
    /// Listens on an address.
    ///
    /// # Errors
    /// The address cannot be listened on; the error says what to do.
    pub fn bind(http: SocketAddr) -> Result<Self, ServerError> {
        let failed = ServerError::new(http);
        let listener = TcpListener::bind(http).map_err(&failed)?;
        listener.set_nonblocking(true).map_err(&failed)?;
        let address = listener.local_addr().map_err(&failed)?;
        Ok(Self { listener, address })
    }

    /// Where it listens, with the port that was free if port 0 was asked for.
    pub fn address(&self) -> SocketAddr {
        self.address
    }

    /// Serves a store here, whatever address the options have.
    ///
    /// # Errors
    /// The system has no threads left, or the certificate cannot be used.
    pub fn serve(self, store: Arc<Store>, options: ServerOptions) -> Result<Server, ServerError> {
        let Self { listener, address } = self;
        let failed = ServerError::new(address);
        let tls = options.tls.clone().map(Tls::new).transpose()?.map(Arc::new);
        let threads = options.max_writes + options.max_queries + options.max_streams + 1;
        let runtime = Builder::new_multi_thread()
            .worker_threads(THREADS)
            .max_blocking_threads(threads)
            .thread_name("http")
            // InfluxQL and Flux recurse over trees of limited depth.
            .thread_stack_size(16 << 20)
            .enable_all()
            .build()
            .map_err(&failed)?;
        let (stop, stopping) = Stop::new();
        let most = options.max_connections;
        let door = Arc::new(Door::new(store, options, stopping.clone())?);
        // A runtime cannot end on a thread that is another runtime's.
        let run = move || serve(runtime, listener, most, door, tls, stopping);
        let thread = std::thread::Builder::new().name("http-main".into()).spawn(run);
        Ok(Server { address, stop, thread: Some(thread.map_err(&failed)?) })
    }
}

/// A server at work. It runs until it is stopped or dropped, on threads of its own.
#[derive(Debug)]
pub struct Server {
    address: SocketAddr,
    stop: Stop,
    thread: Option<JoinHandle<()>>,
}

impl Server {
    /// Serves a store.
    ///
    /// # Errors
    /// The address cannot be listened on; the error says what to do.
    pub fn start(store: Arc<Store>, options: ServerOptions) -> Result<Self, ServerError> {
        Listener::bind(options.http)?.serve(store, options)
    }

    /// Where it listens, with the port that was free if port 0 was asked for.
    pub fn address(&self) -> SocketAddr {
        self.address
    }

    /// Answers what has come, takes nothing new, and returns when that is done. Clients that are in the middle
    /// of a request have two seconds to send the rest.
    pub fn stop(self) {
        drop(self);
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        self.stop.now();
        if let Some(thread) = self.thread.take() {
            let _ = thread.join();
        }
    }
}

fn serve(
    runtime: Runtime,
    listener: TcpListener,
    most: usize,
    door: Arc<Door>,
    tls: Option<Arc<Tls>>,
    stopping: Stopping,
) {
    let (slots, tokens) = (Slots::new(most), door.clone());
    runtime.spawn(async move { tokens.watch_tokens().await });
    runtime.block_on(async {
        let listener = match tokio::net::TcpListener::from_std(listener) {
            Ok(listener) => listener,
            Err(error) => return tracing::error!(%error, "http"),
        };
        loop {
            let accepted = tokio::select! {
                () = stopping.begun() => break,
                accepted = async {
                    let (stream, peer) = listener.accept().await?;
                    Ok::<_, std::io::Error>((stream, peer, slots.take().await))
                } => accepted,
            };
            match accepted {
                Ok((stream, peer, slot)) => {
                    tokio::spawn(connection::serve(stream, peer, slot, door.clone(), tls.clone()));
                }
                Err(error) => {
                    // Too many open files, most often.
                    slots.evict();
                    tracing::warn!(%error, "a connection could not be accepted");
                    sleep(Duration::from_millis(100)).await;
                }
            }
        }
        drop(listener);
        let _ = timeout(LAST, slots.drained()).await;
    });
    runtime.shutdown_timeout(Duration::from_secs(1));
}
