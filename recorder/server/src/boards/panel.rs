//! Parses a panel: one item of a board's `charts`, which the messages call a chart.
//!
//! A panel shows the result of `sql`, or some *series*, each of which is one field of a table. Each
//! function adds what is wrong to `problems` and goes on, so that the user sees all errors at once.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;
use std::rc::Rc;

use serde::Serialize;
use tidewire_yaml::{Fields, Node, Problems, Value};

use super::FieldSelection;
use super::axes::{self, Axes};
use super::values::{number, one_of, text};

const PANEL_KEYS: [&str; 9] =
    ["type", "title", "grid", "draw", "rank", "thresholds", "axes", "sql", "series"];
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

/// The dashboard lays panels out on a grid of this width. Heights and positions count its rows.
const GRID_COLUMNS: u32 = 12;
const MAX_HEIGHT: u32 = 24;
const MAX_ROW: u32 = 10_000;

#[derive(Debug, Default, PartialEq, Serialize)]
pub struct Panel {
    #[serde(rename = "type")]
    pub kind: PanelType,
    #[serde(skip_serializing_if = "Option::is_none")]
    title: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    grid: Option<Grid>,
    /// How values are joined, if the dashboard is not to choose that by their look.
    #[serde(skip_serializing_if = "Option::is_none")]
    draw: Option<&'static str>,
    /// Which series to draw if there are too many.
    #[serde(skip_serializing_if = "Option::is_none")]
    rank: Option<&'static str>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    thresholds: Vec<f64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    axes: Option<Axes>,
    /// The unit of the series that name none of their own.
    #[serde(skip_serializing_if = "Option::is_none")]
    unit: Option<String>,
    /// The panel shows the result of this query in place of series.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub sql: Option<String>,
    pub(super) series: Vec<PanelSeries>,
}

/// One of [`TYPES`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
pub struct PanelType(&'static str);

impl Default for PanelType {
    fn default() -> Self {
        Self(TYPES[0])
    }
}

impl PanelType {
    /// Whether such a panel shows single fields, and not whole samples.
    pub fn has_fields(self) -> bool {
        !matches!(self.0, "sample" | "image")
    }

    pub fn min_series(self) -> usize {
        if self.0 == "xy" { 2 } else { 1 }
    }
}

/// A panel's position and size, in columns and rows. Without `x` and `y` the page finds a place.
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
pub(super) struct PanelSeries {
    #[serde(flatten)]
    pub(super) selection: FieldSelection,
    #[serde(skip_serializing_if = "Option::is_none")]
    axis: Option<&'static str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    unit: Option<String>,
}

impl Panel {
    /// Parses a list of series, or a map with the keys of a panel and perhaps those of one series.
    pub fn parse(node: &Rc<Node>, problems: &mut Problems) -> Option<Self> {
        let mut panel = match node.value {
            Value::Map(_) => Self::parse_map(node, problems)?,
            _ => Self {
                series: parse_series_list(node, PanelType::default(), problems),
                ..Self::default()
            },
        };
        for series in &mut panel.series {
            if series.unit.is_none() {
                series.unit.clone_from(&panel.unit);
            }
        }

        // After another error, series may be missing only because of that one.
        if panel.sql.is_none() && problems.is_empty() {
            if panel.series.is_empty() {
                problems.add(&node.span, "the chart is empty", EXAMPLE);
            } else if panel.series.len() < panel.kind.min_series() {
                problems.add(&node.span, "an xy chart needs two fields", "write `fields: [X, Y]`");
            }
        }
        Some(panel)
    }

    fn parse_map(node: &Node, problems: &mut Problems) -> Option<Self> {
        let fields = problems.fields(node, "a chart", &[&SERIES_KEYS[..], &PANEL_KEYS].concat())?;
        let kind = fields.get("type").and_then(|node| one_of(node, "type", &TYPES, problems));
        let shapes = ["line", "steps", "bars"];
        let ranks = ["unusual", "highest", "lowest"];
        let thresholds = fields.get("thresholds").map(|node| node.list()).unwrap_or_default();
        let mut panel = Self {
            kind: kind.map(PanelType).unwrap_or_default(),
            title: fields.get("title").and_then(|node| text(node, "a title", problems)),
            grid: fields.get("grid").and_then(|node| parse_grid(node, problems)),
            draw: fields.get("draw").and_then(|node| one_of(node, "draw", &shapes, problems)),
            rank: fields.get("rank").and_then(|node| one_of(node, "rank", &ranks, problems)),
            thresholds: thresholds
                .iter()
                .filter_map(|node| number(node, "a threshold", problems))
                .collect(),
            unit: fields.get("unit").and_then(|node| text(node, "a unit", problems)),
            ..Self::default()
        };
        panel.axes = fields.get("axes").and_then(|node| axes::parse(node, panel.kind.0, problems));
        panel.parse_data(&fields, problems);
        Some(panel)
    }

    /// Parses what the panel shows: `sql`, a list `series`, or the keys of a series in the panel
    /// itself.
    fn parse_data(&mut self, fields: &Fields, problems: &mut Problems) {
        // `unit` is also a key of the panel as a whole.
        let has_inline_series =
            SERIES_KEYS.iter().any(|key| *key != "unit" && fields.get(key).is_some());
        let series_list = fields.get("series").filter(|node| !node.list().is_empty());
        match (fields.get("sql"), series_list) {
            (Some(sql), None) if !has_inline_series => self.parse_sql(sql, problems),
            (None, Some(list)) if !has_inline_series => {
                self.series = parse_series_list(list, self.kind, problems);
            }
            (None, None) => self.series = parse_series(fields, self.kind, problems),
            _ => problems.add(
                &fields.span,
                "a chart has only one of `sql`, `series`, or a table with its fields",
                "leave out the others",
            ),
        }
    }

    fn parse_sql(&mut self, node: &Node, problems: &mut Problems) {
        self.sql = text(node, "`sql`", problems);
        if !self.kind.has_fields() {
            let what = format!("a chart of type {} needs a table", self.kind.0);
            problems.add(&node.span, what, "write `table: NAME` in place of `sql`");
        } else if self.sql.as_ref().is_some_and(|sql| sql.trim().is_empty()) {
            problems.add(&node.span, "`sql` is empty", "write a SELECT statement");
        }
    }
}

fn parse_series_list(
    node: &Rc<Node>,
    kind: PanelType,
    problems: &mut Problems,
) -> Vec<PanelSeries> {
    let mut series = Vec::new();
    for item in node.list() {
        if let Some(fields) = problems.fields(&item, "a chart", &SERIES_KEYS) {
            series.extend(parse_series(&fields, kind, problems));
        }
    }
    series
}

/// Parses a map with the [`SERIES_KEYS`]. It gives one series for each name in its `fields`.
fn parse_series(map: &Fields, kind: PanelType, problems: &mut Problems) -> Vec<PanelSeries> {
    if kind.has_fields() && (map.get("table").is_none() || map.get("fields").is_none()) {
        problems.add(&map.span, "a chart needs a table and its fields", EXAMPLE);
        return Vec::new();
    }
    let Some(table) = map.get("table") else {
        problems.add(&map.span, "a chart needs a table", "write `table: NAME`");
        return Vec::new();
    };

    let table = text(table, "a table", problems).unwrap_or_default();
    let tags = map.get("tags").map(|node| parse_tags(node, problems)).unwrap_or_default();
    let axis = map.get("axis").and_then(|node| one_of(node, "axis", &["left", "right"], problems));
    let unit = map.get("unit").and_then(|node| text(node, "a unit", problems));
    let series = parse_field_names(map, kind, problems).into_iter().map(|field| PanelSeries {
        selection: FieldSelection { table: table.clone(), field, tags: tags.clone() },
        axis,
        unit: unit.clone(),
    });
    series.collect()
}

fn parse_tags(node: &Node, problems: &mut Problems) -> BTreeMap<String, String> {
    let mut tags = BTreeMap::new();
    let Some(map) = problems.map(node, "`tags`") else { return tags };
    for (key, node) in &map.entries {
        if let Some(value) = text(node, "a tag", problems) {
            tags.insert(key.text.clone(), value);
        }
    }
    tags
}

/// A panel that shows whole samples gets one empty name, so that it still has a series for its
/// table.
fn parse_field_names(map: &Fields, kind: PanelType, problems: &mut Problems) -> Vec<String> {
    let nodes = map.get("fields").map(|node| node.list()).unwrap_or_default();
    let names: Vec<String> =
        nodes.iter().filter_map(|node| text(node, "a field", problems)).collect();
    if kind.has_fields() {
        return names;
    }

    if names.iter().any(|name| !name.is_empty()) {
        let what = format!("a chart of type {} shows a whole sample", kind.0);
        problems.add(&map.span, what, "leave out `fields`");
    }
    vec![String::new()]
}

fn parse_grid(node: &Node, problems: &mut Problems) -> Option<Grid> {
    let fields = problems.fields(node, "`grid`", &["x", "y", "w", "h"])?;
    if fields.get("w").is_none() || fields.get("h").is_none() {
        problems.add(&fields.span, "`grid` needs `w` and `h`", "write `{w: 6, h: 4}`");
    }

    let x = parse_integer(&fields, "x", 0..=GRID_COLUMNS - 1, problems);
    let y = parse_integer(&fields, "y", 0..=MAX_ROW, problems);
    let w = parse_integer(&fields, "w", 1..=GRID_COLUMNS, problems);
    let h = parse_integer(&fields, "h", 1..=MAX_HEIGHT, problems);
    let grid = Grid { x, y, w: w?, h: h? };
    if x.unwrap_or(0) + grid.w > GRID_COLUMNS {
        let what = format!("the chart reaches beyond the {GRID_COLUMNS} columns");
        problems.add(&fields.span, what, "reduce `x` or `w`");
    }
    Some(grid)
}

fn parse_integer(
    fields: &Fields,
    key: &str,
    range: RangeInclusive<u32>,
    problems: &mut Problems,
) -> Option<u32> {
    let node = fields.get(key)?;
    let text = text(node, &format!("`{key}`"), problems)?;
    let value = text.parse().ok().filter(|value| range.contains(value));
    if value.is_none() {
        let remedy = format!("write an integer from {} to {}", range.start(), range.end());
        problems.add(&node.span, format!("`{key}` cannot be `{text}`"), remedy);
    }
    value
}
