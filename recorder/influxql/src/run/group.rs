//! Groups the series of a query's tables by measurement and by the tags of `GROUP BY`.
//!
//! Each group becomes one series of the result. It can draw on several tables, because two
//! retention policies or two subqueries can have a measurement of the same name.

use std::cmp::Ordering;

use crate::plan::filter::Filter;
use crate::run::bind::BoundTable;
use crate::source::Table;

/// A table with its measurement's name, ready to be read.
pub(crate) struct OpenTable<'t> {
    pub name: String,
    pub bound: BoundTable<'t>,
}

/// Series that become one series of the result.
pub(crate) struct SeriesGroup {
    pub measurement: String,
    /// The values of the GROUP BY tags.
    pub tag_values: Vec<String>,
    pub members: Vec<GroupMember>,
}

impl SeriesGroup {
    fn key(&self) -> (&str, &[String]) {
        (&self.measurement, &self.tag_values)
    }
}

/// The series that one table contributes to a group.
pub(crate) struct GroupMember {
    /// An index into the query's open tables.
    pub table: usize,
    pub series: Vec<usize>,
    /// Whether the filter must be evaluated for each row, because tags do not decide it.
    pub needs_row_filter: bool,
}

/// Groups the series that may pass the filter. The groups are sorted by measurement and tags.
pub(crate) fn group_series(
    tables: &[OpenTable<'_>],
    filter: &Filter,
    group_tags: &[String],
) -> Vec<SeriesGroup> {
    let mut groups = Vec::new();
    for (table_index, OpenTable { name, bound }) in tables.iter().enumerate() {
        let tags = GroupTags::new(bound.table, group_tags);
        let mut candidates = filter.candidates(bound);
        // The sort is stable, so the series of a group stay ascending, as scans require.
        candidates.sort_by(|a, b| tags.compare(a.series, b.series));

        for run in candidates.chunk_by(|a, b| tags.compare(a.series, b.series).is_eq()) {
            let member = GroupMember {
                table: table_index,
                series: run.iter().map(|candidate| candidate.series).collect(),
                needs_row_filter: run.iter().any(|candidate| candidate.needs_row_filter),
            };
            groups.push(SeriesGroup {
                measurement: name.clone(),
                tag_values: tags.values(run[0].series).map(str::to_owned).collect(),
                members: vec![member],
            });
        }
    }
    if tables.len() > 1 {
        merge_equal_groups(&mut groups);
    }
    groups
}

fn merge_equal_groups(groups: &mut Vec<SeriesGroup>) {
    groups.sort_by(|a, b| a.key().cmp(&b.key()));
    groups.dedup_by(|next, kept| {
        let is_same = next.key() == kept.key();
        if is_same {
            kept.members.append(&mut next.members);
        }
        is_same
    });
}

/// The tags of GROUP BY in one table.
struct GroupTags<'t> {
    table: &'t dyn Table,
    /// The index of each tag in the table. One that the table lacks has the empty value.
    indices: Vec<Option<usize>>,
}

impl<'t> GroupTags<'t> {
    fn new(table: &'t dyn Table, names: &[String]) -> Self {
        let indices = names.iter().map(|name| table.tags().iter().position(|tag| tag == name));
        Self { table, indices: indices.collect() }
    }

    fn values(&self, series: usize) -> impl Iterator<Item = &str> {
        self.indices.iter().map(move |index| index.map_or("", |tag| self.table.tag(series, tag)))
    }

    fn compare(&self, a: usize, b: usize) -> Ordering {
        self.values(a).cmp(self.values(b))
    }
}
