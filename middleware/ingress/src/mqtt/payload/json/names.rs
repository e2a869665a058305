//! The names that gateways usually give their members. Case does not matter, and the preferred name comes first.

use serde_json::Value as Json;

use super::Object;

pub(super) const TIME: &[&str] =
    &["time", "timestamp", "ts", "@timestamp", "_time", "datetime", "date_time"];

/// These are times only beside a value, and only if they read as one: `t` may also be a temperature.
pub(super) const TIME_OF_VALUE: &[&str] = &["sourceTimestamp", "source_timestamp", "t"];

pub(super) const VALUE: &[&str] = &["value", "val", "v"];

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

/// Radio networks list here who has heard a message. The times in such a list are not those of its values.
pub(super) const RECEIVER_LIST: &[&str] =
    &["rx_metadata", "rxInfo", "gateways", "gws", "hotspots", "receivers", "baseStations"];

pub(super) fn is_among(name: &str, usual: &[&str]) -> bool {
    usual.iter().any(|usual| name.eq_ignore_ascii_case(usual))
}

/// Whether a member tells what or whom its object is about.
pub(super) fn is_identity(name: &str) -> bool {
    is_among(name, SIGNAL) || is_among(name, DEVICE)
}

/// Whether a text at this path tells how a device is, and not which one it is.
pub(super) fn is_state(path: &str) -> bool {
    [STATE, VALUE, QUALITY].iter().any(|usual| is_among(last_of(path), usual))
}

/// The members that have one of the usual names.
pub(super) fn members<'j>(
    object: &'j Object,
    usual: &'static [&'static str],
) -> impl Iterator<Item = (&'j str, &'j Json)> {
    usual.iter().filter_map(|usual| {
        let (name, value) = object.iter().find(|(name, _)| name.eq_ignore_ascii_case(usual))?;
        Some((name.as_str(), value))
    })
}

/// The member at a path. A name may itself have dots.
pub(super) fn at<'j>(object: &'j Object, path: &'j str) -> Option<(&'j str, &'j Json)> {
    if let Some(value) = object.get(path) {
        return Some((path, value));
    }
    let (first, rest) = path.split_once('.')?;
    let value = rest.split('.').try_fold(object.get(first)?, |value, name| match value {
        Json::Array(elements) => elements.get(name.parse::<usize>().ok()?),
        _ => value.get(name),
    })?;
    Some((path, value))
}

pub(super) fn last_of(path: &str) -> &str {
    path.rsplit_once('.').map_or(path, |(_, last)| last)
}

/// Joins two paths, of which either may be empty.
pub(super) fn join(outer: &str, inner: &str) -> String {
    let dot = if outer.is_empty() || inner.is_empty() { "" } else { "." };
    [outer, dot, inner].concat()
}
