//! Boards: groups of charts for the dashboard. Each is a small YAML file, written by hand or saved from the dashboard.
//!
//! ```yaml
//! title: Pumps
//! last: 15m                # or `from:` and `to:` with dates
//! charts:
//!   - {table: vibration, fields: [x, y], tags: {point: plant/pump1}}
//!   - - {table: current, fields: amperes}      # two tables in one chart
//!     - {table: temperature, fields: celsius}
//! ```

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::rc::Rc;
use std::sync::Arc;

use jiff::Timestamp;
use serde::Serialize;
use tidewire_yaml::{Content, Fields, Node, Problems, Source, Unreadable, Value, read};

pub const MAX_BOARD_BYTES: usize = 256 << 10;

/// Further files in the folder are ignored.
const MAX_BOARD_FILES: usize = 500;

/// The contents of a board file.
#[derive(Debug, PartialEq, Serialize)]
pub struct Board {
    pub title: String,
    pub time: Time,
    pub charts: Vec<Vec<Pick>>,
}

impl Board {
    /// Maps ROS 2 topic names to their names in the recording.
    pub fn resolve(&mut self, has_topic: impl Fn(&str) -> bool) {
        for pick in self.charts.iter_mut().flatten() {
            if let Some(topic) = tidewire_qos::names::dds_topic(&pick.table)
                && has_topic(&topic)
                && !has_topic(&pick.table)
            {
                pick.table = topic;
            }
        }
    }

    /// Removes the tables that a caller may not read. Returns whether any chart is left.
    pub fn narrow(&mut self, may_read: impl Fn(&str) -> bool) -> bool {
        self.charts.iter_mut().for_each(|chart| chart.retain(|pick| may_read(&pick.table)));
        self.charts.retain(|chart| !chart.is_empty());
        !self.charts.is_empty()
    }
}

#[derive(Debug, PartialEq, Serialize)]
#[serde(untagged)]
pub enum Time {
    /// Seconds up to now.
    Last(f64),
    /// Microseconds since the Unix epoch.
    Range { from: i64, to: i64 },
}

/// A field of all series with these tags.
#[derive(Debug, PartialEq, Serialize)]
pub struct Pick {
    pub table: String,
    pub field: String,
    pub tags: BTreeMap<String, String>,
}

/// One file of the boards folder.
#[derive(Debug, Serialize)]
pub struct Entry {
    pub name: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub board: Option<Board>,
    /// Why the file is not a valid board.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub error: Option<String>,
}

/// Lists the boards of a folder by name. Nothing is cached: users edit the files while the server runs.
pub fn all(folder: &Path) -> std::io::Result<Vec<Entry>> {
    let mut paths: Vec<PathBuf> = std::fs::read_dir(folder)?
        .filter_map(|entry| Some(entry.ok()?.path()))
        .filter(|path| path.extension().is_some_and(|end| end == "yaml" || end == "yml"))
        .collect();
    paths.sort();
    Ok(paths.iter().take(MAX_BOARD_FILES).map(|path| entry(path)).collect())
}

fn entry(path: &Path) -> Entry {
    let name = path.file_stem().unwrap_or_default().to_string_lossy().into_owned();
    let of = |board: Result<Board, String>| match board {
        Ok(board) => Entry { name: name.clone(), board: Some(board), error: None },
        Err(error) => Entry { name: name.clone(), board: None, error: Some(error) },
    };
    if path.metadata().is_ok_and(|file| file.len() > MAX_BOARD_BYTES as u64) {
        return of(Err(format!("{} is too large for a board", path.display())));
    }
    match Source::read(path) {
        Ok(source) => of(parse(&source)),
        Err(Unreadable::System(error)) => of(Err(format!("{}: {error}", path.display()))),
        Err(Unreadable::Text(problem)) => of(Err(problem.to_string())),
    }
}

/// Parses a board.
///
/// # Errors
/// All errors, each with its position and a remedy.
pub fn parse(source: &Arc<Source>) -> Result<Board, String> {
    let describe = |problems: Vec<tidewire_yaml::Problem>| {
        problems.iter().map(ToString::to_string).collect::<Vec<_>>().join("\n\n")
    };
    let root = read(source, Content::Settings("write `charts:` with one chart in it"))
        .map_err(describe)?;
    let mut problems = Problems::default();
    let board = board(&root, &mut problems);
    match board {
        Some(board) if problems.is_empty() => Ok(board),
        _ => Err(describe(problems.into_vec())),
    }
}

fn board(root: &Node, problems: &mut Problems) -> Option<Board> {
    let fields = problems.fields(root, "a board", &["title", "last", "from", "to", "charts"])?;
    let title = fields.get("title").and_then(|node| text(node, "a title", problems));
    let time = time(&fields, problems);
    let charts = match fields.get("charts") {
        Some(node) => node.list().iter().map(|node| chart(node, problems)).collect(),
        None => {
            problems.add(&fields.span, "the board has no charts", "add `charts:` with a list");
            Vec::new()
        }
    };
    Some(Board { title: title.unwrap_or_default(), time, charts })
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

/// One map, or a list of them.
fn chart(node: &Rc<Node>, problems: &mut Problems) -> Vec<Pick> {
    let picks: Vec<Pick> = node.list().iter().flat_map(|node| line(node, problems)).collect();
    if picks.is_empty() && problems.is_empty() {
        problems.add(&node.span, "the chart is empty", "write `{table: NAME, fields: [NAME]}`");
    }
    picks
}

fn line(node: &Node, problems: &mut Problems) -> Vec<Pick> {
    let Some(fields) = problems.fields(node, "a chart", &["table", "fields", "tags"]) else {
        return Vec::new();
    };
    let (Some(table), Some(names)) = (fields.get("table"), fields.get("fields")) else {
        let remedy = "write `{table: NAME, fields: [NAME]}`";
        problems.add(&fields.span, "a chart needs a table and its fields", remedy);
        return Vec::new();
    };
    let table = text(table, "a table", problems).unwrap_or_default();
    let tags: BTreeMap<String, String> = match fields.get("tags") {
        Some(node) => {
            let tags = problems.map(node, "`tags`").map(|tags| tags.entries).unwrap_or_default();
            let tag = |(key, node): &(tidewire_yaml::Key, Rc<Node>)| {
                Some((key.text.clone(), text(node, "a tag", problems)?))
            };
            tags.iter().filter_map(tag).collect()
        }
        None => BTreeMap::new(),
    };
    let names = names.list();
    let names = names.iter().filter_map(|node| text(node, "a field", problems));
    names.map(|field| Pick { table: table.clone(), field, tags: tags.clone() }).collect()
}

fn text(node: &Node, what: &str, problems: &mut Problems) -> Option<String> {
    // A tag value may be empty.
    if let Value::Scalar(scalar) = &node.value
        && !scalar.plain
    {
        return Some(scalar.text.clone());
    }
    problems.scalar(node, what).map(|scalar| scalar.text.clone())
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
        let page = include_str!("boards.rs");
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
        assert_eq!(parse(&text), Ok(board));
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
        ] {
            let error = parse(text).unwrap_err();
            assert!(error.contains(describe), "{text}: {error}");
        }
    }
}
