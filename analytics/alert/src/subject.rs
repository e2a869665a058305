//! Works out what a rule watches in one table: its *subject*.
//!
//! An [`Outline`] says what the text of a query reads. Matched with the table's columns, it gives
//! the rule's *series*, the machines that it tells apart, and its *signals*, the measured fields.
//! From those, a subject builds a second query that lists which series still *report* (get new
//! rows), and the link to an alert's chart.

use serde_json::Value;
use tidewire_query::outline::{Outline, OutlineCondition, OutputColumn, quote_influxql};
use tidewire_query::{FieldSchema, TableSchema};
use tidewire_store::machine::{POINT, lasting_point};

use crate::alert::Labels;
use crate::find::{label_name, label_value};
use crate::notification::AlertPlace;
use crate::recording::StoredTable;
use crate::result::{ColumnKind, ResultSet};
use crate::rules::{MissingPolicy, QueryLanguage, Rule};

/// More fields would crowd a chart.
const MAX_CHART_FIELDS: usize = 4;

/// Fields of these types hold measured values.
pub(crate) const SIGNAL_KINDS: [&str; 4] = ["float", "decimal", "integer", "boolean"];

#[derive(Clone, Debug, Default)]
pub(crate) struct Subject {
    /// The name of the table in the recording.
    pub table: String,
    /// The time of the table's latest row, a few seconds ago.
    pub last_time: Option<i64>,
    /// The table as the query's FROM clause has it.
    from: String,
    /// The numbers and flags that the rule looks at.
    signals: Vec<String>,
    /// The columns that tell the rule's series apart.
    series: Vec<SeriesColumn>,
    /// The tags that change while their machine stays the same.
    passing_tags: Vec<String>,
    /// Whether a writer that starts again may get another collection point.
    has_passing_points: bool,
    /// The tags for which the query demands one value.
    fixed_tags: Labels,
    /// The query's conditions on time and series, without those on values.
    pub scope: Vec<String>,
    /// The query reads only recent rows, so a series that stops drops out of it.
    pub has_window: bool,
    /// The query counts or sums, so its values fall before a series that stops has dropped out.
    pub accumulates: bool,
    /// The query leaves out rows by their measured values, so a series that recovers drops out of it.
    pub filters_signals: bool,
    /// Whether a series that stops is a fault.
    pub expects_reports: bool,
}

#[derive(Clone, Debug)]
struct SeriesColumn {
    column: String,
    /// The name of the label that holds the column's value.
    label: String,
    /// Whether the rule's own alerts have this label, and not only that of a stopped series.
    is_in_result: bool,
}

impl SeriesColumn {
    fn outside_result(column: &str) -> Self {
        Self { column: column.to_owned(), label: label_name(column), is_in_result: false }
    }
}

impl Subject {
    /// `result` is that of the rule's query, and shows which columns become labels.
    pub fn new(rule: &Rule, outline: &Outline, table: &StoredTable, result: &ResultSet) -> Self {
        let schema = &table.schema;
        let mut subject = Self {
            table: schema.name.clone(),
            last_time: schema.times.map(|(_, last)| last),
            from: outline.from.clone(),
            accumulates: outline.accumulates,
            series: series_columns(rule, outline, schema, result),
            passing_tags: schema.tags.clone(),
            has_passing_points: !schema.lasting_points.is_empty() && !schema.has_declared_machine,
            ..Self::default()
        };
        subject.passing_tags.retain(|tag| !schema.machine.contains(tag));
        for condition in &outline.conditions {
            subject.add_condition(condition, schema);
        }

        let fields = read_fields(rule, outline, schema);
        for field in &fields {
            let is_signal =
                SIGNAL_KINDS.contains(&field.kind) && !subject.names_series(&field.name);
            if is_signal && !subject.signals.contains(&field.name) {
                subject.signals.push(field.name.clone());
            }
        }
        let mut tested = outline.conditions.iter().flat_map(|condition| &condition.columns);
        let main_signal = subject.signals.first().map(String::as_str);
        subject.filters_signals = tested.any(|name| column_of(schema, name) == main_signal);
        let reads_list = fields.iter().any(|field| field.kind == "list");

        // An import without `--tag` makes events of the readings of several machines.
        let names_machines_in_field = schema.tags.is_empty() && !subject.series.is_empty();
        let has_readings = !table.has_events || names_machines_in_field;
        subject.expects_reports = match rule.missing {
            MissingPolicy::Ignore => false,
            MissingPolicy::Series => true,
            MissingPolicy::Automatic | MissingPolicy::Fire => {
                has_readings && (reads_list || !subject.signals.is_empty())
            }
        };
        subject
    }

    fn names_series(&self, column: &str) -> bool {
        self.series.iter().any(|key| key.column == column)
    }

    /// Takes a condition of the query into the scope, if it tests only the time and the series.
    fn add_condition(&mut self, condition: &OutlineCondition, schema: &TableSchema) {
        let columns: Option<Vec<&str>> =
            condition.columns.iter().map(|name| column_of(schema, name)).collect();
        let Some(columns) = columns else { return };
        let selects_series = |column: &str| is_tag(schema, column) || self.names_series(column);
        if !columns.iter().all(|column| *column == "time" || selects_series(column)) {
            return;
        }

        self.scope.push(format!("({})", condition.text));
        if columns.contains(&"time") {
            self.has_window = true;
        } else if let ([tag], Some(value)) = (&columns[..], &condition.equals) {
            self.fixed_tags.insert((*tag).to_owned(), value.clone());
        }
    }

    /// Whether the labels of an alert say which series it is about.
    pub fn labels_name_series(&self) -> bool {
        self.series.iter().all(|key| key.is_in_result)
    }

    /// The labels of an alert that have the names of the series' columns, whatever their values
    /// come from.
    pub fn likely_series_of(&self, labels: &Labels) -> Labels {
        let mut series = labels.clone();
        series.retain(|name, _| self.series.iter().any(|key| key.label == *name));
        series
    }

    /// The labels of an alert that are known to come from the series' columns.
    pub fn series_of(&self, labels: &Labels) -> Labels {
        self.series
            .iter()
            .filter(|key| key.is_in_result)
            .filter_map(|key| Some((key.label.clone(), labels.get(&key.label)?.clone())))
            .collect()
    }

    /// What the labels of a series say of its machine.
    pub fn machine_of(&self, series: &Labels) -> Labels {
        let mut machine = series.clone();
        for key in &self.series {
            if self.passing_tags.contains(&key.column) {
                machine.remove(&key.label);
            } else if key.column == POINT
                && self.has_passing_points
                && let Some(point) = machine.get_mut(&key.label)
            {
                *point = lasting_point(point).into_owned();
            }
        }
        machine
    }

    /// The machine and the chart of the series with these labels.
    pub fn place_of(&self, labels: &Labels) -> AlertPlace {
        let series_tags: Vec<(&String, &String)> = self
            .series
            .iter()
            .filter_map(|key| Some((&key.column, labels.get(&key.label)?)))
            .collect();

        // The tags that the query fixes come first, unless the series has them too.
        let mut tags: Vec<(&String, &String)> = self.fixed_tags.iter().collect();
        tags.retain(|(tag, _)| series_tags.iter().all(|(column, _)| column != tag));
        tags.extend(series_tags);

        AlertPlace {
            machine: Vec::from_iter(tags.iter().map(|(_, value)| value.as_str())).join(" "),
            table: self.table.clone(),
            fields: self.signals.iter().take(MAX_CHART_FIELDS).cloned().collect(),
            tags: tags.into_iter().map(|(tag, value)| (tag.clone(), value.clone())).collect(),
        }
    }

    /// The query for the time of each series' latest report, within the rule's window.
    pub fn reports_query(&self, language: QueryLanguage) -> String {
        let keys: Vec<String> =
            self.series.iter().map(|key| quoted(&key.column, language)).collect();
        let signal = self.signals.first().map(|signal| quoted(signal, language));

        let mut conditions = self.scope.clone();
        let selected = match language {
            QueryLanguage::Sql => {
                if let Some(signal) = signal {
                    conditions.push(format!("{signal} IS NOT NULL"));
                }
                let mut columns = keys.clone();
                columns.push("max(time) AS time".to_owned());
                columns.join(", ")
            }
            QueryLanguage::InfluxQl => format!("last({})", signal.as_deref().unwrap_or("*")),
        };

        let mut query = format!("SELECT {selected} FROM {}", self.from);
        if !conditions.is_empty() {
            query += &format!(" WHERE {}", conditions.join(" AND "));
        }
        if !keys.is_empty() {
            query += &format!(" GROUP BY {}", keys.join(", "));
        }
        query
    }

    /// Each series in the result of [`Self::reports_query`], with the time of its latest report.
    pub fn reports(&self, result: &ResultSet) -> Vec<(Labels, String)> {
        let Some(time_column) = result.column("time") else { return Vec::new() };
        let mut reports = Vec::new();
        for row in &result.rows {
            if let Some(time) = row[time_column].as_str() {
                reports.push((self.series_in_row(result, row), time.to_owned()));
            }
        }
        reports
    }

    fn series_in_row(&self, result: &ResultSet, row: &[Value]) -> Labels {
        let mut series = Labels::new();
        for key in &self.series {
            if let Some(index) = result.column(&key.column)
                && let Some(value) = label_value(&row[index])
            {
                series.insert(key.label.clone(), value);
            }
        }
        series
    }
}

/// The fields that a rule reads, some perhaps twice. Those that its `when` names come first, since
/// the first signal decides whether a series reports.
fn read_fields<'a>(
    rule: &Rule,
    outline: &Outline,
    schema: &'a TableSchema,
) -> Vec<&'a FieldSchema> {
    let used: Vec<&str> =
        outline.used_columns.iter().filter_map(|name| column_of(schema, name)).collect();
    let tested = rule.words_of_when().filter(|word| outline.has_wildcard || used.contains(word));
    tested
        .chain(used.iter().copied())
        .filter_map(|name| schema.fields.iter().find(|field| field.name == name))
        .collect()
}

pub(crate) fn is_tag(schema: &TableSchema, column: &str) -> bool {
    schema.tags.iter().any(|tag| tag == column)
}

fn quoted(name: &str, language: QueryLanguage) -> String {
    match language {
        QueryLanguage::Sql => format!("\"{}\"", name.replace('"', "\"\"")),
        QueryLanguage::InfluxQl => quote_influxql(name),
    }
}

/// The column that a query means by a name, which may differ in case or have its table in front.
pub(crate) fn column_of<'a>(schema: &'a TableSchema, name: &str) -> Option<&'a str> {
    let fields = schema.fields.iter().map(|field| &field.name);
    let mut columns = schema.tags.iter().chain(fields).map(String::as_str).chain(["time"]);
    if let Some(exact) = columns.clone().find(|column| *column == name) {
        return Some(exact);
    }
    if let Some(other_case) = columns.find(|column| column.eq_ignore_ascii_case(name)) {
        return Some(other_case);
    }
    let (_table, unqualified) = name.split_once('.')?;
    column_of(schema, unqualified)
}

/// The tags by which the query tells rows apart. Without any, the fields that it groups by take
/// their place, or else all tags.
fn series_columns(
    rule: &Rule,
    outline: &Outline,
    schema: &TableSchema,
    result: &ResultSet,
) -> Vec<SeriesColumn> {
    let mut outputs = outline.outputs.clone();
    if outline.has_wildcard {
        outputs.extend(
            schema.tags.iter().map(|tag| OutputColumn { column: tag.clone(), alias: None }),
        );
    }

    let labelled = outputs.iter().filter_map(|output| {
        let column = column_of(schema, &output.column)?;
        let label = label_of(rule, output.alias.as_deref().unwrap_or(column), result)?;
        Some(SeriesColumn { column: column.to_owned(), label, is_in_result: true })
    });
    let (mut tags, fields): (Vec<_>, Vec<_>) =
        labelled.partition(|key| schema.tags.contains(&key.column));

    // A tag that the query groups or joins by tells series apart, even if it is not selected.
    for column in outline.shaping_columns.iter().filter_map(|name| column_of(schema, name)) {
        if is_tag(schema, column) && tags.iter().all(|key| key.column != column) {
            tags.push(SeriesColumn::outside_result(column));
        }
    }

    if !tags.is_empty() {
        return tags;
    }
    if outline.is_grouped && !fields.is_empty() {
        return fields;
    }
    schema.tags.iter().map(|tag| SeriesColumn::outside_result(tag)).collect()
}

/// The label that a column of the result becomes, if any.
fn label_of(rule: &Rule, output: &str, result: &ResultSet) -> Option<String> {
    let exact = result.columns.iter().find(|column| column.name == output);
    let other_case = || result.columns.iter().find(|it| it.name.eq_ignore_ascii_case(output));
    // An InfluxQL result without rows has no columns, but its tags are always strings.
    let (name, kind) = match exact.or_else(other_case) {
        Some(column) => (&*column.name, column.kind),
        None if result.columns.is_empty() => (output, ColumnKind::Text),
        None => return None,
    };
    let is_label = if rule.by.is_empty() {
        kind == ColumnKind::Text
    } else {
        rule.by.iter().any(|by| by == name)
    };
    is_label.then(|| label_name(name))
}
