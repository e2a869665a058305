//! Parses the YAML of a dashboard board: its title, time range and variables. `panel` parses the
//! items of `charts`.
//!
//! Each function adds what is wrong to `problems` and goes on, so that the user sees all errors at
//! once. A board with any problem is discarded.

use std::rc::Rc;
use std::sync::Arc;

use jiff::Timestamp;
use tidewire_yaml::{Content, Fields, Node, Problems, Source, read};

use super::panel::Panel;
use super::values::{is_variable_name, text};
use super::{Board, BoardError, BoardTime, Comparison, Variable};

/// A board that names no time range shows the last five minutes.
const DEFAULT_TIME: BoardTime = BoardTime::Last(300.0);

/// Parses a board.
///
/// # Errors
/// All errors, each with its position and a remedy.
pub fn parse(source: &Arc<Source>) -> Result<Board, BoardError> {
    let root = read(source, Content::Settings("write `charts:` with one chart in it"))
        .map_err(BoardError::Invalid)?;
    let mut problems = Problems::default();
    let board = parse_board(&root, &mut problems);
    match board {
        Some(board) if problems.is_empty() => Ok(board),
        _ => Err(BoardError::Invalid(problems.into_vec())),
    }
}

fn parse_board(root: &Node, problems: &mut Problems) -> Option<Board> {
    let keys = ["title", "last", "from", "to", "compare", "zone", "variables", "charts"];
    let fields = problems.fields(root, "a board", &keys)?;
    let title = fields.get("title").and_then(|node| text(node, "a title", problems));
    let time = parse_time(&fields, problems).unwrap_or(DEFAULT_TIME);
    let compare = fields.get("compare").and_then(|node| parse_comparison(node, problems));
    let zone = fields.get("zone").and_then(|node| parse_zone(node, problems));
    let variables = fields.get("variables").map(|node| parse_variables(node, problems));
    let panels = match fields.get("charts") {
        Some(node) => node.list().iter().filter_map(|node| Panel::parse(node, problems)).collect(),
        None => {
            problems.add(&fields.span, "the board has no charts", "add `charts:` with a list");
            Vec::new()
        }
    };
    Some(Board {
        title: title.unwrap_or_default(),
        time,
        compare,
        zone,
        variables: variables.unwrap_or_default(),
        panels,
    })
}

/// Parses `last`, or `from` and `to`. Returns `None` if they are missing or invalid.
fn parse_time(fields: &Fields, problems: &mut Problems) -> Option<BoardTime> {
    if let Some(node) = fields.get("last") {
        if let Some((key, _)) = fields.entry("from").or(fields.entry("to")) {
            let remedy = "leave out `last`, or `from` and `to`";
            problems.add(&key.span, "`last` reaches up to now", remedy);
        }
        let written = text(node, "`last`", problems)?;
        let duration = problems.duration(&written, &node.span, "`last`")?;
        return Some(BoardTime::Last(duration.as_secs_f64()));
    }

    match (fields.entry("from"), fields.entry("to")) {
        (Some((_, from)), Some((_, to))) => parse_range(from, to, problems),
        (None, None) => None,
        (Some((key, _)), None) | (None, Some((key, _))) => {
            let what = "a range has a beginning and an end";
            problems.add(&key.span, what, "write both `from` and `to`");
            None
        }
    }
}

fn parse_range(from_node: &Node, to_node: &Node, problems: &mut Problems) -> Option<BoardTime> {
    let from = parse_date(from_node, problems);
    let to = parse_date(to_node, problems);
    let (from, to) = from.zip(to)?;
    if from >= to {
        problems.add(&to_node.span, "`to` is not after `from`", "change one of them");
        return None;
    }
    Some(BoardTime::Range { from, to })
}

/// Returns µs since the Unix epoch.
fn parse_date(node: &Node, problems: &mut Problems) -> Option<i64> {
    let date = text(node, "a date", problems)?;
    let Ok(time) = date.parse::<Timestamp>() else {
        let remedy = "write it like 2026-05-01T12:00:00Z";
        problems.add(&node.span, format!("`{date}` is not a date with a zone"), remedy);
        return None;
    };
    Some(time.as_microsecond())
}

fn parse_comparison(node: &Node, problems: &mut Problems) -> Option<Comparison> {
    let written = text(node, "`compare`", problems)?;
    if written == "previous" {
        return Some(Comparison::Previous);
    }
    let shift = tidewire_text::duration::parse_duration(&written).filter(|shift| !shift.is_zero());
    let Some(shift) = shift else {
        let remedy = "write `previous`, or how much earlier: 8h, 1d, 1w";
        problems.add(&node.span, format!("`compare` cannot be `{written}`"), remedy);
        return None;
    };
    Some(Comparison::SecondsEarlier(shift.as_secs_f64()))
}

fn parse_zone(node: &Node, problems: &mut Problems) -> Option<String> {
    let name = text(node, "`zone`", problems)?;
    // The browser applies the zone, and may know it although this host knows none.
    let zones = jiff::tz::db();
    if name != "UTC" && zones.get(&name).is_err() && !zones.is_definitively_empty() {
        let remedy = "write UTC, or a name such as Europe/Berlin";
        problems.add(&node.span, format!("`{name}` is not a time zone"), remedy);
    }
    Some(name)
}

fn parse_variables(node: &Rc<Node>, problems: &mut Problems) -> Vec<Variable> {
    let mut variables: Vec<Variable> = Vec::new();
    for node in node.list() {
        let Some(variable) = parse_variable(&node, problems) else { continue };
        if variables.iter().any(|other| other.name == variable.name) {
            let what = format!("two variables are called `{}`", variable.name);
            problems.add(&node.span, what, "rename one of them");
        }
        variables.push(variable);
    }
    variables
}

fn parse_variable(node: &Node, problems: &mut Problems) -> Option<Variable> {
    let fields = problems.fields(node, "a variable", &["name", "table", "tag", "value"])?;
    let [Some(name), Some(table), Some(tag)] = ["name", "table", "tag"].map(|key| fields.get(key))
    else {
        let remedy = "write `{name: pump, table: vibration, tag: point}`";
        problems.add(&fields.span, "a variable needs a name, a table and a tag", remedy);
        return None;
    };
    let variable = Variable {
        name: text(name, "a name", problems)?,
        table: text(table, "a table", problems)?,
        tag: text(tag, "a tag", problems)?,
        value: fields.get("value").and_then(|node| text(node, "a value", problems)),
    };
    if !is_variable_name(&variable.name) {
        let what = format!("`{}` cannot follow a `$`", variable.name);
        problems.add(&name.span, what, "use letters, digits and `_`");
    }
    Some(variable)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn parse(text: &str) -> Result<serde_json::Value, String> {
        super::parse(&Source::new("pumps.yaml", text))
            .map(|board| json!(board))
            .map_err(|error| error.to_string())
    }

    #[test]
    fn the_example_is_a_board() {
        let page = include_str!("mod.rs");
        let example = page.split("```yaml").nth(1).and_then(|rest| rest.split("```").next());
        let text = example.unwrap().replace("\n//! ", "\n").replace("\n//!", "\n");
        let pick = |table, field, tags| json!({"table": table, "field": field, "tags": tags});
        let pump = json!({"point": "plant/pump1"});
        let board = json!({
            "title": "Pumps",
            "time": 900.0,
            "charts": [
                [pick("vibration", "x", pump.clone()), pick("vibration", "y", pump)],
                [pick("current", "amperes", json!({})), pick("temperature", "celsius", json!({}))],
            ],
        });
        let parsed = parse(&text).unwrap();
        for key in ["title", "time", "charts"] {
            assert_eq!(parsed[key], board[key]);
        }
    }

    #[test]
    fn panels_have_types_and_share_their_unit() {
        let board = parse(
            "zone: UTC
variables: [{name: pump, table: t, tag: point}]
charts:
  - {type: stat, title: Hot, table: t, fields: c, tags: {point: $pump}, thresholds: [80, 9.5]}
  - {unit: A, rank: lowest, grid: {y: 4, w: 6, h: 4}, series: [{table: t, fields: a}, {table: t, fields: c, axis: right, unit: °C}]}
  - {type: table, sql: SELECT 1}
  - {type: image, table: /camera}",
        )
        .unwrap();
        let expected = json!([
            {"type": "stat", "title": "Hot", "thresholds": [80.0, 9.5], "series": [{"table": "t", "field": "c", "tags": {"point": "$pump"}}]},
            {"type": "line", "grid": {"y": 4, "w": 6, "h": 4}, "rank": "lowest", "unit": "A", "series": [
                {"table": "t", "field": "a", "tags": {}, "unit": "A"},
                {"table": "t", "field": "c", "tags": {}, "axis": "right", "unit": "°C"},
            ]},
            {"type": "table", "sql": "SELECT 1", "series": []},
            {"type": "image", "series": [{"table": "/camera", "field": "", "tags": {}}]},
        ]);
        assert_eq!(board["panels"], expected);
        assert_eq!(board["variables"], json!([{"name": "pump", "table": "t", "tag": "point"}]));
        assert_eq!((&board["zone"], board["charts"].as_array().unwrap().len()), (&json!("UTC"), 2));
    }

    #[test]
    fn a_range_stands_still() {
        let text = "from: 2026-05-01T12:00:00Z\nto: 2026-05-01T14:00:00+01:00\ncharts: [{table: t, fields: f}]";
        let time = parse(text).unwrap()["time"].clone();
        assert_eq!(time["to"].as_i64().unwrap() - time["from"].as_i64().unwrap(), 3_600_000_000);
    }

    #[test]
    fn errors_name_their_positions() {
        for (text, describe) in [
            ("titel: x\ncharts: []", "pumps.yaml:1:1: a board has no key `titel`"),
            ("title: x", "the board has no charts"),
            ("last: 5\ncharts: [{table: t, fields: f}]", "add the unit: `5s`"),
            ("from: 2026-05-01T12:00:00Z\ncharts: [{table: t, fields: f}]", "write both"),
            ("from: monday\nto: 1\ncharts: []", "`monday` is not a date"),
            (
                "last: 5m\nfrom: 2026-05-01T12:00:00Z\ncharts: [{table: t, fields: f}]",
                "leave out `last`",
            ),
            ("charts: [{table: t}]", "a chart needs a table and its fields"),
            ("charts: [[]]", "the chart is empty"),
            ("charts: [", "pumps.yaml"),
            ("zone: Europe/Berlim\ncharts: []", "1:7: `Europe/Berlim` is not a time zone"),
            ("variables: [{name: a b, table: t, tag: g}]\ncharts: []", "letters, digits"),
            ("variables: [{name: a, table: t}]\ncharts: []", "a name, a table and a tag"),
            ("variables: [&v {name: a, table: t, tag: g}, *v]\ncharts: []", "two variables"),
            ("charts: [{type: hetmap, table: t, fields: f}]", "did you mean `heatmap`"),
            ("charts: [{type: xy, table: t, fields: f}]", "two fields"),
            ("charts: [{type: image, table: t, fields: f}]", "leave out `fields`"),
            ("charts: [{type: image, sql: SELECT 1}]", "needs a table"),
            ("charts: [{sql: SELECT 1, table: t, fields: f}]", "only one of"),
            ("charts: [{sql: ' '}]", "`sql` is empty"),
            ("charts: [{table: t, fields: f, axis: up}]", "not a valid axis"),
            ("charts: [{table: t, fields: f, rank: best}]", "not a valid rank"),
            ("charts: [{table: t, fields: f, thresholds: [1, .inf]}]", "is not a number"),
            ("charts: [{table: t, fields: f, grid: {x: 7, w: 6, h: 1}}]", "beyond the 12"),
            ("charts: [{table: t, fields: f, grid: {w: 0, h: 1}}]", "from 1 to 12"),
            ("charts: [{table: t, fields: f, grid: {w: 1, h: 25}}]", "from 1 to 24"),
            ("charts: [{table: t, fields: f, grid: {y: -1, w: 1, h: 1}}]", "from 0 to 10000"),
            ("charts: [{table: t, fields: f, grid: {w: 1}}]", "`w` and `h`"),
            ("charts: [[{table: t, fields: f, title: x}]]", "has no key `title`"),
        ] {
            let error = parse(text).unwrap_err();
            assert!(error.contains(describe), "{text}: {error}");
        }
    }
}
