//! Converts the payload of an MQTT message to rows.
//!
//! The mapping gives each topic a *route* (table, tags and field name) and a *layout* (how to read
//! its payloads). The formats are `json`, `lines`, a bare `value` and `sparkplug`, and `detect`
//! guesses one if the layout names none. Each hands its result to `rows`, which makes it valid and
//! gives it a time.
//!
//! JSON and Sparkplug go through `signals` first. With `turns`, `collisions` and `revisions`, that
//! keeps different values of one series and time from replacing each other.

mod collisions;
mod detect;
mod hashing;
mod json;
mod lines;
mod quality;
mod repair;
mod revisions;
mod rows;
mod signals;
mod sparkplug;
mod time;
mod turns;
mod value;

use std::borrow::Cow;
use std::sync::Arc;

use serde_json::Value as Json;
use tidewire_idl::TypeRegistry;
use tidewire_types::line::ScalarRef;

pub(super) use rows::EmitRow;
pub(super) use sparkplug::SparkplugDecoder;

use super::mapping::{PayloadLayout, TopicMapping};
use super::pattern::Route;
use super::stats::{BrokerCounter, BrokerStats};
use super::{MqttOptions, PayloadFormat};
use crate::line::LineMap;
use crate::{IngressError, IngressOptions, Reject};
use detect::detect_format;
use rows::{RowEmitter, TimeHistory};

/// The name of a bare value, unless the pattern gives one.
const VALUE_FIELD: &str = "value";

/// A payload in which more than one of this many bytes is no UTF-8 is taken for binary.
const MIN_BYTES_PER_LATIN1: usize = 5;

/// The name and the value of a field.
type Field<'a> = (Cow<'a, str>, ScalarRef<'a>);
type Fields<'a> = Vec<Field<'a>>;

/// Decodes the messages of one broker, and remembers what later ones depend on.
pub(super) struct PayloadDecoder<'a> {
    options: &'a IngressOptions,
    mapping: TopicMapping,
    times: TimeHistory,
    text: TextDecoder,
    pub sparkplug: SparkplugDecoder,
    stats: Arc<BrokerStats>,
}

#[derive(Debug)]
pub(super) struct DecodeOutcome {
    /// Why the message, or a part of it, has no row.
    pub reject: Option<Reject>,
    /// Whether it is a birth or death of Sparkplug that later messages depend on, so that it must
    /// be restored after a restart.
    pub changes_births: bool,
}

impl<'a> PayloadDecoder<'a> {
    /// `filters` are the subscriptions that the messages come from.
    pub fn new(
        mqtt: &MqttOptions,
        filters: &[String],
        options: &'a IngressOptions,
        stats: Arc<BrokerStats>,
    ) -> Result<Self, IngressError> {
        Ok(Self {
            options,
            mapping: TopicMapping::load(mqtt)?,
            times: TimeHistory::default(),
            text: TextDecoder::new(options)?,
            sparkplug: SparkplugDecoder::new(!mqtt.no_rebirth, filters, options.max_frame),
            stats,
        })
    }

    /// Passes the rows of a message to `emit`. `now` is its arrival, in ns since the Unix epoch.
    pub fn decode(
        &mut self,
        topic: &str,
        payload: &[u8],
        now: i64,
        emit: EmitRow<'_>,
    ) -> DecodeOutcome {
        let (route, layout) = self.mapping.find(topic);
        let mut rows =
            RowEmitter::new(topic, now, self.options, &mut self.times, &self.stats, emit);
        rows.replaces_same_time = layout.replaces_same_time;

        let is_sparkplug = match layout.payload {
            None => topic.starts_with(sparkplug::PREFIX),
            Some(format) => format == PayloadFormat::Sparkplug,
        };
        if is_sparkplug {
            let result = self.sparkplug.decode(payload, &self.mapping, &mut rows);
            let changes_births = matches!(result, Ok(true));
            DecodeOutcome { reject: rows.finish(result.err()), changes_births }
        } else {
            let result = self.text.decode(payload, route, layout, &mut rows);
            DecodeOutcome { reject: rows.finish(result.err()), changes_births: false }
        }
    }
}

/// Decodes the formats that are text: JSON, line protocol and bare values.
struct TextDecoder {
    observed: json::ObservedLayouts,
    line_map: LineMap,
}

impl TextDecoder {
    fn new(options: &IngressOptions) -> Result<Self, IngressError> {
        // Lines from a broker always become rows, so the map only parses them and needs no types.
        let untyped = IngressOptions { precision: options.precision, ..IngressOptions::default() };
        let line_map = LineMap::new(&untyped, &TypeRegistry::new())?;
        Ok(Self { observed: json::ObservedLayouts::default(), line_map })
    }

    fn decode(
        &mut self,
        payload: &[u8],
        route: Option<Route<'_>>,
        layout: &PayloadLayout,
        rows: &mut RowEmitter<'_>,
    ) -> Result<(), Reject> {
        // An empty payload only deletes a retained message.
        if payload.is_empty() {
            rows.stats.add(BrokerCounter::Ignored, 1);
            return Ok(());
        }

        let text = decode_text(payload, rows)?;
        let text = without_padding(&text);
        let format = layout.payload.unwrap_or_else(|| detect_format(text));
        if format == PayloadFormat::Line {
            return lines::decode(text, &route.unwrap_or_default(), layout, &self.line_map, rows);
        }

        // Unlike a line, the other formats name no table and series, so the topic must.
        let needs_topic_tag = route.is_none() || layout.keeps_topic;
        let mut route = route.unwrap_or_default().or_first_level(rows.topic);
        if needs_topic_tag {
            route.add_topic_tag(rows.topic);
        }
        if format == PayloadFormat::Json {
            json::decode(text, &route, layout, &mut self.observed, rows)
        } else {
            value::decode(text, &route, rows)
        }
    }
}

/// Returns a payload as text. Bytes that are no UTF-8 are read as Latin-1, in which older devices
/// send a degree sign or an umlaut.
fn decode_text<'p>(payload: &'p [u8], rows: &RowEmitter<'_>) -> Result<Cow<'p, str>, Reject> {
    let error = match std::str::from_utf8(payload) {
        Ok(text) => return Ok(text.into()),
        Err(error) => error,
    };

    let mut text = String::with_capacity(payload.len());
    let mut invalid_bytes = 0;
    for chunk in payload.utf8_chunks() {
        text.push_str(chunk.valid());
        text.extend(chunk.invalid().iter().copied().map(char::from));
        invalid_bytes += chunk.invalid().len();
    }
    let has_controls =
        without_padding(&text).contains(|c: char| c.is_control() && !c.is_whitespace());
    if has_controls || invalid_bytes * MIN_BYTES_PER_LATIN1 > payload.len() {
        let position = error.valid_up_to() + 1;
        return Err(Reject::malformed(format!("byte {position} of the payload is not UTF-8")));
    }

    rows.stats.add_and_warn(BrokerCounter::NotUtf8, 1, || {
        format!("`{}` has bytes that are no UTF-8, which are read as Latin-1", rows.topic)
    });
    Ok(text.into())
}

/// Removes a byte-order mark, white space around a text, and the NUL that C programs tend to send.
fn without_padding(text: &str) -> &str {
    text.trim_start_matches('\u{feff}').trim_end_matches('\0').trim_ascii()
}

/// Returns the field for a value that has no name in its payload.
fn value_name<'a>(route: &'a Route<'_>) -> &'a str {
    if route.field.is_empty() { VALUE_FIELD } else { &route.field }
}

pub(super) fn to_json(value: &ScalarRef<'_>) -> Json {
    match value {
        ScalarRef::Number(number) => Json::from(*number),
        ScalarRef::Integer(number) => Json::from(*number),
        ScalarRef::UnsignedInteger(number) => Json::from(*number),
        ScalarRef::Flag(flag) => Json::from(*flag),
        ScalarRef::Text(text) => Json::from(&**text),
    }
}

#[cfg(test)]
mod tests;
