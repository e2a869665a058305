//! Groups series by the tags of `GROUP BY`.

use std::cmp::Ordering;

use crate::plan::Query;
use crate::run::filter::Filter;
use crate::run::read::BoundTable;

/// A table with its measurement's name, ready to be read.
pub(crate) struct OpenTable<'t> {
    pub name: String,
    pub bound: BoundTable<'t>,
}

/// Series that become one series of the result.
pub(crate) struct Group {
    pub name: String,
    /// The values of the GROUP BY tags.
    pub tags: Vec<String>,
    pub members: Vec<Member>,
}

/// Series of one table.
pub(crate) struct Member {
    /// The table's number.
    pub table: usize,
    pub series: Vec<usize>,
    /// Whether the filter must be evaluated for each row, because tags do not decide it.
    pub open: bool,
}

/// The groups in the order of their names and tags.
pub(crate) fn groups(query: &Query<'_>, opened: &[OpenTable<'_>], by: &[String]) -> Vec<Group> {
    let mut groups: Vec<Group> = Vec::new();
    for (number, OpenTable { name, bound }) in opened.iter().enumerate() {
        let table = bound.table;
        let tags: Vec<Option<usize>> =
            by.iter().map(|by| table.tags().iter().position(|tag| tag == by)).collect();
        let value =
            |series: usize, tag: &Option<usize>| tag.map_or("", |tag| table.tag(series, tag));
        let order = |a: &(usize, bool), b: &(usize, bool)| {
            let mut pairs = tags.iter().map(|tag| value(a.0, tag).cmp(value(b.0, tag)));
            pairs.find(|order| order.is_ne()).unwrap_or(Ordering::Equal)
        };
        let mut series = matching(&query.filter, bound);
        series.sort_by(order);
        groups.extend(series.chunk_by(|a, b| order(a, b).is_eq()).map(|series| Group {
            name: name.clone(),
            tags: tags.iter().map(|tag| value(series[0].0, tag).to_owned()).collect(),
            members: vec![Member {
                table: number,
                series: series.iter().map(|(series, _)| *series).collect(),
                open: series.iter().any(|(_, open)| *open),
            }],
        }));
    }
    if opened.len() > 1 {
        groups.sort_by(|a, b| (&a.name, &a.tags).cmp(&(&b.name, &b.tags)));
        groups.dedup_by(|next, group| {
            let same = next.name == group.name && next.tags == group.tags;
            if same {
                group.members.append(&mut next.members);
            }
            same
        });
    }
    groups
}

/// The series that their tags do not rule out, and whether their rows must be filtered.
pub(crate) fn matching(filter: &Filter, bound: &BoundTable<'_>) -> Vec<(usize, bool)> {
    let passes = |series: usize| match filter.series(bound, series) {
        Some(false) => None,
        known => Some((series, known.is_none())),
    };
    match filter.candidates(bound) {
        Some(series) => series.into_iter().filter_map(passes).collect(),
        None => bound.table.alive().into_iter().filter_map(passes).collect(),
    }
}
