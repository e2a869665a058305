//! Decides which measurements and fields a stream reads, and how its leading filters apply to each.
//!
//! In Flux, `_measurement` and `_field` are columns that any filter may test, while a `SELECT` must
//! name them. So the fields are listed first, and the filters are evaluated for each as far as
//! possible. What remains of a filter becomes a `WHERE` condition if it can, and else a *residual*
//! filter that runs in memory.

use std::collections::BTreeSet;
use std::sync::Arc;

use tidewire_influxql::Value;
use tidewire_influxql::result::Series;
use tidewire_influxql::statement::{Expr, Listing, Measurement, Op, Which};

use super::condition::{join, to_condition};
use super::{ReadSpec, StreamReader};
use crate::error::{Failure, QueryOffset, Result};
use crate::formula::{Formula, UsedAs};
use crate::table::ColumnKind;
use crate::value::{failure_at, is_true};

#[derive(Clone, Debug)]
pub(super) struct StoredField {
    pub name: Arc<str>,
    pub kind: ColumnKind,
}

pub(super) struct MeasurementFields {
    pub measurement: Arc<str>,
    pub fields: Vec<StoredField>,
}

/// One of the conditions that a row must all satisfy, and the position of its `filter()`.
#[derive(Debug, PartialEq)]
pub(super) struct Conjunct {
    pub position: QueryOffset,
    pub formula: Formula,
}

#[derive(Debug, PartialEq)]
pub(super) struct RowFilter {
    pub condition: Option<Expr>,
    pub residual: Vec<Conjunct>,
}

/// Fields of a measurement that have the same filter, and so can share a `SELECT`.
#[derive(Debug)]
pub(super) struct FieldSet {
    pub measurement: Arc<str>,
    pub fields: Vec<StoredField>,
    pub filter: RowFilter,
}

type MeasurementNames = BTreeSet<Arc<str>>;

impl StreamReader<'_, '_> {
    /// Returns the fields whose rows may pass the filters. The sets of one measurement are
    /// adjacent.
    pub(super) fn choose_fields(&mut self, spec: &ReadSpec<'_>) -> Result<Vec<FieldSet>> {
        let mut sets: Vec<FieldSet> = Vec::new();
        for MeasurementFields { measurement, fields } in self.list_fields(spec)? {
            let first_set = sets.len();
            for field in fields {
                let Some(conjuncts) = spec.conjuncts(&measurement, Some(&field.name))? else {
                    continue;
                };
                let filter = RowFilter::new(conjuncts, &field);
                match sets[first_set..].iter_mut().find(|set| set.filter == filter) {
                    Some(set) => set.fields.push(field),
                    None => sets.push(FieldSet {
                        measurement: measurement.clone(),
                        fields: vec![field],
                        filter,
                    }),
                }
            }
        }
        Ok(sets)
    }

    /// Lists the fields of all measurements that the filters may match.
    pub(super) fn list_fields(&mut self, spec: &ReadSpec<'_>) -> Result<Vec<MeasurementFields>> {
        let requested = measurements_passing_all(spec.filters.iter().map(|filter| filter.formula));
        let from = match &requested {
            Some(names) if names.is_empty() => return Ok(Vec::new()),
            Some(names) => names.iter().map(|name| spec.measurement(name)).collect(),
            None if spec.policy.is_none() => Vec::new(),
            None => {
                // Only `FROM` can name a retention policy, so it gets a pattern that matches all.
                let any_name =
                    "".parse().map_err(|error: String| Failure::new(QueryOffset::new(0), error))?;
                vec![Measurement { which: Which::Pattern(any_name), ..spec.measurement("") }]
            }
        };

        let result = self.show(spec.database, Listing::FieldKeys, from, None)?;
        if result.series.is_empty() {
            self.check_policy(spec)?;
        }
        let requested = requested.unwrap_or_default();
        Ok(result.series.into_iter().map(|series| parse_field_keys(series, &requested)).collect())
    }
}

/// Parses what `SHOW FIELD KEYS` says about one measurement.
fn parse_field_keys(series: Series, requested: &MeasurementNames) -> MeasurementFields {
    let mut fields = Vec::new();
    for row in series.rows() {
        let [Value::Text(name), Value::Text(type_name)] = row else { continue };
        let kind = match &**type_name {
            "float" => ColumnKind::Double,
            "integer" => ColumnKind::Long,
            "unsigned" => ColumnKind::UnsignedLong,
            "boolean" => ColumnKind::Boolean,
            _ => ColumnKind::Text,
        };
        fields.push(StoredField { name: name.clone(), kind });
    }
    // A field is listed twice if it has another type in another retention policy.
    fields.dedup_by(|a, b| a.name == b.name);

    let stored_name = series.name.unwrap_or_default();
    MeasurementFields { measurement: name_as_requested(&stored_name, requested), fields }
}

/// The topic `rt/scan` keeps its ROS name `/scan` if the filters use that one.
fn name_as_requested(stored_name: &str, requested: &MeasurementNames) -> Arc<str> {
    if !requested.contains(stored_name)
        && let Some(ros_name) = tidewire_qos::names::ros_topic(stored_name)
        && requested.contains(ros_name)
    {
        return ros_name.into();
    }
    stored_name.into()
}

impl RowFilter {
    fn new(conjuncts: Vec<Conjunct>, field: &StoredField) -> Self {
        let mut conditions = Vec::new();
        let mut residual = Vec::new();
        for conjunct in conjuncts {
            match to_condition(&conjunct.formula, &field.name, field.kind) {
                Some(condition) => conditions.push(condition),
                None => residual.push(conjunct),
            }
        }
        let condition = if conditions.is_empty() { None } else { Some(join(Op::And, conditions)) };
        Self { condition, residual }
    }
}

impl ReadSpec<'_> {
    /// Returns what remains of the filters for the rows of a measurement, or of one of its fields.
    /// Returns `None` if no row can pass.
    pub(super) fn conjuncts(
        &self,
        measurement: &Arc<str>,
        field: Option<&Arc<str>>,
    ) -> Result<Option<Vec<Conjunct>>> {
        let known_column = |name: &str| {
            Some(Formula::Value(match name {
                "_measurement" => Value::Text(measurement.clone()),
                "_field" => Value::Text(field?.clone()),
                "_start" => Value::Time(self.range.start),
                "_stop" => Value::Time(self.range.stop),
                _ => return None,
            }))
        };

        let mut conjuncts = Vec::new();
        for filter in self.filters {
            let position = filter.position;
            let remaining = filter.formula.specialize(&known_column, UsedAs::Filter);
            match remaining.map_err(failure_at(position))? {
                Formula::Value(value) if is_true(&value) => {}
                Formula::Value(_) => return Ok(None),
                Formula::And(operands) => {
                    for formula in operands {
                        conjuncts.push(Conjunct { position, formula });
                    }
                }
                formula => conjuncts.push(Conjunct { position, formula }),
            }
        }
        Ok(Some(conjuncts))
    }
}

/// Returns the only measurements that can pass a filter, or `None` if any might.
fn measurements_passing(filter: &Formula) -> Option<MeasurementNames> {
    match filter {
        Formula::Binary(Op::Equal, left, right) => {
            let Formula::Column(column) = &**left else { return None };
            let Formula::Value(Value::Text(name)) = &**right else { return None };
            (**column == *"_measurement").then(|| BTreeSet::from([name.clone()]))
        }
        Formula::And(operands) => measurements_passing_all(operands.iter()),
        Formula::Or(operands) => {
            let mut names = BTreeSet::new();
            for operand in operands {
                names.extend(measurements_passing(operand)?);
            }
            Some(names)
        }
        _ => None,
    }
}

fn measurements_passing_all<'f>(
    filters: impl Iterator<Item = &'f Formula>,
) -> Option<MeasurementNames> {
    filters.filter_map(measurements_passing).reduce(|a, b| a.intersection(&b).cloned().collect())
}
