//! What a rule watches: its query's outline, matched with the columns of its table.

use serde_json::Value;
use tidewire_query::TableSchema;
use tidewire_query::outline::{Outline, OutlineCondition, OutputColumn, quote_influxql};

use crate::alert::Labels;
use crate::find::{label, label_value};
use crate::notification::Place;
use crate::recording::StoredTable;
use crate::result::{Kind, ResultSet};
use crate::rules::{Language, Missing, Rule};

/// More fields would crowd a chart.
const MAX_CHART_FIELDS: usize = 4;

#[derive(Clone, Debug, Default)]
pub(crate) struct Subject {
    table: String,
    from: String,
    /// The numbers and flags that the rule looks at.
    signals: Vec<String>,
    /// The columns that tell the rule's series apart.
    series: Vec<SeriesColumn>,
    /// The tags for which the query demands one value.
    fixed_tags: Labels,
    /// The query's conditions on time and series, without those on values.
    scope: Vec<String>,
    /// The query reads only recent rows, so a series that stops drops out of it.
    pub has_window: bool,
    /// The query counts or sums, so its values fall before a series that stops has dropped out.
    pub accumulates: bool,
    /// Whether a series that stops is a fault.
    pub expects_reports: bool,
}

#[derive(Clone, Debug)]
struct SeriesColumn {
    column: String,
    label: String,
    /// Whether the rule's own alerts have this label, and not only that of a stopped series.
    is_in_result: bool,
}

impl SeriesColumn {
    fn outside_result(column: &str) -> Self {
        Self { column: column.to_owned(), label: label(column), is_in_result: false }
    }
}

impl Subject {
    pub fn new(rule: &Rule, outline: &Outline, table: &StoredTable, result: &ResultSet) -> Self {
        let schema = &table.schema;
        let mut subject = Self {
            table: schema.name.clone(),
            from: outline.from.clone(),
            accumulates: outline.accumulates,
            series: series_columns(rule, outline, schema, result),
            ..Self::default()
        };
        for condition in &outline.conditions {
            subject.add_condition(condition, schema);
        }

        // The fields that `when` names come first, since the first one decides whether a series reports.
        let typed: Vec<&str> =
            outline.used_columns.iter().filter_map(|name| column_of(schema, name)).collect();
        let tested =
            rule.words_of_when().filter(|word| outline.has_wildcard || typed.contains(word));
        let mut reads_list = false;
        for name in tested.chain(typed.iter().copied()) {
            let Some(field) = schema.fields.iter().find(|field| field.name == name) else {
                continue;
            };
            reads_list |= field.kind == "list";
            let is_signal = ["float", "decimal", "integer", "boolean"].contains(&field.kind)
                && !subject.names_series(name);
            if is_signal && !subject.signals.contains(&field.name) {
                subject.signals.push(field.name.clone());
            }
        }
        // An import without `--tag` makes events of the readings of several machines.
        let names_machines_in_field = schema.tags.is_empty() && !subject.series.is_empty();
        let has_readings = !table.has_events || names_machines_in_field;
        subject.expects_reports = match rule.missing {
            Missing::Ignore => false,
            Missing::Series => true,
            Missing::Automatic | Missing::Fire => {
                has_readings && (reads_list || !subject.signals.is_empty())
            }
        };
        subject
    }

    fn names_series(&self, column: &str) -> bool {
        self.series.iter().any(|it| it.column == column)
    }

    fn add_condition(&mut self, condition: &OutlineCondition, schema: &TableSchema) {
        let columns: Option<Vec<&str>> =
            condition.columns.iter().map(|name| column_of(schema, name)).collect();
        let Some(columns) = columns else { return };
        let selects_series =
            |column: &str| schema.tags.iter().any(|tag| tag == column) || self.names_series(column);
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
        self.series.iter().all(|it| it.is_in_result)
    }

    /// Those of an alert's labels that have the names of the series' columns, whatever their values come from.
    pub fn likely_series_of(&self, labels: &Labels) -> Labels {
        let mut series = labels.clone();
        series.retain(|name, _| self.series.iter().any(|it| it.label == *name));
        series
    }

    /// Those of an alert's labels that name its series.
    pub fn series_of(&self, labels: &Labels) -> Labels {
        self.series
            .iter()
            .filter(|it| it.is_in_result)
            .filter_map(|it| Some((it.label.clone(), labels.get(&it.label)?.clone())))
            .collect()
    }

    pub fn place_of(&self, labels: &Labels) -> Place {
        let own = self.series.iter().filter_map(|it| Some((&it.column, labels.get(&it.label)?)));
        let fixed =
            self.fixed_tags.iter().filter(|(tag, _)| own.clone().all(|(column, _)| column != *tag));
        let tags: Vec<(&String, &String)> = fixed.chain(own.clone()).collect();
        Place {
            machine: Vec::from_iter(tags.iter().map(|(_, value)| value.as_str())).join(" "),
            table: self.table.clone(),
            fields: self.signals.iter().take(MAX_CHART_FIELDS).cloned().collect(),
            tags: tags.into_iter().map(|(tag, value)| (tag.clone(), value.clone())).collect(),
        }
    }

    /// The query for the time of each series' latest report, within the rule's window.
    pub fn reports_query(&self, language: Language) -> String {
        let keys: Vec<String> = self.series.iter().map(|it| quoted(&it.column, language)).collect();
        let signal = self.signals.first().map(|signal| quoted(signal, language));
        let mut conditions = self.scope.clone();
        let selected = match language {
            Language::Sql => {
                conditions.extend(signal.map(|signal| format!("{signal} IS NOT NULL")));
                [&keys[..], &["max(time) AS time".to_owned()]].concat().join(", ")
            }
            Language::InfluxQl => format!("last({})", signal.as_deref().unwrap_or("*")),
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
        let report = |row: &Vec<Value>| {
            let time = row[result.column("time")?].as_str()?;
            let series = self.series.iter().filter_map(|it| {
                Some((it.label.clone(), label_value(&row[result.column(&it.column)?])?))
            });
            Some((series.collect(), time.to_owned()))
        };
        result.rows.iter().filter_map(report).collect()
    }
}

fn quoted(name: &str, language: Language) -> String {
    match language {
        Language::Sql => format!("\"{}\"", name.replace('"', "\"\"")),
        Language::InfluxQl => quote_influxql(name),
    }
}

/// The column that a query means by a name, which may differ in case or have its table in front.
fn column_of<'a>(schema: &'a TableSchema, typed: &str) -> Option<&'a str> {
    let fields = schema.fields.iter().map(|field| &field.name);
    let mut columns = schema.tags.iter().chain(fields).map(String::as_str).chain(["time"]);
    let exact = columns.clone().find(|column| *column == typed);
    let found = exact.or_else(|| columns.find(|column| column.eq_ignore_ascii_case(typed)));
    found.or_else(|| column_of(schema, typed.split_once('.')?.1))
}

/// The tags by which the query tells rows apart. Without any, the fields that it groups by take their place, or else all tags.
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
        labelled.partition(|it| schema.tags.contains(&it.column));
    for column in outline.shaping_columns.iter().filter_map(|name| column_of(schema, name)) {
        if schema.tags.iter().any(|tag| tag == column) && tags.iter().all(|it| it.column != column)
        {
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
    // An InfluxQL result without rows has no columns, but its tags are always strings.
    let (name, kind) = match result.columns.iter().find(|it| it.name.eq_ignore_ascii_case(output)) {
        Some(column) => (&*column.name, column.kind),
        None if result.columns.is_empty() => (output, Kind::Text),
        None => return None,
    };
    let is_label =
        if rule.by.is_empty() { kind == Kind::Text } else { rule.by.iter().any(|by| by == name) };
    is_label.then(|| label(name))
}
