//! The queries of `docs/reference/query-examples.md` and `docs/guides/sql-recipes.md` have the
//! results that the pages give.
//!
//! Each page shows its data as Markdown tables, which the tests write into a store. Each code block
//! is then run, and compared with the table below it.

use std::path::Path;

use tidewire_query::{Engine, Table};
use tidewire_store::{Store, StoreOptions, TableName, Value};

use crate::common::{SECOND, publish, run_sql};

/// The columns of the examples that say where a row comes from.
const TAGS: [&str; 4] = ["site", "pump", "machine", "symbol"];

fn read_page(name: &str) -> String {
    std::fs::read_to_string(Path::new(env!("CARGO_MANIFEST_DIR")).join("../../docs").join(name))
        .unwrap()
}

/// The cells of the first table in a text, the names of its columns first.
fn first_table(text: &str) -> Vec<Vec<&str>> {
    let lines = text.lines().skip_while(|line| !line.starts_with('|'));
    let lines = lines.take_while(|line| line.starts_with('|'));

    // The second line draws the alignment.
    lines
        .enumerate()
        .filter(|(index, _)| *index != 1)
        .map(|(_, line)| markdown_cells(line))
        .collect()
}

fn markdown_cells(line: &str) -> Vec<&str> {
    line.trim_matches('|').split('|').map(str::trim).collect()
}

/// Writes a table of the page.
fn write_table(store: &Store, name: &str, text: &str) {
    let table = first_table(text);
    let mut batch = store.batch();
    let rows = batch.rows(&TableName::new(name));

    for row in &table[1..] {
        let mut time = 0;
        let mut tags = Vec::new();
        for (column, text) in table[0].iter().zip(row).filter(|(_, text)| !text.is_empty()) {
            if *column == "time" {
                time = parse_time(text);
            } else if TAGS.contains(column) {
                tags.push((*column, *text));
            } else {
                let value = match (text.parse(), text.parse()) {
                    (Ok(number), _) => Value::Float(number),
                    (_, Ok(boolean)) => Value::Boolean(boolean),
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

/// Converts a time in June 2026, such as `2026-06-01 09:30`, to nanoseconds.
fn parse_time(text: &str) -> i64 {
    const FIRST_OF_JUNE: i64 = 1_780_272_000;
    let [day, hour, minute] =
        [8..10, 11..13, 14..16].map(|digits| text[digits].parse::<i64>().unwrap());
    let minutes = (day - 1) * 1440 + hour * 60 + minute;
    (FIRST_OF_JUNE + minutes * 60) * SECOND
}

/// The cells of a result, with times shortened to minutes as the pages show them.
fn as_on_page(result: &Table) -> Vec<Vec<String>> {
    let cell = |text: &str| {
        let Some((time, zone)) = text.split_once(":00.000000000") else { return text.to_owned() };
        format!("{}{}", time.replace('T', " "), zone.trim_end_matches('Z'))
    };
    let csv = result.to_csv();
    csv.lines().map(|line| csv_cells(line).iter().map(|text| cell(text)).collect()).collect()
}

/// The cells of a line of CSV.
fn csv_cells(line: &str) -> Vec<String> {
    let mut cells = vec![String::new()];
    let mut quoted = false;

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
fn check_section(engine: &Engine, example: &str, mismatches: &mut Vec<String>) {
    let blocks: Vec<&str> = example.split("```").collect();
    assert!(blocks.len() > 2, "no statement: {example}");

    // The pieces alternate between a code block and the text below it.
    for block in blocks[1..].as_chunks::<2>().0 {
        let (language, statement) = block[0].split_once('\n').unwrap();
        let result = match language {
            "sql" => engine.sql_blocking(statement),
            "influxql" => engine.influxql(statement),
            other => panic!("{other} in {example}"),
        };
        let result = result.unwrap_or_else(|error| panic!("{statement}\n{error}"));
        let result = as_on_page(&result);
        if result != first_table(block[1]) {
            let lines: Vec<String> =
                result.iter().map(|row| format!("| {} |", row.join(" | "))).collect();
            mismatches.push(format!("{statement}{}", lines.join("\n")));
        }
    }
}

#[test]
fn the_examples_have_the_results_shown() {
    let dir = tempfile::tempdir().unwrap();
    let store = Store::open(dir.path(), StoreOptions::default()).unwrap();
    let page = read_page("reference/query-examples.md");
    let (head, _) = page.split_once("### 1.").unwrap();
    let (pumps, visits) = head.split_once("`visit`").unwrap();
    write_table(&store, "pump", pumps);
    write_table(&store, "visit", visits);
    store.sync().unwrap();

    let engine = Engine::open(dir.path()).unwrap();

    let mut examples = 0;
    let mut mismatches = Vec::new();
    for example in page.split("\n### ").skip(1) {
        let example = example.split("\n## ").next().unwrap();
        examples += 1;
        assert!(example.starts_with(&format!("{examples}. ")), "{example}");
        check_section(&engine, example, &mut mismatches);
    }

    assert_eq!(examples, 20);

    check_function_table(&engine, &page, &mut mismatches);
    assert!(mismatches.is_empty(), "the answers are:\n{}", mismatches.join("\n\n"));
}

/// Checks the section "Values over time". It has one statement with a `…`, and a table of the calls
/// that go there. The third column lists each call's results.
fn check_function_table(engine: &Engine, page: &str, mismatches: &mut Vec<String>) {
    let (_, section) = page.split_once("\n## Values over time").unwrap();
    let statement = section.split("```").nth(1).unwrap().trim_start_matches("sql");
    let functions = first_table(section);
    assert!(functions.len() > 9, "{functions:?}");

    for row in &functions[1..] {
        let statement = statement.replace('…', row[0].trim_matches('`'));
        let result = run_sql(engine, &statement);
        let text =
            |row: &Vec<String>| if row[0].is_empty() { "–".to_owned() } else { row[0].clone() };
        let found: Vec<String> = as_on_page(&result)[1..].iter().map(text).collect();
        if found.join(", ") != row[2] {
            mismatches.push(format!("{}: {}", row[0], found.join(", ")));
        }
    }
}

#[test]
fn the_recipes_have_the_results_shown() {
    let dir = tempfile::tempdir().unwrap();
    let store = Store::open(dir.path(), StoreOptions::default()).unwrap();
    let page = read_page("guides/sql-recipes.md");
    let data = |name: &str| page.split_once(&format!("\n`{name}` ")).unwrap().1;

    for name in ["press", "trades", "quotes"] {
        write_table(&store, name, data(name));
    }

    for (topic, ty) in
        [("/joint_states", "sensor_msgs/msg/JointState"), ("/tf", "tf2_msgs/msg/TFMessage")]
    {
        let sample =
            |row: Vec<&str>| (parse_time(row[0]), row[1].trim_matches('`').parse().unwrap());
        let ty = tidewire_types::registry().get(ty).unwrap();
        let samples = first_table(data(topic)).into_iter().skip(1).map(sample);
        publish(&store, &format!("rt{topic}"), &ty, samples);
    }
    store.sync().unwrap();
    let engine = Engine::open(dir.path()).unwrap();

    let mut mismatches = Vec::new();
    let recipes: Vec<&str> = page.split("\n### ").skip(1).collect();
    for recipe in &recipes {
        check_section(&engine, recipe, &mut mismatches);
    }

    assert!(recipes.len() >= 10);
    assert!(mismatches.is_empty(), "the results are:\n{}", mismatches.join("\n\n"));
}
