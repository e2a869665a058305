//! Settings of the middleware below ROS 2. Tidewire cannot apply most of them, but must not send
//! where they keep a node from sending.
//!
//! Each `check_` function fails if it finds such a setting. Fast DDS, the default middleware, also
//! reads an environment file in JSON and profiles in XML. The profiles are only searched for
//! telling elements, and not parsed.

use tidewire_bus::Backend;

use super::{
    CYCLONEDDS_URI, DISCOVERY_SERVER, EASY_MODE, FASTDDS_ENVIRONMENT, FASTDDS_PROFILES,
    FASTDDS_TRANSPORTS, FASTRTPS_PROFILES, RMW_IMPLEMENTATION, Settings, SettingsError,
};

/// Fast DDS 3 and 2 also load these files from the working directory.
const PROFILES_IN_WORKING_DIRECTORY: [&str; 2] =
    ["DEFAULT_FASTDDS_PROFILES.xml", "DEFAULT_FASTRTPS_PROFILES.xml"];

/// The elements of a Fast DDS profile that can keep a participant from a host of its network.
const NETWORK_ELEMENTS: [&str; 13] = [
    "<interfaceWhiteList",
    "<allowlist",
    "<blocklist",
    "<TTL",
    "<initialPeersList",
    "<metatrafficUnicastLocatorList",
    "<metatrafficMulticastLocatorList",
    "<discoveryServersList",
    "<ignoreParticipantFlags",
    "<static_edp_xml_config",
    "<portBase",
    "<domainIDGain",
    "<partition",
];

/// A file of Fast DDS that has a default profile, without comments and white space.
struct FastDdsProfile {
    /// The file, and the variable that names it.
    origin: String,
    text: String,
}

/// Fails if the nodes use neither the discovery nor the transport that DDS vendors have in common.
pub(super) fn check_is_reachable(settings: &Settings) -> Result<(), SettingsError> {
    let rmw = implementation(settings);
    if rmw.contains("zenoh") || rmw.contains("iceoryx") {
        return Err(SettingsError::NotDds { setting: settings.assignment(RMW_IMPLEMENTATION) });
    }
    if !is_fast_dds(settings) {
        return Ok(());
    }

    for name in [DISCOVERY_SERVER, EASY_MODE] {
        if let Some(setting) = fast_dds_assignment(settings, name) {
            return Err(SettingsError::DiscoveryServer { setting });
        }
    }
    Ok(())
}

/// The assignment of a variable of Fast DDS, if it has a value. Its environment file goes before
/// the environment.
fn fast_dds_assignment(settings: &Settings, name: &str) -> Option<String> {
    match in_environment_file(settings, name) {
        Some(value) if value.is_empty() => None,
        Some(value) => {
            Some(format!("{name}={value} in {}", settings.assignment(FASTDDS_ENVIRONMENT)))
        }
        None => settings.get(name).is_some().then(|| settings.assignment(name)),
    }
}

/// The value of a variable in the environment file. Like Fast DDS, this goes on without a file that
/// cannot be read.
fn in_environment_file(settings: &Settings, name: &str) -> Option<String> {
    let bytes = std::fs::read(settings.get(FASTDDS_ENVIRONMENT)?).ok()?;
    let variables: serde_json::Value = serde_json::from_slice(&bytes).ok()?;
    variables[name].as_str().map(str::to_owned)
}

/// Fails if the nodes may reach less than their subnet, in a way that `backend` would not follow.
pub(super) fn check_is_unrestricted(
    settings: &Settings,
    backend: Backend,
) -> Result<(), SettingsError> {
    let follows_uri = implementation(settings).contains("cyclonedds");
    if follows_uri && settings.get(CYCLONEDDS_URI).is_some() && backend != Backend::Cyclone {
        return Err(SettingsError::NeedsCyclone { setting: settings.assignment(CYCLONEDDS_URI) });
    }

    if is_fast_dds(settings)
        && !has_udp_transport(settings)
        && let Some(setting) = fast_dds_assignment(settings, FASTDDS_TRANSPORTS)
    {
        return Err(SettingsError::Transport { setting });
    }

    for profile in fast_dds_profiles(settings) {
        if let Some(element) = profile.network_element() {
            return Err(SettingsError::ProfileNetwork { origin: profile.origin, element });
        }
    }
    Ok(())
}

/// Fails if the nodes have credentials that are not in a keystore.
pub(super) fn check_is_plain(settings: &Settings) -> Result<(), SettingsError> {
    match fast_dds_profiles(settings).into_iter().find(|profile| profile.text.contains("dds.sec."))
    {
        Some(profile) => Err(SettingsError::ProfileSecurity { origin: profile.origin }),
        None => Ok(()),
    }
}

fn implementation(settings: &Settings) -> &str {
    settings.get(RMW_IMPLEMENTATION).unwrap_or("rmw_fastrtps_cpp")
}

fn is_fast_dds(settings: &Settings) -> bool {
    implementation(settings).starts_with("rmw_fast")
}

fn has_udp_transport(settings: &Settings) -> bool {
    let in_file = in_environment_file(settings, FASTDDS_TRANSPORTS);
    let value = in_file.as_deref().or(settings.get(FASTDDS_TRANSPORTS)).unwrap_or("DEFAULT");
    // Options follow a question mark.
    matches!(value.split('?').next(), Some("DEFAULT" | "UDPv4"))
}

/// The profiles that nodes would load. Like them, it goes on without a file that cannot be read.
fn fast_dds_profiles(settings: &Settings) -> Vec<FastDdsProfile> {
    let mut profiles = Vec::new();
    if !is_fast_dds(settings) {
        return profiles;
    }
    for name in [FASTDDS_PROFILES, FASTRTPS_PROFILES] {
        if let Some(path) = settings.get(name) {
            profiles.extend(FastDdsProfile::read(path, settings.assignment(name)));
        }
    }
    for path in PROFILES_IN_WORKING_DIRECTORY {
        profiles.extend(FastDdsProfile::read(path, format!("./{path}")));
    }
    profiles
}

impl FastDdsProfile {
    /// Reads a file; `None` if that fails, or if it has no default profile.
    fn read(path: &str, origin: String) -> Option<Self> {
        let bytes = std::fs::read(path).ok()?;
        let text = without_comments(&String::from_utf8_lossy(&bytes));
        let text: String = text.split_whitespace().collect();
        // ROS 2 creates its participants from the default profile, and so its endpoints unless a
        // profile names their topic.
        text.contains("is_default_profile").then_some(Self { origin, text })
    }

    /// The first element that changes whom a participant reaches.
    fn network_element(&self) -> Option<&'static str> {
        let has = |part: &str| self.text.contains(part);
        if has("<discoveryProtocol>") && !has("<discoveryProtocol>SIMPLE<") {
            return Some("discoveryProtocol");
        }
        // Many profiles replace the transports only to turn shared memory off.
        if has("<useBuiltinTransports>false") && !has("<type>UDPv4<") {
            return Some("useBuiltinTransports");
        }
        if has("<builtinTransports") && !has(">DEFAULT</builtin") && !has(">UDPv4</builtin") {
            return Some("builtinTransports");
        }

        let element = NETWORK_ELEMENTS.into_iter().find(|element| has(element))?;
        Some(element.trim_start_matches('<'))
    }
}

fn without_comments(xml: &str) -> String {
    let mut kept = String::new();
    let mut rest = xml;
    while let Some((before, comment)) = rest.split_once("<!--") {
        kept.push_str(before);
        rest = comment.split_once("-->").map_or("", |(_, after)| after);
    }
    kept + rest
}
