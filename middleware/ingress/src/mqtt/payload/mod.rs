//! Converts messages to rows.

mod collisions;
mod json;
mod quality;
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

pub(super) use rows::Emit;
pub(super) use sparkplug::Sparkplug;

use super::mapping::{Layout, Mapping, QualityRule};
use super::pattern::Route;
use super::stats::{BrokerStats, Count};
use super::{MqttOptions, PayloadFormat};
use crate::line::{LineMap, scalar};
use crate::{IngressError, IngressOptions, Reason, Reject};
use quality::Quality;
use rows::{Rows, Times};

/// The name of a bare value, unless the pattern gives one.
const VALUE_FIELD: &str = "value";

type Field<'a> = (Cow<'a, str>, ScalarRef<'a>);
type Fields<'a> = Vec<Field<'a>>;

pub(super) struct Decoder<'a> {
    options: &'a IngressOptions,
    mapping: Mapping,
    observed: json::Observed,
    lines: LineMap,
    times: Times,
    pub sparkplug: Sparkplug,
    stats: Arc<BrokerStats>,
}

/// The outcome of one message.
#[derive(Debug, Default)]
pub(super) struct Decoded {
    /// Why it, or the first of its parts, has no row.
    pub reject: Option<Reject>,
    /// Whether later messages depend on it, so that it must be restored after a restart.
    pub is_state: bool,
}

impl<'a> Decoder<'a> {
    /// `filters` are the subscriptions that the messages come from.
    pub fn new(
        mqtt: &MqttOptions,
        filters: &[String],
        options: &'a IngressOptions,
        stats: Arc<BrokerStats>,
    ) -> Result<Self, IngressError> {
        let untyped = IngressOptions { precision: options.precision, ..IngressOptions::default() };
        Ok(Self {
            options,
            mapping: Mapping::load(mqtt)?,
            observed: json::Observed::default(),
            lines: LineMap::new(&untyped, &TypeRegistry::new())?,
            times: Times::default(),
            sparkplug: Sparkplug::new(!mqtt.no_rebirth, filters, options.max_frame),
            stats,
        })
    }

    /// Passes the rows of a message that has arrived at `now` to `emit`.
    pub fn decode(&mut self, topic: &str, payload: &[u8], now: i64, emit: Emit<'_>) -> Decoded {
        let Self { options, mapping, observed, lines, times, sparkplug, stats } = self;
        let mut rows = Rows::new(topic, now, options, times, stats, emit);
        let (route, layout) = mapping.find(topic);
        rows.replaces_same_time = layout.replaces_same_time;
        let is_sparkplug = match layout.payload {
            None => topic.starts_with(sparkplug::PREFIX),
            Some(format) => format == PayloadFormat::Sparkplug,
        };
        let mut is_state = false;
        let result = match payload {
            // It deletes a retained message.
            [] if !is_sparkplug => {
                stats.add(Count::Ignored, 1);
                Ok(())
            }
            _ if is_sparkplug => {
                sparkplug.decode(payload, mapping, &mut rows).map(|changed| is_state = changed)
            }
            _ => text(payload).and_then(|text| {
                let format = layout.payload.unwrap_or_else(|| detect(text));
                if format == PayloadFormat::Line {
                    return decode_lines(
                        text,
                        &route.unwrap_or_default(),
                        layout,
                        lines,
                        &mut rows,
                    );
                }
                let keeps_topic = route.is_none() || layout.keeps_topic;
                let mut route = route.unwrap_or_default().or_first_level(topic);
                if keeps_topic {
                    route.add_topic_tag(topic);
                }
                match format {
                    PayloadFormat::Json => json::decode(text, &route, layout, observed, &mut rows),
                    _ => decode_value(text, &route, &mut rows),
                }
            }),
        };
        Decoded { reject: rows.finish(result), is_state }
    }
}

/// Without a byte-order mark, and without the NUL that C programs tend to send.
fn text(payload: &[u8]) -> Result<&str, Reject> {
    let text = std::str::from_utf8(payload).map_err(|error| {
        let at = error.valid_up_to() + 1;
        Reject::new(Reason::Malformed, format!("byte {at} of the payload is not UTF-8"))
    })?;
    Ok(text.trim_start_matches('\u{feff}').trim_end_matches('\0').trim_ascii())
}

fn detect(text: &str) -> PayloadFormat {
    let is_line = |line: &[u8]| {
        std::str::from_utf8(line)
            .is_ok_and(|line| matches!(tidewire_line::parse(line), Ok(Some(_))))
    };
    // Such as `cpu,host=a …`: a mistake in the rest is to be reported.
    let has_tags = || {
        let head = text.split_once(' ').and_then(|(head, _)| head.split_once(','));
        head.is_some_and(|(table, tags)| !table.contains('=') && tags.contains('='))
    };
    // `[WARN] low oil` is text.
    let is_array = |rest: &str| {
        rest.trim_start().starts_with('{')
            || serde_json::from_str::<serde::de::IgnoredAny>(text).is_ok()
    };
    if text.starts_with('{') || text.strip_prefix('[').is_some_and(is_array) {
        PayloadFormat::Json
    } else if text.contains('=')
        && !text.starts_with('"')
        && (has_tags() || tidewire_line::lines(text.as_bytes()).any(is_line))
    {
        PayloadFormat::Line
    } else {
        PayloadFormat::Value
    }
}

fn value_name<'a>(route: &'a Route<'_>) -> &'a str {
    if route.field.is_empty() { VALUE_FIELD } else { &route.field }
}

fn decode_value(text: &str, route: &Route<'_>, rows: &mut Rows<'_>) -> Result<(), Reject> {
    match value::parse(text) {
        Some(value) => {
            let name = value::field_name(&route.field, &value);
            rows.put(&route.table, route.tags.clone(), vec![(name, value)], None)
        }
        None if text == "null" => {
            let mut fields = Fields::new();
            Quality::Good.add_fields(value_name(route).into(), None, &mut fields, rows.stats);
            rows.put(&route.table, route.tags.clone(), fields, None)
        }
        None => {
            rows.stats.add(Count::Ignored, 1);
            Ok(())
        }
    }
}

/// A line's own tags override those of the route. Its measurement is the table, unless the route names one.
fn decode_lines(
    text: &str,
    route: &Route<'_>,
    layout: &Layout,
    lines: &LineMap,
    rows: &mut Rows<'_>,
) -> Result<(), Reject> {
    for (number, bytes) in (1..).zip(tidewire_line::lines(text.as_bytes())) {
        match lines.read(bytes) {
            Ok(None) => {}
            Ok(Some((line, time))) => {
                let table = if route.table.is_empty() { &line.measurement } else { &route.table };
                for (name, value) in &line.tags {
                    rows.watch_tag(table, name, value, &route.tags);
                }
                let own = line.tags.iter().map(|(name, value)| (&**name, &**value));
                let fields = line.fields.iter().map(|(name, it)| ((&**name).into(), scalar(it)));
                let tags = own.chain(route.tags.iter().copied()).collect();
                let fields = with_quality(fields.collect(), layout, rows.stats);
                rows.put(table, tags, fields, time)?;
            }
            Err(Reject { reason, text }) => {
                rows.reject(Reject::new(reason, format!("line {number}: {text}")));
            }
        }
    }
    Ok(())
}

/// Applies the field that the mapping names as the quality to the other fields of a line.
fn with_quality<'a>(mut fields: Fields<'a>, layout: &Layout, stats: &BrokerStats) -> Fields<'a> {
    let QualityRule::Given(codes) = &layout.quality else { return fields };
    let at = fields.iter().position(|(name, _)| codes.members.iter().any(|member| member == name));
    let Some(at) = at else { return fields };
    let (member, value) = fields.remove(at);
    let status = to_json(&value);
    let quality = Quality::of_given(codes, &member, &status)
        .unwrap_or_else(|| Quality::Uncertain(quality::status_text(&status)));
    let mut qualified = vec![(member, value)];
    for (name, value) in fields {
        quality.add_fields(name, Some(value), &mut qualified, stats);
    }
    qualified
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
