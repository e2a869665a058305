//! Which fields of a topic share a plot: those that one axis suits.

use tidewire_idl::{Column, ColumnType};

/// Fields without a unit share a plot up to this ratio of their greatest values. Beyond it the small one
/// would be a flat line.
const MAX_PEAK_RATIO: f64 = 50.0;

/// Fields drawn on one axis.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Plot {
    /// What is drawn: `bid, ask`, or `velocity (rad/s)`.
    pub title: String,
    /// Names of the columns.
    pub fields: Vec<String>,
}

/// What fields must have in common.
#[derive(PartialEq)]
enum Common<'a> {
    Unit(&'a str),
    /// The member they are parts of, such as `position` of `position.x`; empty for those of the
    /// topic itself. Floats and integers are kept apart.
    Member(&'a str, ColumnType),
}

impl<'a> Common<'a> {
    fn of(column: &'a Column) -> Self {
        match &column.unit {
            Some(unit) => Self::Unit(unit),
            None => {
                let kind = match column.ty {
                    ColumnType::F32 => ColumnType::F64,
                    ColumnType::U64 => ColumnType::I64,
                    other => other,
                };
                Self::Member(member(&column.name), kind)
            }
        }
    }
}

/// Sorts fields into plots. `peaks` has the greatest absolute value of each column so far; `None` for
/// columns that are not drawn.
pub fn plots(columns: &[Column], peaks: &[Option<f64>]) -> Vec<Plot> {
    let mut groups: Vec<(Common<'_>, Vec<(&Column, f64)>)> = Vec::new();
    for (column, peak) in columns.iter().zip(peaks) {
        let Some(peak) = *peak else { continue };
        let common = Common::of(column);
        match groups.iter_mut().find(|(other, _)| *other == common) {
            Some((_, fields)) => fields.push((column, peak)),
            None => groups.push((common, vec![(column, peak)])),
        }
    }
    groups
        .into_iter()
        .flat_map(|(common, fields)| match common {
            Common::Member("", _) => by_size(fields),
            _ => vec![fields],
        })
        .map(|fields| Plot {
            title: title(&fields),
            fields: fields.iter().map(|(column, _)| column.name.clone()).collect(),
        })
        .collect()
}

/// Splits the fields where one peak is far greater than the next.
fn by_size(fields: Vec<(&Column, f64)>) -> Vec<Vec<(&Column, f64)>> {
    let mut sizes: Vec<f64> = fields.iter().map(|(_, peak)| *peak).filter(|p| *p > 0.0).collect();
    sizes.sort_by(f64::total_cmp);
    // The smallest peak of each group but the first.
    let limits: Vec<f64> = sizes
        .windows(2)
        .filter(|pair| pair[1] > MAX_PEAK_RATIO * pair[0])
        .map(|pair| pair[1])
        .collect();
    let part = |peak: f64| limits.iter().filter(|limit| peak >= **limit).count();
    let mut parts: Vec<(usize, Vec<(&Column, f64)>)> = Vec::new();
    for field in fields {
        let at = part(field.1);
        match parts.iter_mut().find(|(other, _)| *other == at) {
            Some((_, fields)) => fields.push(field),
            None => parts.push((at, vec![field])),
        }
    }
    parts.into_iter().map(|(_, fields)| fields).collect()
}

/// The fields by name, parts of one member once, and their unit.
fn title(fields: &[(&Column, f64)]) -> String {
    let mut names: Vec<&str> = Vec::new();
    for (column, _) in fields {
        let whole = member(&column.name);
        let name = if whole.is_empty() { column.name.as_str() } else { whole };
        if !names.contains(&name) {
            names.push(name);
        }
    }
    let more = if names.len() > 4 { ", …" } else { "" };
    let unit = fields.first().and_then(|(column, _)| column.unit.as_deref());
    let unit = unit.map(|unit| format!(" ({unit})")).unwrap_or_default();
    format!("{}{more}{unit}", names[..names.len().min(4)].join(", "))
}

/// `pose.position` of `pose.position.x`, `effort` of `effort[2]`, nothing of `price`.
fn member(name: &str) -> &str {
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
