//! Rules and lines.

use std::ops::ControlFlow;
use std::path::Path;
use std::sync::Arc;

use tidewire_points::{Format, Heads, Reader, Target};
use tidewire_rules::{RuleEngine, Rules};
use tidewire_store::{Batch, Store, TableName, Value, Want};

pub fn engine(rules: &str, folder: &Path) -> Arc<RuleEngine> {
    let rules = Rules::parse("rules.yaml", rules, folder).unwrap_or_else(|error| panic!("{error}"));
    Arc::new(RuleEngine::new(&rules))
}

/// Reads lines into a batch.
pub fn read(batch: Batch, heads: &Heads, lines: &str) -> Batch {
    let mut reader = Reader::new(&Format::Lines, heads, batch, Target::default());
    reader.read(lines.as_bytes(), true);
    let (batch, report) = reader.end();
    assert_eq!(report.refused, 0, "{report}");
    batch
}

/// Tries one rule on lines. What is expected of each is the line that is stored, or why none is.
pub fn check(rule: &str, cases: &[(&str, &str)]) {
    check_in(Path::new("."), rule, cases);
}

pub fn check_in(folder: &Path, rule: &str, cases: &[(&str, &str)]) {
    let lines: Vec<&str> = cases.iter().map(|(line, _)| *line).collect();
    let engine = engine(&format!("rules:\n- {rule}"), folder);
    let mut batch = read(Batch::new(engine.registry()), &Heads::default(), &lines.join("\n"));
    let mut found = Vec::new();
    engine.try_on(&mut batch, &mut |row| found.push(row)).unwrap();
    assert_eq!(found.len(), cases.len());
    for (row, (line, expected)) in found.iter().zip(cases) {
        assert_eq!(row.before, *line);
        let reasons = row.failures.iter().map(|(_, reason)| &**reason);
        let described: Vec<String> =
            row.after.as_deref().into_iter().chain(reasons).map(in_order).collect();
        let expected: Vec<String> =
            expected.split(" | ").filter(|it| !it.is_empty()).map(in_order).collect();
        assert_eq!(described, expected, "{rule}: {line}");
    }
}

/// A line with its tags and fields by name. Reasons are no lines.
fn in_order(text: &str) -> String {
    let Ok(Some(mut line)) = tidewire_line::parse(text) else { return text.to_owned() };
    line.tags.sort();
    line.fields.sort_by(|(a, _), (b, _)| a.cmp(b));
    line.to_string()
}

/// The values of a field, in the order of series and times.
pub fn values(store: &Store, table: &str, field: &str) -> Vec<String> {
    let all = i64::MIN..=i64::MAX;
    let Some(view) = store.tables().view(&TableName::new(table), &all).unwrap() else {
        return Vec::new();
    };
    let series = view.series_in(&all);
    let Some(field) = view.fields().iter().position(|it| &*it.name == field) else {
        return Vec::new();
    };
    let mut found = Vec::new();
    view.read(&Want::new(&series, &[field]), &mut |_, piece| {
        let cells = piece.rows.clone().filter_map(|row| piece.cells[0]?.get(row));
        found.extend(cells.map(|value| match value {
            Value::Text(text) => text.to_owned(),
            Value::Float(value) => value.to_string(),
            other => format!("{other:?}"),
        }));
        ControlFlow::Continue(())
    })
    .unwrap();
    found
}
