//! Resolves metrics by a birth, and converts them to fields.

use std::borrow::Cow;
use std::collections::HashMap;

use serde_json::Value as Json;
use tidewire_types::line::ScalarRef;

use super::ONLINE_FIELD;
use super::proto::{Metric, Payload, Value, datatype};
use crate::Reject;
use crate::mqtt::mapping::QualityRule;
use crate::mqtt::pattern::Route;
use crate::mqtt::payload::Fields;
use crate::mqtt::payload::collisions::hash;
use crate::mqtt::payload::quality::{Quality, status_text};
use crate::mqtt::payload::rows::{MAX_NAME_BYTES, Rows};
use crate::mqtt::payload::signals::{SeriesValues, Signal, emit_message};
use crate::mqtt::payload::turns::Turn;
use crate::mqtt::stats::Count;
use crate::options::PLAUSIBLE_TIMES;

const QUALITY_PROPERTY: &str = "Quality";

/// What a birth has declared. The members of a template instance are named `instance/member`.
#[derive(Debug, Default)]
pub(super) struct Declared {
    names: HashMap<u64, String>,
    types: HashMap<String, u32>,
    /// An estimate of its memory.
    pub bytes: usize,
}

impl Declared {
    pub fn of(birth: &Payload) -> Self {
        let mut declared = Self::default();
        declared.add(&birth.metrics, None);
        declared
    }

    fn add(&mut self, metrics: &[Metric], parent: Option<&str>) {
        for metric in metrics {
            let Some(name) = own_name(metric, parent) else { continue };
            // Its metric is reported when it is read.
            if name.len() > MAX_NAME_BYTES {
                continue;
            }
            if let Some(Value::Template(template)) = &metric.value {
                self.add(&template.metrics, Some(&name));
            }
            self.bytes += 2 * name.len() + 128;
            self.names.extend(metric.alias.map(|alias| (alias, name.to_string())));
            self.types.insert(name.into_owned(), metric.datatype);
        }
    }
}

fn own_name<'a>(metric: &'a Metric, parent: Option<&str>) -> Option<Cow<'a, str>> {
    let name = metric.name.as_deref().filter(|name| !name.is_empty())?;
    Some(parent.map_or(name.into(), |parent| format!("{parent}/{name}").into()))
}

/// Converts the metrics of one message.
pub(super) struct Converter<'a> {
    declared: Option<&'a Declared>,
    rule: &'a QualityRule,
    signals: Vec<Signal<'a>>,
    /// Metrics whose name or type only a birth could tell.
    unknown: u64,
}

impl<'a> Converter<'a> {
    /// Emits one row for each time, and returns the number of unknown metrics.
    pub fn convert(
        payload: &'a Payload,
        declared: Option<&'a Declared>,
        route: &Route<'_>,
        rule: &'a QualityRule,
        rows: &mut Rows<'_>,
    ) -> Result<u64, Reject> {
        let mut converter = Self { declared, rule, signals: Vec::new(), unknown: 0 };
        converter.add(&payload.metrics, None, payload.timestamp, &Quality::Good, rows);
        let values = SeriesValues {
            tags: route.tags.iter().map(|&(name, value)| (name, value.into())).collect(),
            signals: converter.signals,
            ..SeriesValues::default()
        };
        emit_message(vec![values], &route.table, rows)?;
        Ok(converter.unknown)
    }

    /// `None` is a null.
    fn add_value(
        &mut self,
        name: Cow<'a, str>,
        value: Option<ScalarRef<'a>>,
        quality: &Quality,
        time: Option<u64>,
        rows: &Rows<'_>,
    ) {
        rows.stats.add(Count::NullMetrics, value.is_none().into());
        let name = if name == ONLINE_FIELD { format!("{name}_").into() } else { name };
        let name_hash = hash(&name);
        let mut fields = Fields::new();
        quality.add_fields(name, value, &mut fields, rows.stats);
        let time = time.and_then(|ms| nanos(ms, rows));
        self.signals.push(Signal {
            name_hash,
            essential: fields.len(),
            time,
            fields,
            turn: Turn::default(),
        });
    }

    /// Returns `None` for a metric that states no quality.
    fn quality(&self, metric: &Metric) -> Option<Quality> {
        let (status, quality) = match self.rule {
            QualityRule::Ignore => return None,
            QualityRule::Usual => {
                let status = property(metric, QUALITY_PROPERTY)?;
                let quality = Quality::of_member(QUALITY_PROPERTY, &status);
                (status, quality)
            }
            QualityRule::Given(codes) => {
                let (key, status) =
                    codes.members.iter().find_map(|key| Some((key, property(metric, key)?)))?;
                let quality = Quality::of_given(codes, key, &status);
                (status, quality)
            }
        };
        // Sparkplug B has only one code for a good value.
        Some(quality.unwrap_or_else(|| Quality::Bad(status_text(&status))))
    }

    fn add(
        &mut self,
        metrics: &'a [Metric],
        parent: Option<&str>,
        time: Option<u64>,
        outer: &Quality,
        rows: &Rows<'_>,
    ) {
        let declared = self.declared;
        for metric in metrics {
            let by_alias = || Some(declared?.names.get(&metric.alias?)?.as_str().into());
            let Some(name) = own_name(metric, parent).or_else(by_alias) else {
                self.unknown += 1;
                continue;
            };
            let time = metric.timestamp.filter(|ms| *ms != 0).or(time);
            let quality = self.quality(metric).unwrap_or_default().within(outer);
            let datatype = match metric.datatype {
                datatype::UNKNOWN => declared.and_then(|it| it.types.get(&*name).copied()),
                given => Some(given),
            };
            let unsupported = |what: &str| {
                let text = || format!("metric `{name}` of `{}` is left out: {what}", rows.topic);
                rows.stats.warn(Count::UnsupportedMetrics, 1, text);
            };
            let value = match metric.value.as_ref().filter(|_| !metric.is_null) {
                _ if metric.is_transient => {
                    rows.stats.add(Count::TransientMetrics, 1);
                    continue;
                }
                _ if name.len() > MAX_NAME_BYTES => {
                    unsupported("its name has more than 255 bytes");
                    continue;
                }
                None if metric.is_null || quality != Quality::Good => {
                    self.add_value(name, None, &quality, time, rows);
                    continue;
                }
                // Only its properties have changed, so its last value still holds.
                None => {
                    rows.stats.add(Count::NullMetrics, 1);
                    continue;
                }
                Some(Value::Template(template)) => {
                    if !template.is_definition {
                        self.add(&template.metrics, Some(&name), time, &quality, rows);
                    }
                    continue;
                }
                Some(Value::Bytes(_) | Value::DataSet(()) | Value::Extension(())) => {
                    unsupported("arrays, DataSets, bytes and files do not become fields");
                    continue;
                }
                Some(Value::Int(bits)) => datatype.map(|it| integer((*bits).into(), it)),
                Some(Value::Long(bits)) => datatype.map(|it| integer(*bits, it)),
                Some(Value::Float(value)) => Some(ScalarRef::Number((*value).into())),
                Some(Value::Double(value)) => Some(ScalarRef::Number(*value)),
                Some(Value::Boolean(value)) => Some(ScalarRef::Flag(*value)),
                Some(Value::String(text)) => Some(ScalarRef::Text(text.into())),
            };
            match value {
                None => self.unknown += 1,
                Some(ScalarRef::Number(value)) if !value.is_finite() => {
                    self.add_value(name, None, &quality, time, rows);
                }
                value => self.add_value(name, value, &quality, time, rows),
            }
        }
    }
}

fn property(metric: &Metric, key: &str) -> Option<Json> {
    let properties = metric.properties.as_ref()?;
    let at = properties.keys.iter().position(|own| own.eq_ignore_ascii_case(key.as_bytes()))?;
    let value = properties.values.get(at)?;
    (value.int.map(|bits| Json::from(bits.cast_signed())))
        .or(value.long.map(|bits| Json::from(bits.cast_signed())))
        .or(value.boolean.map(Json::from))
        .or_else(|| Some(String::from_utf8_lossy(value.string.as_ref()?).into()))
}

/// Publishers extend the sign of a small integer to 32 bits, or do not.
fn integer(bits: u64, datatype: u32) -> ScalarRef<'static> {
    ScalarRef::Integer(match datatype {
        datatype::INT8 => (bits as i8).into(),
        datatype::INT16 => (bits as i16).into(),
        datatype::INT32 => (bits as i32).into(),
        datatype::UINT64 => return ScalarRef::UnsignedInteger(bits),
        _ => bits.cast_signed(),
    })
}

/// `None` for the time of a clock that was never set, or in another unit.
fn nanos(ms: u64, rows: &Rows<'_>) -> Option<i64> {
    let nanos = i64::try_from(ms).ok().and_then(|ms| ms.checked_mul(1_000_000));
    let nanos = nanos.filter(|nanos| PLAUSIBLE_TIMES.contains(nanos));
    rows.stats.warn(Count::UnreadableTimes, nanos.is_none().into(), || {
        format!(
            "timestamp {ms} of `{}` is not a time in ms from 1990 to 2100: the row gets its arrival time",
            rows.topic
        )
    });
    nanos
}
