//! Parses the text of a board.

use std::rc::Rc;
use std::sync::Arc;

use jiff::Timestamp;
use tidewire_yaml::{Content, Fields, Node, Problems, Source, read};

use super::panel::Panel;
use super::values::text;
use super::{Board, Comparison, Time, Variable};

/// Parses a board.
///
/// # Errors
/// All errors, each with its position and a remedy.
pub fn parse(source: &Arc<Source>) -> Result<Board, String> {
    let root = read(source, Content::Settings("write `charts:` with one chart in it"))
        .map_err(describe)?;
    let mut problems = Problems::default();
    let board = board(&root, &mut problems);
    match board {
        Some(board) if problems.is_empty() => Ok(board),
        _ => Err(describe(problems.into_vec())),
    }
}

pub fn describe(problems: Vec<tidewire_yaml::Problem>) -> String {
    problems.into_iter().map(|it| it.to_string()).collect::<Vec<_>>().join("\n\n")
}

fn board(root: &Node, problems: &mut Problems) -> Option<Board> {
    let keys = ["title", "last", "from", "to", "compare", "zone", "variables", "charts"];
    let fields = problems.fields(root, "a board", &keys)?;
    let title = fields.get("title").and_then(|node| text(node, "a title", problems));
    let time = time(&fields, problems);
    let compare = fields.get("compare").and_then(|node| comparison(node, problems));
    let zone = fields.get("zone").and_then(|node| zone(node, problems));
    let variables = fields.get("variables").map(|node| variables(node, problems));
    let panels = match fields.get("charts") {
        Some(node) => node.list().iter().filter_map(|node| Panel::parse(node, problems)).collect(),
        None => {
            problems.add(&fields.span, "the board has no charts", "add `charts:` with a list");
            Vec::new()
        }
    };
    let (title, variables) = (title.unwrap_or_default(), variables.unwrap_or_default());
    Some(Board { title, time, compare, zone, variables, panels })
}

fn time(fields: &Fields, problems: &mut Problems) -> Time {
    let usual = Time::Last(300.0);
    if let Some(node) = fields.get("last") {
        if let Some((key, _)) = fields.entry("from").or(fields.entry("to")) {
            problems.add(
                &key.span,
                "`last` reaches up to now",
                "leave out `last`, or `from` and `to`",
            );
        }
        let last = text(node, "`last`", problems)
            .and_then(|last| problems.duration(&last, &node.span, "`last`"));
        return last.map_or(usual, |last| Time::Last(last.as_secs_f64()));
    }
    let (from, to) = match (fields.entry("from"), fields.entry("to")) {
        (Some((_, from)), Some((_, to))) => (from, to),
        (None, None) => return usual,
        (Some((key, _)), None) | (None, Some((key, _))) => {
            let what = "a range has a beginning and an end";
            problems.add(&key.span, what, "write both `from` and `to`");
            return usual;
        }
    };
    let mut at = |node: &Node| {
        let date = text(node, "a date", problems)?;
        let time = date.parse::<Timestamp>().ok();
        if time.is_none() {
            let remedy = "write it like 2026-05-01T12:00:00Z";
            problems.add(&node.span, format!("`{date}` is not a date with a zone"), remedy);
        }
        Some(time?.as_microsecond())
    };
    match (at(from), at(to)) {
        (Some(from), Some(to)) if from < to => Time::Range { from, to },
        (Some(_), Some(_)) => {
            problems.add(&to.span, "`to` is not after `from`", "change one of them");
            usual
        }
        _ => usual,
    }
}

fn comparison(node: &Node, problems: &mut Problems) -> Option<Comparison> {
    let written = text(node, "`compare`", problems)?;
    if written == "previous" {
        return Some(Comparison::Previous);
    }
    let shift = tidewire_text::duration::parse_duration(&written).filter(|shift| !shift.is_zero());
    if shift.is_none() {
        let remedy = "write `previous`, or how much earlier: 8h, 1d, 1w";
        problems.add(&node.span, format!("`compare` cannot be `{written}`"), remedy);
    }
    Some(Comparison::SecondsEarlier(shift?.as_secs_f64()))
}

fn zone(node: &Node, problems: &mut Problems) -> Option<String> {
    let name = text(node, "`zone`", problems)?;
    // The browser applies the zone, and may know it although this host knows none.
    let zones = jiff::tz::db();
    if name != "UTC" && zones.get(&name).is_err() && !zones.is_definitively_empty() {
        let remedy = "write UTC, or a name such as Europe/Berlin";
        problems.add(&node.span, format!("`{name}` is not a time zone"), remedy);
    }
    Some(name)
}

fn variables(node: &Rc<Node>, problems: &mut Problems) -> Vec<Variable> {
    let mut all: Vec<Variable> = Vec::new();
    for node in node.list() {
        let Some(variable) = variable(&node, problems) else { continue };
        if all.iter().any(|other| other.name == variable.name) {
            let what = format!("two variables are called `{}`", variable.name);
            problems.add(&node.span, what, "rename one of them");
        }
        all.push(variable);
    }
    all
}

fn variable(node: &Node, problems: &mut Problems) -> Option<Variable> {
    let fields = problems.fields(node, "a variable", &["name", "table", "tag", "value"])?;
    let [Some(name), Some(table), Some(tag)] = ["name", "table", "tag"].map(|it| fields.get(it))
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
    if variable.name.is_empty() || !variable.name.chars().all(|c| c.is_alphanumeric() || c == '_') {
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
        super::parse(&Source::new("pumps.yaml", text)).map(|board| json!(board))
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
