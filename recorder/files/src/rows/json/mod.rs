//! JSON lines, or an array of objects. Nested members have names such as `engine.speed`; nested arrays become strings.

mod digits;
mod exact;
mod number;
mod stream;

use std::collections::{HashMap, HashSet};
use std::path::Path;

use serde_json::Value as Json;
use tidewire_csv::Reading;
use tidewire_store::{Decimal, LogicalType, Value};

use exact::Exact;
use number::Numbers;
use stream::each;

use super::common;
use super::error::Abort;
use super::quality::{self, QualityFilter};
use super::sink::{Column, Sink};
use super::typed::{Declared, list_text};
use super::{RowsError, Settings};

/// Rows from which the time column and its format are detected.
const DETECTION_ROWS: usize = 1000;

/// They are held in memory, so fewer are taken if their text is longer than this.
const DETECTION_BYTES: usize = 16 << 20;

const MAX_MEMBERS: usize = 10_000;

/// The members seen so far, and their values in one object.
#[derive(Default)]
struct Object {
    names: Vec<String>,
    indices: HashMap<String, usize>,
    cells: Vec<Option<Json>>,
}

pub fn read(path: &Path, options: &Settings, sink: &mut Sink<'_>) -> Result<(), Abort> {
    let mut object = Object::default();
    let (mut rows, mut has_numbers) = (Vec::new(), HashSet::new());
    let (mut bytes, mut invalid) = (0, None);
    each(path, options, &mut |line, text_of, read| {
        if let Err(why) = read.and_then(|value| object.fill(value)) {
            invalid.get_or_insert_with(|| format!("; line {line}: {why}"));
        } else {
            bytes += text_of.len();
            let cells = object.cells.iter().enumerate();
            has_numbers
                .extend(cells.filter_map(|(at, cell)| cell.as_ref()?.is_number().then_some(at)));
            rows.push(
                object
                    .cells
                    .iter()
                    .map(|cell| cell.as_ref().map_or_else(String::new, text))
                    .collect(),
            );
        }
        Ok(rows.len() < DETECTION_ROWS && bytes < DETECTION_BYTES)
    })?;
    if rows.is_empty() {
        let example = r#"{"time": "2026-05-01T12:00:00Z", "level": 1.5}"#;
        let invalid = invalid.unwrap_or_default();
        let what = format!("no line of it is an object such as `{example}`{invalid}");
        return Err(RowsError::file(path, what).into());
    }
    rows.iter_mut().for_each(|row: &mut Vec<String>| row.resize(object.names.len(), String::new()));
    let is_tag = |name: &String| options.tags.contains(name) || name.eq_ignore_ascii_case("point");
    let column = |(at, name): (usize, &String)| Column {
        name: common::name(name, at),
        is_tag: is_tag(name),
    };
    let first_columns: Vec<Column> = object.names.iter().enumerate().map(column).collect();
    let mut candidates = quality::candidates(&first_columns);
    for candidate in &mut candidates {
        rows.iter().for_each(|row| candidate.look_at(&row[candidate.status]));
    }
    // It is made at the first row, when the exact decimals are declared.
    let mut qualities = None;
    let mut reading = Reading::of_cells(path, &object.names, rows, &options.reading)?;
    let times = reading.time_cells();
    let facts = reading.facts().iter().filter(|(name, _)| matches!(*name, "time" | "zone"));
    sink.about.facts.extend(facts.cloned());
    sink.about.notes.extend(reading.guesses().iter().filter(|it| it.contains("time")).cloned());
    for (option, given) in [("tag", &options.tags), ("exact", &options.exact)] {
        if let Some(missing) = given.iter().find(|name| !object.indices.contains_key(*name)) {
            let there = object.names.iter().map(String::as_str);
            return Err(common::no_column(path, option, missing, there).into());
        }
    }
    let mut numbers = Numbers::new(reading.columns(), &has_numbers);
    let timestamps = reading.columns().iter().filter(|column| column.holds_times());
    let zones = timestamps.clone().map(|column| (column.name.clone(), reading.zone_of(column)));
    sink.typed.stated_zones.extend(zones);
    let timestamps: Vec<usize> = timestamps.map(|column| column.place()).collect();
    let mut columns: Vec<Column> = Vec::new();
    let (mut lists, mut exact) = (Vec::new(), Exact::default());
    // The members that are list fields in the recording.
    let mut list_fields = Vec::new();
    let is_local = reading.facts().iter().any(|(name, zone)| *name == "zone" && zone != "UTC");
    // The members that make a row's time: tags name the series that a local time is placed in.
    let mut needed = times.clone();
    needed.extend(reading.zone_cell());
    for at in (0..object.names.len()).filter(|at| is_tag(&object.names[*at])) {
        reading.take_cell_as_tag(at);
        needed.extend(is_local.then_some(at));
    }
    each(path, options, &mut |line, text_of, read| {
        let filled = read.and_then(|value| object.fill(value));
        for (at, name) in object.names.iter().enumerate().skip(columns.len()) {
            columns.push(column((at, name)));
            if is_tag(name) || times.contains(&at) {
                continue;
            }
            if options.exact.contains(name) {
                sink.decimal(&columns[at], Decimal::MAX_DIGITS, 0);
            }
            if matches!(sink.stored_type(&columns[at].name), Some(LogicalType::List(_))) {
                list_fields.push(at);
            }
            if timestamps.contains(&at) {
                sink.declare(&columns[at], Declared::TimeTexts);
            }
            if sink.is_decimal(&columns[at].name) {
                exact.members.push(at);
            } else if let Some(kind) = numbers.kind(at) {
                sink.claim(&columns[at], kind);
            }
        }
        let parsed = filled.and_then(|()| {
            let texts = needed.iter().map(|at| (*at, object.cells.get(*at)));
            let texts: Vec<(usize, String)> = texts
                .map(|(at, cell)| {
                    (at, cell.and_then(Option::as_ref).map_or_else(String::new, text))
                })
                .collect();
            let cell =
                |at: usize| texts.iter().find(|(place, _)| *place == at).map(|(_, text)| &**text);
            let time = reading.time(cell).map_err(|misfit| misfit.what)?;
            let is_field = |at: usize| !columns[at].is_tag && !times.contains(&at);
            Ok((time, exact.read(&object, text_of, &numbers, is_field)?))
        });
        let (time, decimals) = match parsed {
            Ok(parsed) => parsed,
            Err(reason) => {
                return sink.refuse.put(line, reason, text_of).map(|()| true).map_err(Abort::from);
            }
        };
        let texts: Vec<Option<String>> = object
            .cells
            .iter()
            .enumerate()
            .map(|(at, cell)| {
                let list = cell.as_ref().filter(|cell| cell.is_array())?;
                if list_fields.contains(&at) {
                    return list_text(list).ok();
                }
                if !lists.contains(&at) {
                    lists.push(at);
                }
                Some(list.to_string())
            })
            .collect();
        let cells = object.cells.iter().zip(&texts).enumerate();
        let mut cells: Vec<Option<Value<'_>>> = cells
            .map(|(at, (cell, list))| match cell {
                _ if times.contains(&at) || exact.members.contains(&at) => None,
                Some(Json::Bool(flag)) => Some(Value::Boolean(*flag)),
                Some(Json::Number(number)) => numbers.value(at, number),
                Some(Json::String(text)) if text.is_empty() => None,
                Some(Json::String(text)) if columns[at].is_tag => Some(Value::Text(text)),
                Some(Json::String(text)) => numbers.text(at, text),
                Some(Json::Array(_)) => list.as_deref().map(Value::Text),
                _ => None,
            })
            .collect();
        decimals.iter().for_each(|(at, text)| cells[*at] = text.as_deref().map(Value::Text));
        let qualities =
            qualities.get_or_insert_with(|| QualityFilter::new(&candidates, &columns, sink));
        qualities.row(sink, time, &columns, &cells).map(|()| true)
    })?;
    sink.about.facts.push(common::tags(&columns));
    sink.about.notes.extend(qualities.unwrap_or_default().notes(&columns));
    sink.about.notes.extend(reading.notes());
    sink.about.notes.extend(numbers.notes(&object.names));
    sink.about.notes.extend(exact.notes(&object.names));
    if !lists.is_empty() {
        let lists: Vec<&str> = lists.iter().map(|at| &*object.names[*at]).collect();
        sink.about.notes.push(format!("lists are imported as text: `{}`", lists.join("`, `")));
    }
    Ok(())
}

impl Object {
    /// Loads the next object.
    fn fill(&mut self, value: Json) -> Result<(), String> {
        self.cells.iter_mut().for_each(|cell| *cell = None);
        match value {
            Json::Object(members) if !members.is_empty() => {
                self.put(String::new(), Json::Object(members))
            }
            Json::Object(_) => Err("the object is empty".to_owned()),
            _ => Err("expected an object such as `{\"level\": 1.5}`".to_owned()),
        }
    }

    fn put(&mut self, name: String, value: Json) -> Result<(), String> {
        let members = match value {
            Json::Object(members) => members,
            value => {
                let at = match self.indices.get(&name) {
                    Some(at) => *at,
                    None if self.names.len() >= MAX_MEMBERS => {
                        return Err(format!(
                            "with `{name}` there are more than {MAX_MEMBERS} different members"
                        ));
                    }
                    None => {
                        self.names.push(name.clone());
                        self.indices.insert(name, self.names.len() - 1);
                        self.cells.push(None);
                        self.names.len() - 1
                    }
                };
                self.cells[at] = Some(value);
                return Ok(());
            }
        };
        members.into_iter().try_for_each(|(member, value)| {
            let name = if name.is_empty() { member } else { format!("{name}.{member}") };
            self.put(name, value)
        })
    }
}

/// A value as a CSV cell.
fn text(value: &Json) -> String {
    match value {
        Json::Null => String::new(),
        Json::String(text) => text.clone(),
        other => other.to_string(),
    }
}
