//! Serves a recording until it is killed or stopped:
//! `cargo run --release -p tidewire-server --example serve -- DIR 127.0.0.1:8080`

use std::sync::Arc;

use tidewire_server::{Server, ServerOptions};
use tidewire_store::{Store, StoreOptions};

fn main() -> Result<(), Box<dyn std::error::Error>> {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let [dir, address] = &arguments[..] else {
        return Err("give a folder and an address, such as 127.0.0.1:8080".into());
    };
    let store = Arc::new(Store::open(dir, StoreOptions::default())?);
    let options = ServerOptions { http: address.parse()?, ..ServerOptions::default() };
    let server = Server::start(store.clone(), options)?;
    println!("http://{}", server.address());
    tokio::runtime::Builder::new_current_thread().enable_all().build()?.block_on(async {
        let mut end = tokio::signal::unix::signal(tokio::signal::unix::SignalKind::terminate())?;
        tokio::select! {
            _ = end.recv() => Ok(()),
            interrupted = tokio::signal::ctrl_c() => interrupted,
        }
    })?;
    server.stop();
    Arc::into_inner(store).map_or(Ok(()), Store::close)?;
    Ok(())
}
