//! `tidewire agent`: runs nodes for launchers on other hosts.

use std::net::SocketAddr;
use std::os::fd::OwnedFd;
use std::os::unix::net::UnixStream;
use std::os::unix::process::CommandExt;
use std::path::PathBuf;

use anyhow::Context;
use serde_json::json;
use tidewire_agent::{Key, Listener};

use crate::base::output::{self, shell_word};
use crate::base::{Activity, Remedy};
use crate::up::host_supervisor::session;

#[derive(Debug, clap::Args)]
#[command(
    after_help = "Examples:\n  tidewire agent --key edge.key\n  tidewire agent --key edge.key --listen 10.0.0.6 --dir /data\n\n\
                  Any holder of the key may run any program as this user. A launch file names the agent like this:\n  hosts: \
                  {edge: {agent: 10.0.0.6, key: edge.key}}"
)]
pub struct Args {
    /// File with the key, created if missing
    #[arg(long, value_name = "FILE", required_unless_present = "stdio")]
    pub key: Option<PathBuf>,
    /// Listen address; the default port is 7350
    #[arg(long, value_name = "ADDRESS", default_value = "127.0.0.1")]
    pub listen: String,
    /// Folder that nodes run in, and that gets their recordings and logs
    #[arg(long, value_name = "DIR", default_value = ".")]
    pub dir: PathBuf,
    /// Serve one launcher over standard input and output
    #[arg(long, hide = true, conflicts_with = "key")]
    pub stdio: bool,
}

pub fn run(args: &Args, json: bool) -> anyhow::Result<()> {
    let is_new = args.key.as_ref().is_some_and(|file| !file.exists());
    let key = args.key.as_deref().map(if is_new { Key::create } else { Key::read }).transpose()?;
    let entered =
        std::fs::create_dir_all(&args.dir).and_then(|()| std::env::set_current_dir(&args.dir));
    entered
        .with_context(|| format!("cannot work in {}", args.dir.display()))
        .remedy("name a folder that this user may write to")?;
    let Some((key, file)) = key.zip(args.key.as_ref()) else { return session::run() };
    let listener = Listener::open(&args.listen, &key)
        .remedy("name an address of this host, and a free port: --listen ADDRESS:PORT")?;
    let address = listener.address();
    tidewire_resources::host::delegate_cgroups();
    if json {
        output::say(&json!({ "listen": address, "key": file, "new_key": is_new }).to_string());
    } else {
        if is_new {
            output::say(&format!(
                "created the key {}: copy it to where `tidewire up` runs",
                shell_word(&file.display().to_string())
            ));
        }
        let only = if address.ip().is_loopback() {
            ", for this host only: name another address with --listen"
        } else {
            ""
        };
        output::say(&format!("listening on {address}{only}"));
        Activity::new("waiting for launchers").announce();
    }
    listener.serve(move |socket, from| {
        start_session(socket, from, json)
            .unwrap_or_else(|error| tracing::error!(%from, "{error:#}"))
    })
}

/// Each launcher gets a process of its own. It stops its nodes when its socket closes, as it does when this one ends.
fn start_session(socket: UnixStream, from: SocketAddr, json: bool) -> anyhow::Result<()> {
    let mut command = crate::base::process::self_command()?;
    command
        .args(["agent", "--stdio"])
        .stdin(OwnedFd::from(socket.try_clone()?))
        .stdout(OwnedFd::from(socket));
    let mut session = command.process_group(0).spawn().context("cannot serve a launcher")?;
    let log_event = move |what: &str| match json {
        true => output::say(&json!({ "launcher": from, "event": what }).to_string()),
        false => output::note(&format!("the launcher at {from} has {what}")),
    };
    log_event("come");
    std::thread::Builder::new()
        .name("session".into())
        .spawn(move || session.wait().map(|_| log_event("gone")))?;
    Ok(())
}
