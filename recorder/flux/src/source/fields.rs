//! Resolves the measurements and fields that a stream reads, and the filters on their rows.

use std::collections::BTreeSet;
use std::sync::Arc;

use tidewire_influxql::Value;
use tidewire_influxql::statement::{Expr, Listing, Measurement, Op, Show, Statement, Which};

use super::condition::{condition, join};
use super::{ReadSpec, Reader};
use crate::error::{Failure, Offset, Result};
use crate::formula::{Formula, is_true};
use crate::table::Kind;

/// The name and the type of a field.
pub(super) type Field = (Arc<str>, Kind);

/// Fields of a measurement that are read in the same way.
#[derive(Debug)]
pub(super) struct FieldSet {
    pub measurement: Arc<str>,
    pub fields: Vec<Field>,
    pub condition: Option<Expr>,
    /// Residual filters for each row, with their offsets in the query.
    pub rest: Vec<(Offset, Formula)>,
}

impl Reader<'_, '_> {
    /// Lists the fields, and applies the filters to them.
    pub(super) fn choose(
        &mut self,
        spec: &ReadSpec<'_>,
        filters: &[(Offset, &Formula)],
    ) -> Result<Vec<FieldSet>> {
        let mut chosen: Vec<FieldSet> = Vec::new();
        for (measurement, fields) in self.fields(spec, filters)? {
            let first = chosen.len();
            for (field, kind) in fields {
                let parts = parts(filters, &known(spec, &measurement, Some(&field)))?;
                let Some(parts) = parts else { continue };
                let (mut conditions, mut rest) = (Vec::new(), Vec::new());
                for (at, part) in parts {
                    match condition(&part, &field, kind) {
                        Some(condition) => conditions.push(condition),
                        None => rest.push((at, part)),
                    }
                }
                let condition = (!conditions.is_empty()).then(|| join(Op::And, conditions));
                let same = chosen[first..]
                    .iter_mut()
                    .find(|other| other.condition == condition && other.rest == rest);
                match same {
                    Some(other) => other.fields.push((field, kind)),
                    None => chosen.push(FieldSet {
                        measurement: measurement.clone(),
                        fields: vec![(field, kind)],
                        condition,
                        rest,
                    }),
                }
            }
        }
        Ok(chosen)
    }

    /// The fields of all measurements that the filters may match.
    pub(super) fn fields(
        &mut self,
        spec: &ReadSpec<'_>,
        filters: &[(Offset, &Formula)],
    ) -> Result<Vec<(Arc<str>, Vec<Field>)>> {
        let names = filters.iter().filter_map(|(_, filter)| measurements(filter));
        let names = names.reduce(|a, b| a.intersection(&b).cloned().collect());
        if names.as_ref().is_some_and(BTreeSet::is_empty) {
            return Ok(Vec::new());
        }
        let from = match (&names, spec.policy) {
            (Some(names), _) => names.iter().map(|name| spec.measurement(name)).collect(),
            (None, None) => Vec::new(),
            (None, Some(_)) => {
                let all =
                    "".parse().map_err(|error: String| Failure::new(Offset::new(0), error))?;
                vec![Measurement { which: Which::Pattern(all), ..spec.measurement("") }]
            }
        };
        let result = self.ask(spec, &show(Listing::FieldKeys, from))?;
        if result.series.is_empty() {
            self.check_policy(spec)?;
        }
        let measurement = |series: tidewire_influxql::result::Series| {
            let field = |row: &[Value]| {
                let [Value::Text(name), Value::Text(kind)] = row else { return None };
                let kind = match &**kind {
                    "float" => Kind::Double,
                    "integer" => Kind::Long,
                    "unsigned" => Kind::UnsignedLong,
                    "boolean" => Kind::Boolean,
                    _ => Kind::Text,
                };
                Some((name.clone(), kind))
            };
            let mut fields: Vec<Field> = series.rows().filter_map(field).collect();
            // It may have another type in another retention policy.
            fields.dedup_by(|a, b| a.0 == b.0);
            // The topic `rt/scan` keeps the name `/scan` if the filters have that one.
            let name = series.name.unwrap_or_default();
            let requested = names.as_ref().and_then(|names| {
                names.get(&*name).or_else(|| names.get(tidewire_qos::names::ros_topic(&name)?))
            });
            (requested.cloned().unwrap_or_else(|| name.into()), fields)
        };
        Ok(result.series.into_iter().map(measurement).collect())
    }
}

impl ReadSpec<'_> {
    pub(super) fn measurement(&self, name: &str) -> Measurement {
        Measurement {
            database: None,
            policy: self.policy.map(str::to_owned),
            which: Which::Name(name.to_owned()),
        }
    }
}

pub(super) fn show(what: Listing, from: Vec<Measurement>) -> Statement {
    Statement::Show(Show { what, database: None, from, condition: None, limit: 0, offset: 0 })
}

/// The columns of a row that are known before it is read.
pub(super) fn known<'a>(
    spec: &'a ReadSpec<'_>,
    measurement: &'a Arc<str>,
    field: Option<&'a Arc<str>>,
) -> impl Fn(&str) -> Option<Formula> + 'a {
    move |name| {
        Some(Formula::Value(match name {
            "_measurement" => Value::Text(measurement.clone()),
            "_field" => Value::Text(field?.clone()),
            "_start" => Value::Time(spec.range.0),
            "_stop" => Value::Time(spec.range.1),
            _ => return None,
        }))
    }
}

/// The conjuncts that each row must satisfy. `None` if no row can pass.
pub(super) fn parts(
    filters: &[(Offset, &Formula)],
    known: &dyn Fn(&str) -> Option<Formula>,
) -> Result<Option<Vec<(Offset, Formula)>>> {
    let mut parts = Vec::new();
    for (at, filter) in filters {
        let invalid = |(message, help): crate::formula::EvalError| {
            let failure = Failure::new(*at, message);
            if let Some(help) = help { failure.help(help) } else { failure }
        };
        match filter.specialize(known, true).map_err(invalid)? {
            Formula::Value(value) if is_true(&value) => {}
            Formula::Value(_) => return Ok(None),
            Formula::All(more) => parts.extend(more.into_iter().map(|part| (*at, part))),
            part => parts.push((*at, part)),
        }
    }
    Ok(Some(parts))
}

/// The only measurements that can pass, if a filter names them.
fn measurements(filter: &Formula) -> Option<BTreeSet<Arc<str>>> {
    match filter {
        Formula::Binary(Op::Equal, left, right) => match (&**left, &**right) {
            (Formula::Column(name), Formula::Value(Value::Text(value)))
                if **name == *"_measurement" =>
            {
                Some([value.clone()].into())
            }
            _ => None,
        },
        Formula::All(parts) => parts
            .iter()
            .filter_map(measurements)
            .reduce(|a, b| a.intersection(&b).cloned().collect()),
        Formula::Any(parts) => {
            let all: Option<Vec<_>> = parts.iter().map(measurements).collect();
            Some(all?.into_iter().flatten().collect())
        }
        _ => None,
    }
}
