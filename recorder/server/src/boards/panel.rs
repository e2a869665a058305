//! One item of a board's `charts`.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use std::rc::Rc;

use serde::Serialize;
use tidewire_yaml::{Fields, Node, Problems, Value};

use super::Pick;
use super::axes::{self, Axes};
use super::values::{number, text, word};

const PANEL_KEYS: [&str; 8] =
    ["type", "title", "grid", "rank", "thresholds", "axes", "sql", "series"];
const SERIES_KEYS: [&str; 5] = ["table", "fields", "tags", "axis", "unit"];
const EXAMPLE: &str = "write `{table: NAME, fields: [NAME]}`";

const TYPES: [&str; 10] = [
    "line",
    "state",
    "stat",
    "table",
    "histogram",
    "heatmap",
    "xy",
    "candlestick",
    "sample",
    "image",
];

const COLUMNS: u32 = 12;
const MAX_HEIGHT: u32 = 24;
const MAX_ROW: u32 = 10_000;

#[derive(Debug, Default, PartialEq, Serialize)]
pub struct Panel {
    #[serde(rename = "type")]
    pub kind: Kind,
    #[serde(skip_serializing_if = "Option::is_none")]
    title: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    grid: Option<Grid>,
    #[serde(skip_serializing_if = "Option::is_none")]
    rank: Option<&'static str>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    thresholds: Vec<f64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    axes: Option<Axes>,
    #[serde(skip_serializing_if = "Option::is_none")]
    unit: Option<String>,
    /// In place of series.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub sql: Option<String>,
    pub(super) series: Vec<Series>,
}

/// One of [`TYPES`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
pub struct Kind(&'static str);

impl Default for Kind {
    fn default() -> Self {
        Self(TYPES[0])
    }
}

impl Kind {
    /// The others show whole samples.
    pub fn has_fields(self) -> bool {
        !matches!(self.0, "sample" | "image")
    }

    pub fn min_series(self) -> usize {
        if self.0 == "xy" { 2 } else { 1 }
    }
}

/// In columns and rows. Without `x` and `y` the page finds a place.
#[derive(Debug, PartialEq, Serialize)]
struct Grid {
    #[serde(skip_serializing_if = "Option::is_none")]
    x: Option<u32>,
    #[serde(skip_serializing_if = "Option::is_none")]
    y: Option<u32>,
    w: u32,
    h: u32,
}

#[derive(Debug, PartialEq, Serialize)]
pub(super) struct Series {
    #[serde(flatten)]
    pub(super) pick: Pick,
    #[serde(skip_serializing_if = "Option::is_none")]
    axis: Option<&'static str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    unit: Option<String>,
}

impl Panel {
    /// From a list of series, or from a map with the keys of a panel and perhaps those of one series.
    pub fn parse(node: &Rc<Node>, problems: &mut Problems) -> Option<Self> {
        let mut panel = match node.value {
            Value::Map(_) => Self::of_map(node, problems)?,
            _ => Self { series: list(node, Kind::default(), problems), ..Self::default() },
        };
        for series in &mut panel.series {
            series.unit = series.unit.take().or_else(|| panel.unit.clone());
        }
        if panel.sql.is_none() && problems.is_empty() {
            if panel.series.is_empty() {
                problems.add(&node.span, "the chart is empty", EXAMPLE);
            } else if panel.series.len() < panel.kind.min_series() {
                problems.add(&node.span, "an xy chart needs two fields", "write `fields: [X, Y]`");
            }
        }
        Some(panel)
    }

    fn of_map(node: &Node, problems: &mut Problems) -> Option<Self> {
        let fields = problems.fields(node, "a chart", &[&SERIES_KEYS[..], &PANEL_KEYS].concat())?;
        let kind = fields.get("type").and_then(|node| word(node, "type", &TYPES, problems));
        let ranks = ["unusual", "highest", "lowest"];
        let thresholds = fields.get("thresholds").map(|node| node.list()).unwrap_or_default();
        let mut panel = Self {
            kind: kind.map(Kind).unwrap_or_default(),
            title: fields.get("title").and_then(|node| text(node, "a title", problems)),
            grid: fields.get("grid").and_then(|node| grid(node, problems)),
            rank: fields.get("rank").and_then(|node| word(node, "rank", &ranks, problems)),
            thresholds: thresholds
                .iter()
                .filter_map(|node| number(node, "a threshold", problems))
                .collect(),
            unit: fields.get("unit").and_then(|node| text(node, "a unit", problems)),
            ..Self::default()
        };
        panel.axes = fields.get("axes").and_then(|node| axes::parse(node, panel.kind.0, problems));
        let is_inline = SERIES_KEYS.iter().any(|key| *key != "unit" && fields.get(key).is_some());
        let listed = fields.get("series").filter(|node| !node.list().is_empty());
        match (fields.get("sql"), listed, is_inline) {
            (Some(node), None, false) => {
                panel.sql = text(node, "`sql`", problems);
                if !panel.kind.has_fields() {
                    let what = format!("a chart of type {} needs a table", panel.kind.0);
                    problems.add(&node.span, what, "write `table: NAME` in place of `sql`");
                } else if panel.sql.as_ref().is_some_and(|sql| sql.trim().is_empty()) {
                    problems.add(&node.span, "`sql` is empty", "write a SELECT statement");
                }
            }
            (None, Some(node), false) => panel.series = list(node, panel.kind, problems),
            (None, None, _) => panel.series = series(&fields, panel.kind, problems),
            _ => problems.add(
                &fields.span,
                "a chart has only one of `sql`, `series`, or a table with its fields",
                "leave out the others",
            ),
        }
        Some(panel)
    }
}

fn list(node: &Rc<Node>, kind: Kind, problems: &mut Problems) -> Vec<Series> {
    let item = |node: &Rc<Node>| {
        let fields = problems.fields(node, "a chart", &SERIES_KEYS)?;
        Some(series(&fields, kind, problems))
    };
    node.list().iter().filter_map(item).flatten().collect()
}

/// One for each field.
fn series(fields: &Fields, kind: Kind, problems: &mut Problems) -> Vec<Series> {
    let names = fields.get("fields");
    let Some(table) = fields.get("table").filter(|_| names.is_some() || !kind.has_fields()) else {
        let (what, remedy) = match kind.has_fields() {
            true => ("a chart needs a table and its fields", EXAMPLE),
            false => ("a chart needs a table", "write `table: NAME`"),
        };
        problems.add(&fields.span, what, remedy);
        return Vec::new();
    };
    let table = text(table, "a table", problems).unwrap_or_default();
    let tags = fields.get("tags").and_then(|node| problems.map(node, "`tags`"));
    let tags = tags.iter().flat_map(|tags| &tags.entries);
    let tags: BTreeMap<String, String> = tags
        .filter_map(|(key, node)| Some((key.text.clone(), text(node, "a tag", problems)?)))
        .collect();
    let axis = fields.get("axis").and_then(|node| word(node, "axis", &["left", "right"], problems));
    let unit = fields.get("unit").and_then(|node| text(node, "a unit", problems));
    let nodes = names.map(|node| node.list()).unwrap_or_default();
    let mut names: Vec<String> =
        nodes.iter().filter_map(|node| text(node, "a field", problems)).collect();
    if !kind.has_fields() {
        if names.iter().any(|name| !name.is_empty()) {
            let what = format!("a chart of type {} shows a whole sample", kind.0);
            problems.add(&fields.span, what, "leave out `fields`");
        }
        names = vec![String::new()];
    }
    let pick = |field| Pick { table: table.clone(), field, tags: tags.clone() };
    names.into_iter().map(|name| Series { pick: pick(name), axis, unit: unit.clone() }).collect()
}

fn grid(node: &Node, problems: &mut Problems) -> Option<Grid> {
    let fields = problems.fields(node, "`grid`", &["x", "y", "w", "h"])?;
    if fields.get("w").is_none() || fields.get("h").is_none() {
        problems.add(&fields.span, "`grid` needs `w` and `h`", "write `{w: 6, h: 4}`");
    }
    let mut integer = |key: &str, range: RangeInclusive<u32>| {
        let node = fields.get(key)?;
        let text = text(node, &format!("`{key}`"), problems)?;
        let value = text.parse().ok().filter(|value| range.contains(value));
        if value.is_none() {
            let remedy = format!("write an integer from {} to {}", range.start(), range.end());
            problems.add(&node.span, format!("`{key}` cannot be `{text}`"), remedy);
        }
        value
    };
    let (x, y) = (integer("x", 0..=COLUMNS - 1), integer("y", 0..=MAX_ROW));
    let (w, h) = (integer("w", 1..=COLUMNS), integer("h", 1..=MAX_HEIGHT));
    let grid = Grid { x, y, w: w?, h: h? };
    if x.unwrap_or(0) + grid.w > COLUMNS {
        let what = format!("the chart reaches beyond the {COLUMNS} columns");
        problems.add(&fields.span, what, "reduce `x` or `w`");
    }
    Some(grid)
}
