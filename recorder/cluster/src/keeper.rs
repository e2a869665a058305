//! What has to be done from time to time.

use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use tidewire_store::Store;
use tidewire_store::agree::Member;
use tokio::task::block_in_place;
use tokio::time::{Instant, sleep};

use crate::cluster::Identity;
use crate::link::{Answer, Call, STRANGER};
use crate::raft::files;
use crate::raft::log::{Log, NEAR};
use crate::raft::repair::Repair;
use crate::voice::Voice;

const TICK: Duration = Duration::from_millis(500);

/// So much is carried out again after a crash, at most.
const SAVE: Duration = Duration::from_secs(5);

/// How often the others are asked whether they are there.
const WATCH: Duration = Duration::from_secs(3);

/// Pause between attempts to join.
const AGAIN: Duration = Duration::from_millis(300);

/// How long nobody needs to know that this recorder is not let in yet.
const QUIET: Duration = Duration::from_secs(5);

/// Is there while the recording has rows that no log has: those from before the cluster began.
const APART: &str = "apart.json";

/// Says that the recording has such rows.
pub fn set_apart(dir: &Path) -> std::io::Result<()> {
    files::write(&dir.join(APART), &true)
}

/// Whether it has. Nobody may join then.
pub fn is_apart(dir: &Path) -> bool {
    dir.join(APART).exists()
}

/// Writes down how far the recording has come, and lets go of the log before that. Who needs what is gone from the log
/// gets all files, with the rows from before the cluster.
pub async fn keep(voice: Arc<Voice>, store: Arc<Store>, log: Log, keep: u64, dir: PathBuf) {
    let raft = &voice.raft;
    let mut apart = is_apart(&dir);
    let (mut saved, mut watched) = (Instant::now(), Instant::now());
    let mut silent = BTreeMap::new();
    loop {
        sleep(TICK).await;
        if watched.elapsed() >= WATCH {
            watch(&voice, &mut silent).await;
            watched = Instant::now();
        }
        let now = raft.metrics().borrow().clone();
        if now.running_state.is_err() {
            return;
        }
        store.expect_packed(now.current_leader.is_some_and(|leader| leader != voice.me));
        finish_repair(&voice, &log, &dir);
        step_aside(&voice, &store).await;
        {
            let members = now.membership_config.membership();
            let is_news = |node: &u64, (from, _): &mut (String, String)| {
                members.get_node(node).is_some_and(|it| it.addr == *from)
            };
            voice.greeter.moved.lock().retain(is_news);
        }
        let index = |id: Option<openraft::LogId<u64>>| id.map(|id| id.index);
        let (applied, snapshot) = (index(now.last_applied), index(now.snapshot));
        if apart && now.purged.is_some() {
            apart = std::fs::remove_file(dir.join(APART)).is_err();
        }
        if applied > snapshot && (apart && snapshot.is_none() || saved.elapsed() >= SAVE) {
            saved = Instant::now();
            let _ = raft.trigger().snapshot().await;
            continue;
        }
        let old = if apart { snapshot } else { log.before(keep) };
        let reached = now.replication.unwrap_or_default();
        let free = log.free(|node| index(reached.get(&node).copied().flatten()));
        let old = old.min(Some(free));
        if let Some(old) = old.min(snapshot)
            && Some(old) > index(now.purged)
        {
            let _ = raft.trigger().purge_log(old).await;
        }
    }
}

fn finish_repair(voice: &Voice, log: &Log, dir: &Path) {
    let mut repair = voice.repair.lock();
    if repair.as_ref().is_some_and(|it| it.is_done(log.last())) && Repair::finish(dir).is_ok() {
        *repair = None;
        tracing::warn!("the log of this recorder is repaired");
    }
}

/// A recorder whose disk is full lets another one lead, if that one has room.
async fn step_aside(voice: &Voice, store: &Store) {
    let is_full = block_in_place(|| store.refusal().is_some());
    let others = if is_full { voice.members().await } else { Vec::new() };
    let able = |behind| {
        let able = |it: &&Member| it.votes && it.answers && !it.here && !it.full;
        others.iter().filter(able).any(|it| it.behind <= behind)
    };
    let aside = able(NEAR);
    voice.desk.close(aside);
    voice.raft.runtime_config().heartbeat(!aside);
    // Who has more than all others has to be able to lead.
    voice.raft.runtime_config().elect(!able(0) && voice.repair.lock().is_none());
}

/// Asks another recorder to let this one in.
async fn ask(
    voice: &Voice,
    dir: &Path,
    identity: &mut Identity,
    other: &str,
    address: &str,
) -> Result<(), String> {
    let peer = voice.peer(other);
    peer.call(Call::Tell, Bytes::new()).await.map_err(|error| match error.kind() {
        io::ErrorKind::ConnectionRefused => {
            "nobody listens there: start that recorder, or join another one".to_owned()
        }
        _ => error.to_string(),
    })?;
    // IMPORTANT: the cluster's name is on disk first. One that does not know it any more could join another cluster with
    // the log of this one.
    let cluster = voice.greeter.cluster.lock().clone().ok_or("it is joining a cluster itself")?;
    if identity.cluster.as_ref() != Some(&cluster) {
        identity.cluster = Some(cluster);
        identity.write(dir).map_err(|error| error.to_string())?;
    }
    let call = Call::Join { node: voice.me, address: address.to_owned() };
    match peer.call(call, Bytes::new()).await {
        Ok(Answer::Joined) => Ok(()),
        Ok(Answer::Failed { what }) => Err(what),
        Ok(other) => Err(format!("{other:?}")),
        Err(error) => Err(error.to_string()),
    }
}

/// Whoever names others as those to join wants to belong to them, not to a cluster that has this recorder alone.
async fn find_stranger(voice: &Voice, join: &[String]) -> Option<String> {
    for other in join {
        let error = voice.peer(other).call(Call::Tell, Bytes::new()).await.err();
        if error.is_some_and(|error| error.to_string() == STRANGER) {
            return Some(format!(
                "{other} belongs to another cluster, and this folder to one of its own: to join, start with an empty folder"
            ));
        }
    }
    None
}

/// Tells of recorders that fall silent, and of those that are back.
async fn watch(voice: &Voice, silent: &mut BTreeMap<String, u32>) {
    for Member { address, answers, here, .. } in voice.members().await {
        if answers {
            if silent.remove(&address).is_some_and(|times| times > 1) {
                tracing::warn!("{address} answers again");
            }
        } else if !here {
            let times = silent.entry(address.clone()).or_default();
            *times += 1;
            if *times == 2 {
                tracing::warn!(
                    "{address} does not answer; if it is gone for good: tidewire cluster remove {address}"
                );
            }
        }
    }
}

/// Asks the others until this recorder belongs to them, under the address that it has now.
pub async fn belong(
    voice: Arc<Voice>,
    dir: PathBuf,
    mut identity: Identity,
    address: String,
    join: Vec<String>,
) {
    let (begun, mut told, mut joined) = (Instant::now(), String::new(), false);
    loop {
        let members = voice.raft.server_metrics().borrow().membership_config.clone();
        let members = members.membership();
        let mut here = members.nodes().filter(|(_, node)| node.addr == address);
        let own = here.next().is_some_and(|(id, _)| *id == voice.me) && here.next().is_none();
        let counts = members.voter_ids().any(|voter| voter == voice.me);
        let others = members.nodes().filter(|(id, _)| **id != voice.me);
        let others: Vec<String> = others.map(|(_, node)| node.addr.clone()).collect();
        // They may have gone on without this one, which would not know it.
        joined |= own && others.is_empty();
        if own && counts && joined && members.get_joint_config().len() == 1 {
            *voice.refused.lock() = None;
            if others.is_empty() {
                *voice.wrong.lock() = find_stranger(&voice, &join).await;
            }
            if let Err(error) = identity.write(&dir) {
                tracing::error!(%error, "this recorder's address could not be written down");
            }
            tracing::info!(node = voice.me, recorders = members.nodes().count(), "in the cluster");
            return;
        }
        for other in join.iter().chain(&others) {
            let Err(what) = ask(&voice, &dir, &mut identity, other, &address).await else {
                joined = true;
                break;
            };
            // Others may still be starting.
            if told != what && begun.elapsed() > QUIET {
                tracing::warn!("{other} does not let this recorder in, it asks again: {what}");
                told.clone_from(&what);
            }
            *voice.refused.lock() = Some(format!("{other}: {what}"));
        }
        sleep(AGAIN).await;
    }
}
