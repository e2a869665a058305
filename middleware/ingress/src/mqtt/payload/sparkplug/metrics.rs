//! Converts the *metrics* (the named values) of a Sparkplug message to rows.
//!
//! A *birth* message declares each metric with its name, its type and a numeric *alias*. Later
//! messages may give only the alias and the value, and so cannot be read without the birth. A
//! *template* instance is a metric that holds further ones, which are named `instance/member`.

use std::borrow::Cow;
use std::collections::HashMap;

use serde_json::Value as Json;
use tidewire_types::line::ScalarRef;

use super::ONLINE_FIELD;
use super::proto::{Metric, Payload, PropertyValue, Value, datatype};
use crate::mqtt::mapping::QualityRule;
use crate::mqtt::pattern::Route;
use crate::mqtt::payload::Fields;
use crate::mqtt::payload::hashing::hash;
use crate::mqtt::payload::quality::{Quality, status_text};
use crate::mqtt::payload::rows::{MAX_NAME_BYTES, RowEmitter};
use crate::mqtt::payload::signals::{SeriesValues, Signal, emit_message};
use crate::mqtt::payload::turns::Turn;
use crate::mqtt::stats::BrokerCounter;
use crate::options::PLAUSIBLE_TIMES;
use crate::{Precision, Reject};

/// The property in which a metric usually states its quality.
const QUALITY_PROPERTY: &str = "Quality";

/// An estimate of what a declared metric takes beside the two copies of its name.
const METRIC_OVERHEAD_BYTES: usize = 128;

/// What a birth has declared.
#[derive(Debug, Default)]
pub(super) struct DeclaredMetrics {
    names_by_alias: HashMap<u64, String>,
    datatypes_by_name: HashMap<String, u32>,
    /// An estimate of the memory that this takes.
    pub bytes: usize,
}

impl DeclaredMetrics {
    pub fn from_birth(birth: &Payload) -> Self {
        let mut declared = Self::default();
        declared.add(&birth.metrics, None);
        declared
    }

    fn add(&mut self, metrics: &[Metric], parent: Option<&str>) {
        for metric in metrics {
            let Some(name) = stated_name(metric, parent) else { continue };
            // Such a metric is reported when the birth is converted to rows.
            if name.len() > MAX_NAME_BYTES {
                continue;
            }
            if let Some(Value::Template(template)) = &metric.value {
                self.add(&template.metrics, Some(&name));
            }

            self.bytes += 2 * name.len() + METRIC_OVERHEAD_BYTES;
            if let Some(alias) = metric.alias {
                self.names_by_alias.insert(alias, name.to_string());
            }
            self.datatypes_by_name.insert(name.into_owned(), metric.datatype);
        }
    }
}

/// Returns the name that a metric itself states, after that of the template instance `parent`.
fn stated_name<'a>(metric: &'a Metric, parent: Option<&str>) -> Option<Cow<'a, str>> {
    let name = metric.name.as_deref().filter(|name| !name.is_empty())?;
    match parent {
        Some(parent) => Some(format!("{parent}/{name}").into()),
        None => Some(name.into()),
    }
}

/// Emits one row for each time in a payload. Returns the number of metrics that are left out
/// because only a birth could tell their name or type.
pub(super) fn emit_metrics(
    payload: &Payload,
    declared: Option<&DeclaredMetrics>,
    route: &Route<'_>,
    quality_rule: &QualityRule,
    rows: &mut RowEmitter<'_>,
) -> Result<u64, Reject> {
    let mut reader =
        MetricReader { declared, quality_rule, signals: Vec::new(), unknown_metrics: 0 };
    reader.add_metrics(&payload.metrics, None, payload.timestamp, &Quality::Good, rows);

    let values = SeriesValues {
        tags: route.tags.iter().map(|&(name, value)| (name, value.into())).collect(),
        signals: reader.signals,
        ..SeriesValues::default()
    };
    emit_message(vec![values], &route.table, rows)?;
    Ok(reader.unknown_metrics)
}

/// What a metric holds, as far as rows are concerned.
enum MetricContent<'a> {
    Scalar(ScalarRef<'a>),
    /// An explicit null, or a float that is not finite.
    Null,
    NoValue,
    TemplateInstance(&'a [Metric]),
    /// A definition describes a type, and has no readings.
    TemplateDefinition,
    IntegerOfUnknownType,
    Unsupported,
}

/// Collects the metrics of one message, each as a [`Signal`].
struct MetricReader<'a> {
    declared: Option<&'a DeclaredMetrics>,
    quality_rule: &'a QualityRule,
    signals: Vec<Signal<'a>>,
    unknown_metrics: u64,
}

impl<'a> MetricReader<'a> {
    /// Adds the metrics of a payload or template instance, whose time and quality they inherit.
    fn add_metrics(
        &mut self,
        metrics: &'a [Metric],
        parent: Option<&str>,
        outer_time_ms: Option<u64>,
        outer_quality: &Quality,
        rows: &RowEmitter<'_>,
    ) {
        for metric in metrics {
            let Some(name) = stated_name(metric, parent).or_else(|| self.name_by_alias(metric))
            else {
                self.unknown_metrics += 1;
                continue;
            };
            if metric.is_transient {
                rows.stats.add(BrokerCounter::TransientMetrics, 1);
                continue;
            }
            if name.len() > MAX_NAME_BYTES {
                report_unsupported(&name, "its name has more than 255 bytes", rows);
                continue;
            }

            let time_ms = metric.timestamp.filter(|ms| *ms != 0).or(outer_time_ms);
            let quality = self.quality(metric).unwrap_or_default().within(outer_quality);
            match self.content(metric, &name) {
                MetricContent::Scalar(value) => {
                    self.add_signal(name, Some(value), &quality, time_ms, rows)
                }
                // Only its properties have changed, so its last value still holds.
                MetricContent::NoValue if quality == Quality::Good => {
                    rows.stats.add(BrokerCounter::NullMetrics, 1)
                }
                MetricContent::NoValue | MetricContent::Null => {
                    rows.stats.add(BrokerCounter::NullMetrics, 1);
                    self.add_signal(name, None, &quality, time_ms, rows);
                }
                MetricContent::TemplateInstance(members) => {
                    self.add_metrics(members, Some(&name), time_ms, &quality, rows)
                }
                MetricContent::TemplateDefinition => {}
                MetricContent::IntegerOfUnknownType => self.unknown_metrics += 1,
                MetricContent::Unsupported => {
                    let reason = "arrays, DataSets, bytes and files do not become fields";
                    report_unsupported(&name, reason, rows);
                }
            }
        }
    }

    fn name_by_alias(&self, metric: &Metric) -> Option<Cow<'a, str>> {
        let alias = metric.alias?;
        self.declared?.names_by_alias.get(&alias).map(Cow::from)
    }

    fn datatype(&self, metric: &Metric, name: &str) -> Option<u32> {
        match metric.datatype {
            datatype::UNKNOWN => self.declared?.datatypes_by_name.get(name).copied(),
            stated => Some(stated),
        }
    }

    fn content(&self, metric: &'a Metric, name: &str) -> MetricContent<'a> {
        if metric.is_null {
            return MetricContent::Null;
        }
        let Some(value) = &metric.value else { return MetricContent::NoValue };
        match value {
            Value::Int(bits) => integer_content((*bits).into(), self.datatype(metric, name)),
            Value::Long(bits) => integer_content(*bits, self.datatype(metric, name)),
            Value::Float(number) => float_content((*number).into()),
            Value::Double(number) => float_content(*number),
            Value::Boolean(flag) => MetricContent::Scalar(ScalarRef::Flag(*flag)),
            Value::String(text) => MetricContent::Scalar(ScalarRef::Text(text.into())),
            Value::Template(template) if template.is_definition => {
                MetricContent::TemplateDefinition
            }
            Value::Template(template) => MetricContent::TemplateInstance(&template.metrics),
            Value::Bytes(_) | Value::DataSet(()) | Value::Extension(()) => {
                MetricContent::Unsupported
            }
        }
    }

    /// Returns `None` for a metric that states no quality.
    fn quality(&self, metric: &Metric) -> Option<Quality> {
        match self.quality_rule {
            QualityRule::Ignore => None,
            QualityRule::Usual => {
                let status = property(metric, QUALITY_PROPERTY)?;
                Some(bad_if_unknown(Quality::from_usual_codes(QUALITY_PROPERTY, &status), &status))
            }
            QualityRule::Given(codes) => codes.members.iter().find_map(|key| {
                let status = property(metric, key)?;
                Some(bad_if_unknown(Quality::from_mapping(codes, key, &status), &status))
            }),
        }
    }

    /// Adds a value, or a null if that is `None`.
    fn add_signal(
        &mut self,
        name: Cow<'a, str>,
        value: Option<ScalarRef<'a>>,
        quality: &Quality,
        time_ms: Option<u64>,
        rows: &RowEmitter<'_>,
    ) {
        // Births and deaths write a field of this name, which a metric must not share.
        let name = if name == ONLINE_FIELD { format!("{name}_").into() } else { name };
        let name_hash = hash(&name);
        let mut fields = Fields::new();
        quality.add_fields(name, value, &mut fields, rows.stats);

        self.signals.push(Signal {
            name_hash,
            essential_fields: fields.len(),
            time: time_ms.and_then(|ms| to_nanos_or_warn(ms, rows)),
            fields,
            turn: Turn::default(),
        });
    }
}

/// Sparkplug B has only one code for a good value, so an unknown status is bad.
fn bad_if_unknown(quality: Option<Quality>, status: &Json) -> Quality {
    quality.unwrap_or_else(|| Quality::Bad(status_text(status)))
}

fn report_unsupported(name: &str, reason: &str, rows: &RowEmitter<'_>) {
    rows.stats.add_and_warn(BrokerCounter::UnsupportedMetrics, 1, || {
        format!("metric `{name}` of `{}` is left out: {reason}", rows.topic)
    });
}

/// Returns a property of a metric as JSON, the form in which qualities are read.
fn property(metric: &Metric, key: &str) -> Option<Json> {
    let properties = metric.properties.as_ref()?;
    let index =
        properties.keys.iter().position(|name| name.eq_ignore_ascii_case(key.as_bytes()))?;
    match properties.values.get(index)? {
        PropertyValue { int: Some(bits), .. } => Some(bits.cast_signed().into()),
        PropertyValue { long: Some(bits), .. } => Some(bits.cast_signed().into()),
        PropertyValue { boolean: Some(flag), .. } => Some((*flag).into()),
        PropertyValue { string: Some(text), .. } => Some(String::from_utf8_lossy(text).into()),
        _ => None,
    }
}

/// Integers travel as unsigned bits, so only the datatype tells their sign. Some publishers extend
/// the sign of a small integer to 32 bits and some do not, so the upper bits are ignored.
fn integer_content(bits: u64, datatype: Option<u32>) -> MetricContent<'static> {
    let Some(datatype) = datatype else { return MetricContent::IntegerOfUnknownType };
    MetricContent::Scalar(match datatype {
        datatype::INT8 => ScalarRef::Integer((bits as i8).into()),
        datatype::INT16 => ScalarRef::Integer((bits as i16).into()),
        datatype::INT32 => ScalarRef::Integer((bits as i32).into()),
        datatype::UINT64 => ScalarRef::UnsignedInteger(bits),
        _ => ScalarRef::Integer(bits.cast_signed()),
    })
}

fn float_content(number: f64) -> MetricContent<'static> {
    if number.is_finite() {
        MetricContent::Scalar(ScalarRef::Number(number))
    } else {
        MetricContent::Null
    }
}

/// Returns `None` for the time of a clock that was never set, or for one in another unit.
fn to_nanos_or_warn(ms: u64, rows: &RowEmitter<'_>) -> Option<i64> {
    if let Ok(signed_ms) = i64::try_from(ms)
        && let Some(nanos) = signed_ms.checked_mul(Precision::Ms.nanos())
        && PLAUSIBLE_TIMES.contains(&nanos)
    {
        return Some(nanos);
    }

    rows.stats.add_and_warn(BrokerCounter::UnreadableTimes, 1, || {
        format!(
            "timestamp {ms} of `{}` is not a time in ms from 1990 to 2100: the row gets its arrival time",
            rows.topic
        )
    });
    None
}
