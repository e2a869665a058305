//! Calling another recorder.

use std::collections::HashMap;
use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use bytes::Bytes;
use parking_lot::Mutex;
use tokio::sync::{Mutex as Turn, mpsc, oneshot, watch};
use tokio::task::JoinHandle;
use tokio::time::timeout;

use super::stream::Stream;
use super::{Answer, Call, Greeter, Head, MOST, frame, read};
use crate::pieces::Pieces;

/// How long a connection may take to be there.
const CONNECT: Duration = Duration::from_secs(1);

/// How long an answer may take before the connection counts as dead.
const PATIENCE: Duration = Duration::from_secs(10);

/// Another recorder, with one connection that is made when it is needed. Calls do not wait for each other.
pub struct Peer {
    pub address: String,
    /// Which recorder it has to be, if that matters.
    node: Option<u64>,
    greeter: Arc<Greeter>,
    connection: Turn<Option<Arc<Connection>>>,
}

#[derive(Debug)]
struct Connection {
    frames: mpsc::Sender<Pieces>,
    /// `None` once the connection has ended.
    waiting: Arc<Mutex<Option<Waiting>>>,
    next: AtomicU64,
    /// Ends with the connection.
    end: watch::Receiver<()>,
    tasks: [JoinHandle<()>; 2],
}

type Waiting = HashMap<u64, oneshot::Sender<(Answer, Bytes)>>;

impl Drop for Connection {
    fn drop(&mut self) {
        self.tasks.iter().for_each(JoinHandle::abort);
    }
}

impl Peer {
    pub fn new(address: String, node: Option<u64>, greeter: Arc<Greeter>) -> Self {
        Self { address, node, greeter, connection: Turn::default() }
    }

    /// Calls, and waits for the answer.
    pub async fn call(&self, call: Call, body: impl Into<Pieces>) -> io::Result<Answer> {
        self.ask(call, body).await.map(|(answer, _)| answer)
    }

    /// The same with the bytes that come behind the answer.
    pub async fn ask(&self, call: Call, body: impl Into<Pieces>) -> io::Result<(Answer, Bytes)> {
        let connection = self.connection().await?;
        let (tell, answer) = oneshot::channel();
        let id = connection.next.fetch_add(1, Ordering::Relaxed);
        match &mut *connection.waiting.lock() {
            Some(waiting) => drop(waiting.insert(id, tell)),
            None => return Err(io::ErrorKind::ConnectionReset.into()),
        }
        let exchange = async {
            let frame = frame(id, call, body);
            connection.frames.send(frame).await.ok()?;
            answer.await.ok()
        };
        match timeout(PATIENCE, exchange).await {
            Ok(answer) => answer.ok_or_else(|| io::ErrorKind::ConnectionReset.into()),
            Err(_) => {
                // What waits on a dead connection would only hold up the next call.
                self.connection.lock().await.take_if(|now| Arc::ptr_eq(now, &connection));
                Err(io::ErrorKind::TimedOut.into())
            }
        }
    }

    /// The next call makes a new connection.
    pub async fn hang_up(&self) {
        *self.connection.lock().await = None;
    }

    /// Returns when the connection has ended, at once if there is none.
    pub async fn ended(&self) {
        let end = self.connection.lock().await.as_ref().map(|connection| connection.end.clone());
        if let Some(mut end) = end {
            while end.changed().await.is_ok() {}
        }
    }

    async fn connection(&self) -> io::Result<Arc<Connection>> {
        let mut connection = self.connection.lock().await;
        if let Some(connection) = &*connection
            && connection.waiting.lock().is_some()
        {
            return Ok(connection.clone());
        }
        let new = timeout(CONNECT, Connection::new(&self.address, self.node, &self.greeter));
        let new = Arc::new(new.await.map_err(|_| io::Error::from(io::ErrorKind::TimedOut))??);
        Ok(connection.insert(new).clone())
    }
}

/// Connects to another recorder for something else than calls.
pub async fn visit(address: &str, greeter: &Greeter) -> io::Result<std::net::TcpStream> {
    let connect = async {
        let mut stream = Stream::connect(address, None, greeter).await?;
        frame(0, Call::Visit, Bytes::new()).send(&mut stream.writer()).await?;
        stream.into_std().await
    };
    timeout(CONNECT, connect).await.map_err(|_| io::Error::from(io::ErrorKind::TimedOut))?
}

impl Connection {
    async fn new(address: &str, node: Option<u64>, greeter: &Greeter) -> io::Result<Self> {
        let (mut from, mut to) = Stream::connect(address, node, greeter).await?.split();
        let (frames, mut next) = mpsc::channel::<Pieces>(4);
        let waiting = Arc::new(Mutex::new(Some(Waiting::new())));
        let writing = tokio::spawn(async move {
            while let Some(frame) = next.recv().await {
                if frame.send(&mut to).await.is_err() {
                    break;
                }
            }
        });
        let asked = waiting.clone();
        let (is_there, end) = watch::channel(());
        let reading = tokio::spawn(async move {
            let _is_there = is_there;
            while let Ok((head, body)) = read(&mut from, MOST).await {
                let Ok(head) = serde_json::from_slice::<Head<Answer>>(&head) else { break };
                let tell = asked.lock().as_mut().and_then(|asked| asked.remove(&head.id));
                if let Some(tell) = tell {
                    let _ = tell.send((head.say, body));
                }
            }
            // Whoever waits hears that there is no answer.
            *asked.lock() = None;
        });
        Ok(Self { frames, waiting, next: AtomicU64::new(0), end, tasks: [writing, reading] })
    }
}
