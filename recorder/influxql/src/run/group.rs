//! Groups the series of a query's tables by measurement and by the tags of `GROUP BY`.
//!
//! Each group becomes one series of the result. It can draw on several tables, because two
//! retention policies or two subqueries can have a measurement of the same name.

use std::cmp::Ordering;
use std::ops::Range;

use crate::plan::filter::Filter;
use crate::run::bind::BoundTable;
use crate::run::filter::CandidateSeries;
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

/// The series that one table contributes to a group.
pub(crate) struct GroupMember {
    /// An index into the query's open tables.
    pub table: usize,
    pub series: Vec<usize>,
    /// Whether the filter must be evaluated for each row, because tags do not decide it.
    pub needs_row_filter: bool,
}

/// The series of one table that are in the same group.
struct SeriesRun {
    table: usize,
    /// Their positions among the sorted candidates of that table.
    positions: Range<usize>,
}

/// The series that may pass a filter, sorted into groups. There may be millions of groups, so each
/// is built only when it is needed.
pub(crate) struct Grouping<'a> {
    tables: Vec<GroupedTable<'a>>,
    /// These are sorted by measurement and tags.
    runs: Vec<SeriesRun>,
}

struct GroupedTable<'a> {
    name: &'a str,
    tags: GroupTags<'a>,
    candidates: Vec<CandidateSeries>,
}

impl<'a> Grouping<'a> {
    pub fn new(open_tables: &'a [OpenTable<'_>], filter: &Filter, group_tags: &[String]) -> Self {
        let mut tables = Vec::new();
        let mut runs = Vec::new();
        for OpenTable { name, bound } in open_tables {
            let tags = GroupTags::new(bound.table, group_tags);
            let mut candidates = filter.candidates(bound);
            // The sort is stable, so the series of a group stay ascending, as scans require.
            candidates.sort_by(|a, b| tags.compare(a.series, b.series));

            let mut start = 0;
            for run in candidates.chunk_by(|a, b| tags.compare(a.series, b.series).is_eq()) {
                runs.push(SeriesRun { table: tables.len(), positions: start..start + run.len() });
                start += run.len();
            }
            tables.push(GroupedTable { name, tags, candidates });
        }
        if tables.len() > 1 {
            runs.sort_by(|a, b| a.compare(b, &tables));
        }
        Self { tables, runs }
    }

    pub fn groups(&self) -> impl Iterator<Item = SeriesGroup> {
        let tables = &self.tables[..];
        let is_same_group =
            move |a: &SeriesRun, b: &SeriesRun| a.table != b.table && a.compare(b, tables).is_eq();
        self.runs.chunk_by(is_same_group).map(move |runs| SeriesGroup {
            measurement: tables[runs[0].table].name.to_owned(),
            tag_values: runs[0].tag_values(tables).map(str::to_owned).collect(),
            members: runs.iter().map(|run| run.member(tables)).collect(),
        })
    }
}

impl SeriesRun {
    fn tag_values<'t>(&self, tables: &'t [GroupedTable<'_>]) -> impl Iterator<Item = &'t str> {
        let GroupedTable { tags, candidates, .. } = &tables[self.table];
        tags.values(candidates[self.positions.start].series)
    }

    fn compare(&self, other: &Self, tables: &[GroupedTable<'_>]) -> Ordering {
        let by_name = tables[self.table].name.cmp(tables[other.table].name);
        by_name.then_with(|| self.tag_values(tables).cmp(other.tag_values(tables)))
    }

    fn member(&self, tables: &[GroupedTable<'_>]) -> GroupMember {
        let candidates = &tables[self.table].candidates[self.positions.clone()];
        GroupMember {
            table: self.table,
            series: candidates.iter().map(|candidate| candidate.series).collect(),
            needs_row_filter: candidates.iter().any(|candidate| candidate.needs_row_filter),
        }
    }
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
