//! Decides which fields of a topic share a plot, so that one axis suits them all.
//!
//! Fields with the same unit share one, and so do the parts of one *parent* member, such as
//! `position.x` and `position.y`. The remaining fields are grouped by their *peak*, the greatest
//! absolute value so far.

use tidewire_idl::{Column, ColumnType};

/// Fields without a unit share a plot up to this ratio of their peaks. Beyond it, the small one
/// would be a flat line.
const MAX_PEAK_RATIO: f64 = 50.0;

const MAX_NAMES_IN_TITLE: usize = 4;

/// Fields drawn on one axis.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Plot {
    /// What is drawn: `bid, ask`, or `velocity (rad/s)`.
    pub title: String,
    /// Names of the columns.
    pub fields: Vec<String>,
}

struct DrawnField<'a> {
    column: &'a Column,
    peak: f64,
}

/// What fields must have in common to share a plot.
#[derive(PartialEq)]
enum AxisKey<'a> {
    Unit(&'a str),
    /// `parent` is empty for the fields of the topic itself.
    Unitless {
        parent: &'a str,
        number_type: ColumnType,
    },
}

impl<'a> AxisKey<'a> {
    fn of(column: &'a Column) -> Self {
        if let Some(unit) = &column.unit {
            return Self::Unit(unit);
        }
        // Floats and integers are kept apart, but their width and sign do not matter.
        let number_type = match column.ty {
            ColumnType::F32 => ColumnType::F64,
            ColumnType::U64 => ColumnType::I64,
            other => other,
        };
        Self::Unitless { parent: parent_member(&column.name), number_type }
    }
}

/// Sorts fields into plots. `peaks` has an entry for each column, `None` if it is not drawn.
pub fn plots(columns: &[Column], peaks: &[Option<f64>]) -> Vec<Plot> {
    let drawn = columns
        .iter()
        .zip(peaks)
        .filter_map(|(column, &peak)| Some(DrawnField { column, peak: peak? }));

    let mut plots = Vec::new();
    for (key, fields) in group_by(drawn, |field| AxisKey::of(field.column)) {
        if let AxisKey::Unitless { parent: "", .. } = key {
            plots.extend(plots_by_magnitude(fields));
        } else {
            plots.push(plot_of(&fields));
        }
    }
    plots
}

/// Splits the fields wherever one peak is far greater than the next smaller one.
fn plots_by_magnitude(fields: Vec<DrawnField>) -> Vec<Plot> {
    let mut peaks: Vec<f64> =
        fields.iter().map(|field| field.peak).filter(|&peak| peak > 0.0).collect();
    peaks.sort_by(f64::total_cmp);

    // Each threshold is the smallest peak of a group, and the smallest group needs none.
    let jumps = peaks.windows(2).filter(|pair| pair[1] > MAX_PEAK_RATIO * pair[0]);
    let thresholds: Vec<f64> = jumps.map(|pair| pair[1]).collect();

    let groups =
        group_by(fields, |field| thresholds.partition_point(|&threshold| threshold <= field.peak));
    groups.iter().map(|(_, fields)| plot_of(fields)).collect()
}

/// Groups items by a key. The groups are in the order of their first items.
fn group_by<T, K: PartialEq>(
    items: impl IntoIterator<Item = T>,
    key_of: impl Fn(&T) -> K,
) -> Vec<(K, Vec<T>)> {
    let mut groups: Vec<(K, Vec<T>)> = Vec::new();
    for item in items {
        let key = key_of(&item);
        match groups.iter_mut().find(|(other, _)| *other == key) {
            Some((_, group)) => group.push(item),
            None => groups.push((key, vec![item])),
        }
    }
    groups
}

fn plot_of(fields: &[DrawnField]) -> Plot {
    let names = fields.iter().map(|field| field.column.name.clone()).collect();
    Plot { title: title(fields), fields: names }
}

/// Lists the fields and their unit. The parts of one member appear once, under its name.
fn title(fields: &[DrawnField]) -> String {
    let mut names: Vec<&str> = Vec::new();
    for DrawnField { column, .. } in fields {
        let parent = parent_member(&column.name);
        let name = if parent.is_empty() { column.name.as_str() } else { parent };
        if !names.contains(&name) {
            names.push(name);
        }
    }
    if names.len() > MAX_NAMES_IN_TITLE {
        names.truncate(MAX_NAMES_IN_TITLE);
        names.push("…");
    }

    let names = names.join(", ");
    match fields.first().and_then(|field| field.column.unit.as_deref()) {
        Some(unit) => format!("{names} ({unit})"),
        None => names,
    }
}

/// Returns `pose.position` for `pose.position.x`, `effort` for `effort[2]`, and "" for `price`.
fn parent_member(name: &str) -> &str {
    name.rfind(['.', '[']).map_or("", |end| &name[..end])
}

#[cfg(test)]
mod tests {
    use super::*;

    fn column(name: &str, ty: ColumnType, unit: Option<&str>) -> Column {
        Column { name: name.into(), ty, key: false, unit: unit.map(str::to_owned) }
    }

    /// The titles of the plots of these fields, each with its unit and greatest value.
    fn titles(fields: &[(&str, ColumnType, &str, f64)]) -> Vec<String> {
        let unit = |unit: &'static str| Some(unit).filter(|unit| !unit.is_empty());
        let columns: Vec<_> = fields
            .iter()
            .map(|(name, ty, of, _)| column(name, *ty, unit(of.to_string().leak())))
            .collect();
        let peaks: Vec<_> = fields.iter().map(|field| Some(field.3)).collect();
        plots(&columns, &peaks).into_iter().map(|plot| plot.title).collect()
    }

    use ColumnType::{Bool, F32, F64, I64, U64};

    #[test]
    fn prices_and_sizes_are_apart() {
        let fields = [
            ("bid", F64, "", 412.0),
            ("bid_size", I64, "", 300.0),
            ("ask", F64, "", 413.0),
            ("ask_size", U64, "", 900.0),
            ("halted", Bool, "", 1.0),
        ];
        assert_eq!(titles(&fields), ["bid, ask", "bid_size, ask_size", "halted"]);
    }

    #[test]
    fn units_and_members_belong_together() {
        let fields = [
            ("pose.position.x", F64, "", 1000.0),
            ("pose.position.y", F64, "", 0.1),
            ("pose.heading.w", F64, "", 1.0),
            ("speed[0]", F32, "rad/s", 3.0),
            ("speed[1]", F32, "rad/s", 3.0),
            ("limit", F64, "rad/s", 3.0),
        ];
        assert_eq!(titles(&fields), ["pose.position", "pose.heading", "speed, limit (rad/s)"]);
    }

    #[test]
    fn a_small_value_is_no_flat_line_under_a_great_one() {
        let fields = [
            ("volts", F64, "", 231.0),
            ("vibration", F64, "", 0.02),
            ("celsius", F64, "", 68.0),
            ("bar", F64, "", 0.05),
            ("off", F64, "", 0.0),
        ];
        assert_eq!(titles(&fields), ["volts, celsius", "vibration, bar, off"]);
    }

    #[test]
    fn what_is_not_drawn_has_no_plot() {
        let columns = [column("name", ColumnType::Text, None), column("value", F64, None)];
        let plots = plots(&columns, &[None, Some(1.0)]);
        assert_eq!(plots, [Plot { title: "value".into(), fields: vec!["value".into()] }]);
    }
}
