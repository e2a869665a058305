//! The names that gateways usually give the members of their JSON, and the look-up of members.
//!
//! Without a mapping, these names are how the meaning of a member is guessed. Case does not matter,
//! and the preferred name of each list comes first. A *path* has dots between nested members.

use serde_json::Value as Json;

use super::Object;

/// These hold the time of their object.
pub(super) const TIME: &[&str] =
    &["time", "timestamp", "ts", "@timestamp", "_time", "datetime", "date_time"];

/// These are times only beside a value, and only if they read as one: `t` may also be a
/// temperature.
pub(super) const TIME_OF_VALUE: &[&str] = &["sourceTimestamp", "source_timestamp", "t"];

/// These hold the value of a signal, as in `{"id": "flow", "value": 1.5}`.
pub(super) const VALUE: &[&str] = &["value", "val", "v"];

/// These tell whether the value beside them can be trusted.
pub(super) const QUALITY: &[&str] =
    &["quality", "qualityCode", "qc", "q", "statusCode", "status_code", "status"];

/// These describe a value, even if they are numbers.
pub(super) const METADATA: &[&str] = &["type", "dataType", "data_type", "unit"];

/// These are readings, even if they are texts.
const STATE: &[&str] = &["state", "mode"];

/// These tell which signal an element is.
pub(super) const SIGNAL: &[&str] = &[
    "id",
    "tag",
    "tagName",
    "tag_name",
    "tagId",
    "tag_id",
    "name",
    "key",
    "nodeId",
    "node_id",
    "signal",
    "metric",
    "variable",
    "sensor",
    "sensorId",
    "sensor_id",
    "channel",
    "address",
    "register",
];

/// These tell which device an object comes from.
pub(super) const DEVICE: &[&str] = &[
    "device",
    "deviceId",
    "device_id",
    "deviceName",
    "device_name",
    "devEui",
    "dev_eui",
    "machine",
    "machineId",
    "machine_id",
    "meter",
    "asset",
    "serial",
    "mac",
    "gatewayId",
    "gateway_id",
    "publisherId",
    "dataSetWriterId",
];

/// These differ from one delivery of a value to the next.
pub(super) const BOOKKEEPING: &[&str] = &[
    "messageId",
    "message_id",
    "msgId",
    "msg_id",
    "messageType",
    "uuid",
    "seq",
    "serverTimestamp",
    "received_at",
];

/// A list of such a name says nothing about its elements, so their fields do not begin with it.
pub(super) const PLAIN_LIST: &[&str] = &[
    "values",
    "vals",
    "tags",
    "metrics",
    "signals",
    "readings",
    "measurements",
    "samples",
    "records",
    "items",
    "points",
    "datapoints",
    "variables",
    "messages",
    "history",
    "batch",
    "data",
    "payload",
    "body",
    "all",
    "d",
];

/// Radio networks list here who has heard a message. The times in such a list are not those of its
/// values.
pub(super) const RECEIVER_LIST: &[&str] =
    &["rx_metadata", "rxInfo", "gateways", "gws", "hotspots", "receivers", "baseStations"];

pub(super) fn is_among(name: &str, usual: &[&str]) -> bool {
    usual.iter().any(|usual| name.eq_ignore_ascii_case(usual))
}

pub(super) fn is_among_any(name: &str, lists: &[&[&str]]) -> bool {
    lists.iter().any(|usual| is_among(name, usual))
}

/// Whether a member tells what or whom its object is about.
pub(super) fn is_identity(name: &str) -> bool {
    is_among(name, SIGNAL) || is_among(name, DEVICE)
}

/// Whether a text at this path tells how a device is, and not which one it is.
pub(super) fn is_state(path: &str) -> bool {
    is_among_any(last_name(path), &[STATE, VALUE, QUALITY])
}

/// Returns the name and the value of each member with one of the `usual` names, the preferred
/// first.
pub(super) fn members<'j>(
    object: &'j Object,
    usual: &'static [&'static str],
) -> impl Iterator<Item = (&'j str, &'j Json)> {
    usual.iter().filter_map(|usual| {
        let (name, value) = object.iter().find(|(name, _)| name.eq_ignore_ascii_case(usual))?;
        Some((name.as_str(), value))
    })
}

/// Returns the preferred member with a name of [`VALUE`].
pub(super) fn value_member(object: &Object) -> Option<(&str, &Json)> {
    members(object, VALUE).next()
}

/// Returns the member at a path, together with that path. A number in it is an index into an array.
pub(super) fn member_at<'j>(object: &'j Object, path: &'j str) -> Option<(&'j str, &'j Json)> {
    // A name may itself have dots, so the whole path is tried first.
    if let Some(value) = object.get(path) {
        return Some((path, value));
    }

    let (first, rest) = path.split_once('.')?;
    let mut value = object.get(first)?;
    for name in rest.split('.') {
        value = match value {
            Json::Array(elements) => elements.get(name.parse::<usize>().ok()?)?,
            _ => value.get(name)?,
        };
    }
    Some((path, value))
}

/// Returns `rpm` for the path `motor.rpm`.
pub(super) fn last_name(path: &str) -> &str {
    path.rsplit_once('.').map_or(path, |(_, last)| last)
}

/// Joins two paths, of which either may be empty.
pub(super) fn join(outer: &str, inner: &str) -> String {
    let dot = if outer.is_empty() || inner.is_empty() { "" } else { "." };
    [outer, dot, inner].concat()
}
