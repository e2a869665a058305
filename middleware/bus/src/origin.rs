//! Where the samples of a proxy writer come from.
//!
//! A *site* is one of the places that bridges connect. A *collection point*, or point, is the
//! machine, robot or gateway that a sample comes from.
//!
//! A bridge publishes the samples of each remote writer through a proxy writer. The proxy names the
//! original's site and collection point in its USER_DATA, as `key=value;` pairs beside those of ROS
//! 2. Readers then report that point, and no bridge forwards the samples again.
//!
//! ```
//! use tidewire_bus::origin::{Origin, in_namespace, point_at};
//!
//! let origin = Origin { site: "robot1".into(), point: point_at("robot1", "/base") };
//! let mut qos = tidewire_qos::Qos::reliable();
//! origin.announce(&mut qos);
//! assert_eq!(qos.user_data, b"tidewiresite=robot1;tidewirepoint=robot1/base;");
//! assert_eq!(Origin::of(&qos), Some(origin));
//! assert_eq!(in_namespace("robot1", "rt/battery"), "rt/robot1/battery");
//! ```

use std::borrow::Cow;
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::sync::Arc;
use std::time::UNIX_EPOCH;

use tidewire_idl::{Guid, TypeHandle};
use tidewire_qos::Qos;
use tidewire_qos::names::ros_topic;

use crate::error::BusError;
use crate::participant::{Participant, RawTopic};
use crate::writer::RawWriter;

/// The participant of every bridge has a name that begins with this.
pub const BRIDGE_PREFIX: &str = "tidewire-bridge:";

// ROS 2 ignores the whole USER_DATA, and with it the type hash, unless all keys are alphanumeric.
const SITE_KEY: &str = "tidewiresite=";
const POINT_KEY: &str = "tidewirepoint=";
const RECORDING_KEY: &str = "tidewirerecording=";

/// A sample's key may name its point. A writer whose own point is `<site>/*` asks readers to put
/// that site before such names.
const ANY_KEY_POINT: &str = "/*";

/// The site and the collection point that a proxy writer stands for.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Origin {
    /// The site where the samples were written. It is empty for [`Origin::local`].
    pub site: String,
    /// What readers report as the collection point. If it is empty, they report the participant's
    /// name.
    pub point: String,
}

/// A program that forwards a topic to other sites.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Relay {
    /// The name of its participant.
    pub name: Arc<str>,
    /// Whether it shares memory with this participant.
    pub is_local: bool,
}

impl Origin {
    /// An origin that only keeps bridges from forwarding a writer's samples.
    pub fn local() -> Self {
        Self::default()
    }

    /// The origin that a writer with this QoS announces.
    pub fn of(qos: &Qos) -> Option<Self> {
        let site = find_value(&qos.user_data, SITE_KEY)?;
        let point = find_value(&qos.user_data, POINT_KEY).unwrap_or_default();
        Some(Self { site, point })
    }

    /// Adds this origin to the USER_DATA, in place of an earlier one.
    pub fn announce(&self, qos: &mut Qos) {
        remove_entries(qos, &[SITE_KEY, POINT_KEY]);
        qos.user_data.extend(format!("{SITE_KEY}{};", escape(&self.site)).bytes());
        if !self.point.is_empty() {
            qos.user_data.extend(format!("{POINT_KEY}{};", escape(&self.point)).bytes());
        }
    }

    /// Takes the origin out of the USER_DATA, and leaves the rest.
    pub fn remove(qos: &mut Qos) {
        qos.user_data = without_entries(&qos.user_data, &[SITE_KEY, POINT_KEY, RECORDING_KEY]);
    }
}

/// Identifies the folder of a recording among all that programs on a bus may have open.
///
/// A writer with an [`Origin`] announces it if that recording has its samples anyway: a replay of
/// the recording, or a bridge that hands its samples over. The folder's recorder then leaves them
/// out.
#[doc(hidden)]
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RecordingMark(String);

impl RecordingMark {
    /// Containers may see the folder under different paths, so the mark does not depend on that.
    pub fn of_folder(dir: &Path) -> std::io::Result<Self> {
        let folder = std::fs::metadata(dir)?;
        let created = folder.created().ok().and_then(|time| time.duration_since(UNIX_EPOCH).ok());
        let created_ns = created.unwrap_or_default().as_nanos();
        Ok(Self(format!("{:x}-{:x}-{created_ns:x}", folder.dev(), folder.ino())))
    }

    pub(crate) fn of(qos: &Qos) -> Option<Self> {
        find_value(&qos.user_data, RECORDING_KEY).map(Self)
    }

    /// Adds this mark to the USER_DATA, in place of an earlier one.
    pub fn announce(&self, qos: &mut Qos) {
        remove_entries(qos, &[RECORDING_KEY]);
        qos.user_data.extend(format!("{RECORDING_KEY}{};", self.0).bytes());
    }
}

/// Tells the type of a writer from those of its participant's other writers on the topic, which in a
/// bridge or a replay may have other versions. `None` if it has neither a hash nor another site.
pub(crate) fn version_key(topic: &str, qos: &Qos) -> Option<String> {
    let site = || Origin::of(qos).map(|origin| origin.site).filter(|site| !site.is_empty());
    let version = qos.ros_type_hash().map(str::to_owned).or_else(site)?;
    Some(format!("{topic}\n{version}"))
}

/// Removes the entries of some keys, and ends the last one that is left, so that another can follow.
fn remove_entries(qos: &mut Qos, keys: &[&str]) {
    qos.user_data = without_entries(&qos.user_data, keys);
    if qos.user_data.last().is_some_and(|last| *last != b';') {
        qos.user_data.push(b';');
    }
}

fn without_entries(user_data: &[u8], keys: &[&str]) -> Vec<u8> {
    let entries = user_data.split_inclusive(|byte| *byte == b';');
    let kept = entries.filter(|entry| !keys.iter().any(|key| entry.starts_with(key.as_bytes())));
    kept.flatten().copied().collect()
}

/// The value of the first entry that begins with `key`, which includes the `=`.
fn find_value(user_data: &[u8], key: &str) -> Option<String> {
    let mut entries = user_data.split(|byte| *byte == b';');
    let value = entries.find_map(|entry| entry.strip_prefix(key.as_bytes()))?;
    Some(unescape(&String::from_utf8_lossy(value)))
}

/// Percent-encodes the `;` that would end an entry.
fn escape(text: &str) -> String {
    text.replace('%', "%25").replace(';', "%3B")
}

fn unescape(text: &str) -> String {
    text.replace("%3B", ";").replace("%25", "%")
}

/// What other sites call a collection point of `site`. A name that begins with the site already, as
/// in launch files, stays.
pub fn point_at(site: &str, point: &str) -> String {
    let point = point.trim_start_matches('/');
    if is_at(site, point) {
        point.to_owned()
    } else if point.is_empty() {
        site.to_owned()
    } else {
        format!("{site}/{point}")
    }
}

/// Whether a collection point is called `site` or `site/…`.
#[doc(hidden)]
pub fn is_at(site: &str, point: &str) -> bool {
    point.strip_prefix(site).is_some_and(|rest| rest.is_empty() || rest.starts_with('/'))
}

/// The point for a proxy writer whose keys name points that another site has, too. It makes
/// [`point_of_key`] tell them apart by their site.
pub fn any_point_at(site: &str) -> String {
    format!("{site}{ANY_KEY_POINT}")
}

/// The collection point of a sample whose key names `key_point`. The site is put before it if
/// `writer_point` comes from [`any_point_at`].
pub fn point_of_key<'a>(writer_point: &str, key_point: &'a str) -> Cow<'a, str> {
    match writer_point.strip_suffix(ANY_KEY_POINT) {
        Some(site) => point_at(site, key_point).into(),
        None => key_point.into(),
    }
}

/// The name of a topic in the namespace of a site.
pub fn in_namespace(site: &str, topic: &str) -> String {
    match ros_topic(topic) {
        Some(name) => format!("rt/{}{name}", ros_namespace(site)),
        None => format!("{site}/{topic}"),
    }
}

/// The reverse of [`in_namespace`]. It is `None` for a topic outside that namespace.
pub fn out_of_namespace(site: &str, topic: &str) -> Option<String> {
    match ros_topic(topic) {
        Some(name) => {
            // The name of a ROS 2 topic begins with a slash.
            let rest = name[1..].strip_prefix(&ros_namespace(site))?.strip_prefix('/')?;
            Some(format!("rt/{rest}"))
        }
        None => Some(topic.strip_prefix(site)?.strip_prefix('/')?.to_owned()),
    }
}

/// Names in ROS 2 have no hyphen, and do not begin with a digit.
fn ros_namespace(site: &str) -> String {
    let prefix = if site.starts_with(|first: char| first.is_ascii_digit()) { "site_" } else { "" };
    format!("{prefix}{}", site.replace('-', "_"))
}

impl Participant {
    /// A raw writer that announces an origin. RustDDS has no USER_DATA, so there only this host
    /// learns it.
    #[doc(hidden)]
    pub fn proxy_writer(
        &self,
        topic: &RawTopic,
        ty: Option<&TypeHandle>,
        qos: &Qos,
        origin: &Origin,
    ) -> Result<RawWriter, BusError> {
        let writer = RawWriter::proxy(&self.core, topic, ty, qos, origin)?;
        self.core.points.set_origin(writer.guid(), origin.clone().into());
        Ok(writer)
    }

    /// The origin that a writer announces, or has announced.
    #[doc(hidden)]
    pub fn origin_of(&self, writer: &Guid) -> Option<Arc<Origin>> {
        self.core.origin(writer).map(|known| known.origin)
    }

    /// The recording that has a writer's samples anyway, as the writer announces.
    #[doc(hidden)]
    pub fn recording_of(&self, writer: &Guid) -> Option<RecordingMark> {
        self.core.origin(writer)?.recording
    }

    /// The bridges that forward a topic to other sites, as far as discovery has found them.
    #[doc(hidden)]
    pub fn relays_of(&self, topic: &str) -> Vec<Relay> {
        let core = &self.core;
        let relay = |prefix| Relay {
            name: core.participant_name(&prefix),
            is_local: core.is_local(&prefix),
        };
        core.followers.relays_of(core, topic).into_iter().map(relay).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_origin_leaves_other_user_data_alone_and_keeps_any_text() {
        let origin = Origin { site: "a-1".into(), point: "a-1/x;y=%3B Öl".into() };
        let mut qos = Qos::reliable();
        qos.set_ros_type_hash("RIHS01_ab");
        let before = qos.clone();
        Origin::local().announce(&mut qos);
        assert_eq!(Origin::of(&qos), Some(Origin::local()));
        origin.announce(&mut qos);
        assert_eq!(Origin::of(&qos), Some(origin));
        assert_eq!(qos.ros_type_hash(), Some("RIHS01_ab"));
        Origin::remove(&mut qos);
        assert_eq!(qos, before);
        assert_eq!(Origin::of(&qos), None);
    }

    #[test]
    fn a_point_names_its_site_once() {
        for (point, expected) in [
            ("/base", "r1/base"),
            ("r1/base", "r1/base"),
            ("/r1/base", "r1/base"),
            ("r10/base", "r1/r10/base"),
            ("/", "r1"),
        ] {
            assert_eq!(point_at("r1", point), expected);
        }
        assert_eq!(point_of_key("r1/driver", "pump"), "pump");
        assert_eq!(point_of_key(&any_point_at("r1"), "pump"), "r1/pump");
    }

    #[test]
    fn namespaces_are_valid_in_ros_and_reversible() {
        for (site, topic, expected) in [
            ("agv-7", "rt/a/b", "rt/agv_7/a/b"),
            ("7", "rt/a", "rt/site_7/a"),
            ("agv-7", "level", "agv-7/level"),
        ] {
            assert_eq!(in_namespace(site, topic), expected);
            assert_eq!(out_of_namespace(site, expected).as_deref(), Some(topic));
        }
        assert_eq!(out_of_namespace("r1", "rt/r10/a"), None);
    }
}
