//! Makes this process obey the [settings of ROS 2](tidewire_ros::settings): the environment
//! variables that choose the domain, the range of discovery and the security of ROS 2 nodes.
//!
//! They apply only after [`obey`], as with `--ros`. The "reach" is the set of hosts that they let a
//! participant talk to. The "choices" are what the user's own options decide, such as `--peer`.

use std::ffi::OsStr;
use std::net::IpAddr;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};

use tidewire_bus::Backend;
use tidewire_bus::scope::Scope;
use tidewire_bus::select::is_ros_service;
use tidewire_qos::names::ros_topic;
use tidewire_ros::settings::{Choices, NamedNetwork, Resolved, Settings, SettingsError};

use super::bus::{self, Bus, Network};
use super::error::Remedy;
use super::{edition, output};

static OBEYS: AtomicBool = AtomicBool::new(false);
static ONLY_LISTENS: AtomicBool = AtomicBool::new(false);

/// From now on the settings apply. They are checked when the bus is joined, so a command that works
/// on files is never stopped.
pub fn obey() {
    OBEYS.store(true, Ordering::Relaxed);
}

/// The packages of the sourced workspace, unless its nodes can describe their types. All of them take
/// more memory than the few types that are asked for.
pub(crate) fn undescribed_packages() -> Vec<PathBuf> {
    // The releases are named in alphabetical order, and Iron brought the descriptions.
    if std::env::var("ROS_DISTRO").is_ok_and(|release| release.as_str() >= "iron") {
        return Vec::new();
    }
    std::env::var_os("AMENT_PREFIX_PATH").map(|prefixes| packages(&prefixes)).unwrap_or_default()
}

/// The folders of the packages with messages. Of two with the same name the first wins, as an
/// overlay does.
pub(crate) fn packages(prefixes: &OsStr) -> Vec<PathBuf> {
    let mut packages: Vec<PathBuf> = Vec::new();
    for prefix in std::env::split_paths(prefixes) {
        let entries = std::fs::read_dir(prefix.join("share")).into_iter().flatten().flatten();
        let mut in_prefix: Vec<PathBuf> =
            entries.map(|entry| entry.path()).filter(|dir| has_types(dir)).collect();
        in_prefix.retain(|dir| packages.iter().all(|known| known.file_name() != dir.file_name()));
        in_prefix.sort();
        packages.extend(in_prefix);
    }
    packages
}

fn has_types(package: &Path) -> bool {
    ["msg", "srv", "action"].iter().any(|kind| package.join(kind).is_dir())
}

/// Declares that this process publishes nothing that a robot would act on, so that it may answer
/// hosts that it has not named.
pub fn only_listen() {
    ONLY_LISTENS.store(true, Ordering::Relaxed);
}

/// Imposes the settings on all participants, if this process obeys them. It must come before the
/// first participant.
pub fn impose(network: &Network, qos: Option<&str>) -> anyhow::Result<()> {
    if !OBEYS.load(Ordering::Relaxed) {
        return Ok(());
    }
    let resolved = with_remedy(Settings::of_process().resolve(choices(network, qos)?))?;
    // Only the first call of a process takes effect, so the warnings are printed once.
    if resolved.scope.impose() {
        for warning in resolved.warnings {
            output::note(&format!("warning: {warning}"));
        }
    }
    Ok(())
}

/// The domain that the environment sets.
pub fn domain() -> anyhow::Result<Option<u16>> {
    with_remedy(Settings::of_process().domain())
}

/// Attaches the remedy that the error itself proposes.
pub fn with_remedy<T>(result: Result<T, SettingsError>) -> anyhow::Result<T> {
    result.or_else(|error| {
        let remedy = error.remedy();
        Err(error).remedy(remedy)
    })
}

/// What the options of a command or a node decide.
pub fn choices(network: &Network, qos: Option<&str>) -> anyhow::Result<Choices> {
    let has_security = match bus::profile(qos)? {
        Some(profile) => profile.security()?.is_some(),
        None => false,
    };
    Ok(Choices {
        network: named_network(network),
        has_security,
        backend: Backend::chosen()?,
        only_listens: ONLY_LISTENS.load(Ordering::Relaxed),
    })
}

/// Tells how far the interfaces and peers that the user has named lead.
fn named_network(network: &Network) -> NamedNetwork {
    let names: Vec<&String> = network.interfaces.iter().chain(&network.peers).collect();
    if names.is_empty() {
        NamedNetwork::None
    } else if names.iter().all(|name| is_loopback(name)) {
        NamedNetwork::ThisHost
    } else {
        NamedNetwork::OtherHosts
    }
}

fn is_loopback(name: &str) -> bool {
    name == "lo" || name.parse::<IpAddr>().is_ok_and(|address| address.is_loopback())
}

/// Says whom the settings let a participant reach, if that is unusual and no option replaces it.
pub fn unusual_reach(resolved: &Resolved, choices: Choices) -> Option<String> {
    let is_usual = resolved.scope == Scope::default() || choices.network != NamedNetwork::None;
    (!is_usual).then(|| format!("the variables of ROS 2 set the reach to {}", resolved.reach()))
}

/// Says how the settings may explain that a command misses a ROS 2 node.
pub fn explanation(bus: &Bus) -> Option<String> {
    let settings = Settings::of_process();
    let choices = choices(&bus.network, bus.qos.as_deref()).ok()?;
    let reach = match settings.resolve(choices) {
        Ok(resolved) => unusual_reach(&resolved, choices),
        Err(error) => return Some(format!("{error}; {}", error.remedy())),
    };

    let mut facts = Vec::new();
    if let Ok(Some(domain)) = settings.domain()
        && domain != bus.domain
    {
        facts.push(format!("ROS 2 nodes of this shell are in domain {domain}"));
    }
    facts.extend(reach);
    if facts.is_empty() {
        return None;
    }
    let hint = if OBEYS.load(Ordering::Relaxed) { "" } else { "; they apply here only with --ros" };
    Some(format!("{} ({settings}){hint}", facts.join(", and ")))
}

/// Whether ROS 2 nodes would listen to a topic of the bus.
pub fn is_ros_name(topic: &str) -> bool {
    ros_topic(topic).is_some() || is_ros_service(topic)
}

/// Whether a recording has ROS 2 topics. One that cannot be opened may have some.
pub fn may_have_ros_topics(dir: &Path) -> bool {
    match edition::open_reader(dir) {
        Ok(reader) => reader.topics().iter().any(|topic| is_ros_name(&topic.meta.name)),
        Err(_) => true,
    }
}
