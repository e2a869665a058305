//! Answering other recorders.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::mpsc;
use tokio::time::{sleep, timeout};

use super::stream::Stream;
use super::{Answer, Call, Greeter, Head, MOST, frame, read};
use crate::pieces::Pieces;

/// How long a greeting may take.
const PATIENCE: Duration = Duration::from_secs(5);

/// Answers calls.
pub trait Serve: Send + Sync + 'static {
    fn answer(&self, call: Call, body: Bytes) -> impl Future<Output = (Answer, Bytes)> + Send;

    /// Takes a connection that is for something else.
    fn receive(&self, visit: std::net::TcpStream);
}

/// Lets the others in, for ever.
pub async fn listen(listener: TcpListener, greeter: Arc<Greeter>, serve: Arc<impl Serve>) {
    loop {
        match listener.accept().await {
            Ok((stream, peer)) => {
                let (greeter, serve) = (greeter.clone(), serve.clone());
                tokio::spawn(async move {
                    if let Err(error) = talk(stream, &greeter, serve).await {
                        tracing::debug!(%peer, %error, "a connection of the cluster ended");
                    }
                });
            }
            Err(error) => {
                tracing::warn!(%error, "another recorder could not be let in");
                sleep(Duration::from_millis(100)).await;
            }
        }
    }
}

async fn talk(stream: TcpStream, greeter: &Greeter, serve: Arc<impl Serve>) -> io::Result<()> {
    let mut stream = timeout(PATIENCE, Stream::accept(stream, greeter)).await??;
    let mut next = read(&mut stream.reader(), MOST).await?;
    if let Ok(Head { say: Call::Visit, .. }) = serde_json::from_slice(&next.0) {
        serve.receive(stream.into_std().await?);
        return Ok(());
    }
    let (mut from, mut to) = stream.split();
    let (answers, mut frames) = mpsc::channel::<Pieces>(64);
    tokio::spawn(async move {
        while let Some(frame) = frames.recv().await {
            if frame.send(&mut to).await.is_err() {
                break;
            }
        }
    });
    loop {
        let (head, body) = next;
        let head: Head<serde_json::Value> = serde_json::from_slice(&head)?;
        let (serve, answers) = (serve.clone(), answers.clone());
        tokio::spawn(async move {
            let (answer, body) = match serde_json::from_value::<Call>(head.say) {
                Ok(call) => serve.answer(call, body).await,
                Err(error) => {
                    let what = format!("not known to this release: {error}");
                    (Answer::Failed { what }, Bytes::new())
                }
            };
            let _ = answers.send(frame(head.id, answer, body)).await;
        });
        next = read(&mut from, MOST).await?;
    }
}
