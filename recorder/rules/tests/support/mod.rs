//! Helpers that build a rule engine from YAML, pass line protocol through it, and read the results.

use std::ops::ControlFlow;
use std::path::Path;
use std::sync::Arc;

use tidewire_points::{Format, Heads, Reader, Target};
use tidewire_rules::{RuleEngine, Rules};
use tidewire_store::{Batch, Store, TableName, Value, Want};

/// Parses a file of rules. The files that they name are looked up in `folder`.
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

/// Passes lines through one rule, in order. A case is a line and its expected outcome: the line
/// that is stored, if any, and the reason of each failure, separated by ` | `.
pub fn check(rule: &str, cases: &[(&str, &str)]) {
    check_in(Path::new("."), rule, cases);
}

/// Does what [`check`] does, for a rule that names files in `folder`.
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
            row.after.as_deref().into_iter().chain(reasons).map(normalized).collect();
        let expected: Vec<String> =
            expected.split(" | ").filter(|part| !part.is_empty()).map(normalized).collect();
        assert_eq!(described, expected, "{rule}: {line}");
    }
}

/// Sorts the tags and fields of a line. Other text, such as a reason, stays as it is.
fn normalized(text: &str) -> String {
    let Ok(Some(mut line)) = tidewire_line::parse(text) else { return text.to_owned() };
    line.tags.sort();
    line.fields.sort_by(|(a, _), (b, _)| a.cmp(b));
    line.to_string()
}

/// The values of a field, in the order of series and times.
pub fn values(store: &Store, table: &str, field: &str) -> Vec<String> {
    let all_times = i64::MIN..=i64::MAX;
    let Some(view) = store.tables().view(&TableName::new(table), &all_times).unwrap() else {
        return Vec::new();
    };
    let series = view.series_in(&all_times);
    let Some(field) = view.fields().iter().position(|candidate| &*candidate.name == field) else {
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
