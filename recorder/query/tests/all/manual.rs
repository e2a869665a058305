//! The queries of `docs/reference/query-examples.md` and `docs/guides/sql-recipes.md` have the results that the pages give.

use std::path::Path;

use tidewire_query::{Engine, Table};
use tidewire_store::{Store, StoreOptions, TableName, Value};

use crate::common::publish;

/// The columns of the examples that say where a row comes from.
const TAGS: [&str; 4] = ["site", "pump", "machine", "symbol"];

fn page(name: &str) -> String {
    std::fs::read_to_string(Path::new(env!("CARGO_MANIFEST_DIR")).join("../../docs").join(name))
        .unwrap()
}

/// The cells of the first table in a text, the names of its columns first.
fn table(text: &str) -> Vec<Vec<&str>> {
    let lines = text.lines().skip_while(|line| !line.starts_with('|'));
    let lines = lines.take_while(|line| line.starts_with('|'));
    let cells = |line| -> Vec<&str> {
        let line: &str = line;
        line.trim_matches('|').split('|').map(str::trim).collect()
    };
    // The second line draws the alignment.
    lines.enumerate().filter(|(at, _)| *at != 1).map(|(_, line)| cells(line)).collect()
}

/// Writes a table of the page.
fn write(store: &Store, name: &str, text: &str) {
    let found = table(text);
    let mut batch = store.batch();
    let rows = batch.rows(&TableName::new(name));
    for row in &found[1..] {
        let (mut time, mut tags) = (0, Vec::new());
        for (column, text) in found[0].iter().zip(row).filter(|(_, text)| !text.is_empty()) {
            if *column == "time" {
                time = nanoseconds(text);
            } else if TAGS.contains(column) {
                tags.push((*column, *text));
            } else {
                let value = match (text.parse(), text.parse()) {
                    (Ok(number), _) => Value::Float(number),
                    (_, Ok(truth)) => Value::Boolean(truth),
                    _ => Value::Text(text),
                };
                let column = rows.column(column, value.kind());
                rows.set(column, value);
            }
        }
        let series = rows.series(tags);
        rows.end(series, time);
    }
    store.write(batch).unwrap();
}

/// Of a day in June 2026: `2026-06-01 09:30`
fn nanoseconds(text: &str) -> i64 {
    let number = |at: std::ops::Range<usize>| text[at].parse::<i64>().unwrap();
    const JUNE: i64 = 1_780_272_000;
    let minutes = (number(8..10) - 1) * 1440 + number(11..13) * 60 + number(14..16);
    (JUNE + minutes * 60) * 1_000_000_000
}

/// A result as the page shows it: times without what is 0 at their end.
fn shown(result: &Table) -> Vec<Vec<String>> {
    let cell = |text: &str| {
        let Some((time, zone)) = text.split_once(":00.000000000") else { return text.to_owned() };
        format!("{}{}", time.replace('T', " "), zone.trim_end_matches('Z'))
    };
    let csv = result.to_csv();
    csv.lines().map(|line| split(line).iter().map(|text| cell(text)).collect()).collect()
}

/// The cells of a line of CSV.
fn split(line: &str) -> Vec<String> {
    let (mut cells, mut quoted) = (vec![String::new()], false);
    for c in line.chars() {
        match c {
            '"' => quoted = !quoted,
            ',' if !quoted => cells.push(String::new()),
            c => cells.last_mut().unwrap().push(c),
        }
    }
    cells
}

/// Runs the statements of a section, and lists those whose result is not the table below them.
fn check(engine: &Engine, example: &str, wrong: &mut Vec<String>) {
    let blocks: Vec<&str> = example.split("```").collect();
    assert!(blocks.len() > 2, "no statement: {example}");
    for block in blocks[1..].chunks_exact(2) {
        let (language, statement) = block[0].split_once('\n').unwrap();
        let result = match language {
            "sql" => engine.sql_blocking(statement),
            "influxql" => engine.influxql(statement),
            other => panic!("{other} in {example}"),
        };
        let result = result.unwrap_or_else(|error| panic!("{statement}\n{error}"));
        let result = shown(&result);
        if result != table(block[1]) {
            let lines: Vec<String> =
                result.iter().map(|row| format!("| {} |", row.join(" | "))).collect();
            wrong.push(format!("{statement}{}", lines.join("\n")));
        }
    }
}

#[test]
fn the_examples_have_the_results_shown() {
    let dir = tempfile::tempdir().unwrap();
    let store = Store::open(dir.path(), StoreOptions::default()).unwrap();
    let page = page("reference/query-examples.md");
    let (head, _) = page.split_once("### 1.").unwrap();
    let (pumps, visits) = head.split_once("`visit`").unwrap();
    write(&store, "pump", pumps);
    write(&store, "visit", visits);
    store.sync().unwrap();

    let engine = Engine::open(dir.path()).unwrap();
    let (mut examples, mut wrong) = (0, Vec::new());
    for example in page.split("\n### ").skip(1) {
        let example = example.split("\n## ").next().unwrap();
        examples += 1;
        assert!(example.starts_with(&format!("{examples}. ")), "{example}");
        check(&engine, example, &mut wrong);
    }
    assert_eq!(examples, 20);
    // What functions over time give stands in a table of its own, a list for all rows.
    let (_, section) = page.split_once("\n## Values over time").unwrap();
    let statement = section.split("```").nth(1).unwrap().trim_start_matches("sql");
    let functions = table(section);
    assert!(functions.len() > 9, "{functions:?}");
    for row in &functions[1..] {
        let statement = statement.replace('…', row[0].trim_matches('`'));
        let result =
            engine.sql_blocking(&statement).unwrap_or_else(|error| panic!("{statement}\n{error}"));
        let text =
            |row: &Vec<String>| if row[0].is_empty() { "–".to_owned() } else { row[0].clone() };
        let found: Vec<String> = shown(&result)[1..].iter().map(text).collect();
        if found.join(", ") != row[2] {
            wrong.push(format!("{}: {}", row[0], found.join(", ")));
        }
    }
    assert!(wrong.is_empty(), "the answers are:\n{}", wrong.join("\n\n"));
}

#[test]
fn the_recipes_have_the_results_shown() {
    let dir = tempfile::tempdir().unwrap();
    let store = Store::open(dir.path(), StoreOptions::default()).unwrap();
    let page = page("guides/sql-recipes.md");
    let data = |name: &str| page.split_once(&format!("\n`{name}` ")).unwrap().1;
    ["press", "trades", "quotes"].iter().for_each(|name| write(&store, name, data(name)));
    for (topic, ty) in
        [("/joint_states", "sensor_msgs/msg/JointState"), ("/tf", "tf2_msgs/msg/TFMessage")]
    {
        let sample =
            |row: Vec<&str>| (nanoseconds(row[0]), row[1].trim_matches('`').parse().unwrap());
        let ty = tidewire_types::registry().get(ty).unwrap();
        publish(
            &store,
            &format!("rt{topic}"),
            &ty,
            table(data(topic)).into_iter().skip(1).map(sample),
        );
    }
    store.sync().unwrap();
    let (engine, mut wrong) = (Engine::open(dir.path()).unwrap(), Vec::new());
    let recipes: Vec<&str> = page.split("\n### ").skip(1).collect();
    recipes.iter().for_each(|recipe| check(&engine, recipe, &mut wrong));
    assert!(recipes.len() >= 10 && wrong.is_empty(), "the results are:\n{}", wrong.join("\n\n"));
}
