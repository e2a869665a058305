//! `tidewire agent`: runs nodes on this host for launchers (`tidewire up`) on other hosts.
//!
//! The agent accepts connections from holders of a shared key. For each launcher it starts a
//! *session*: a process `tidewire agent --stdio`, which supervises that launcher's nodes.

use std::net::SocketAddr;
use std::os::fd::OwnedFd;
use std::os::unix::net::UnixStream;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};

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
    // The parser requires a key unless this process is a session.
    let Some(key_file) = &args.key else {
        enter(&args.dir)?;
        return session::run();
    };

    // The key comes first, because its path may be relative to the present working directory.
    let is_new_key = !key_file.exists();
    let key = if is_new_key { Key::create(key_file)? } else { Key::read(key_file)? };
    enter(&args.dir)?;

    let listener = Listener::open(&args.listen, &key)
        .remedy("name an address of this host, and a free port: --listen ADDRESS:PORT")?;
    let address = listener.address();
    tidewire_resources::host::delegate_cgroups();
    print_start(address, key_file, is_new_key, json);
    listener.serve(move |socket, from| {
        if let Err(error) = start_session(socket, from, json) {
            tracing::error!(%from, "{error:#}");
        }
    })
}

/// Makes `dir` the working directory, and creates it if it is missing.
fn enter(dir: &Path) -> anyhow::Result<()> {
    std::fs::create_dir_all(dir)
        .and_then(|()| std::env::set_current_dir(dir))
        .with_context(|| format!("cannot work in {}", dir.display()))
        .remedy("name a folder that this user may write to")
}

fn print_start(address: SocketAddr, key_file: &Path, is_new_key: bool, json: bool) {
    if json {
        output::say(
            &json!({ "listen": address, "key": key_file, "new_key": is_new_key }).to_string(),
        );
        return;
    }
    if is_new_key {
        let file = shell_word(&key_file.display().to_string());
        output::say(&format!("created the key {file}: copy it to where `tidewire up` runs"));
    }
    let hint = if address.ip().is_loopback() {
        ", for this host only: name another address with --listen"
    } else {
        ""
    };
    output::say(&format!("listening on {address}{hint}"));
    Activity::new("waiting for launchers").announce();
}

/// Starts the process that serves one launcher. The session stops its nodes when its socket closes,
/// which also happens when the agent ends.
fn start_session(socket: UnixStream, launcher: SocketAddr, json: bool) -> anyhow::Result<()> {
    let mut command = crate::base::process::self_command()?;
    command
        .args(["agent", "--stdio"])
        .stdin(OwnedFd::from(socket.try_clone()?))
        .stdout(OwnedFd::from(socket));
    let mut session = command.process_group(0).spawn().context("cannot serve a launcher")?;
    print_event(launcher, "come", json);

    std::thread::Builder::new().name("session".into()).spawn(move || {
        if session.wait().is_ok() {
            print_event(launcher, "gone", json);
        }
    })?;
    Ok(())
}

fn print_event(launcher: SocketAddr, event: &str, json: bool) {
    if json {
        output::say(&json!({ "launcher": launcher, "event": event }).to_string());
    } else {
        output::note(&format!("the launcher at {launcher} has {event}"));
    }
}
