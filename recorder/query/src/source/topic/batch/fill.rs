//! Appends many rows at once from the decoded columns (leaves) of a block, without its samples.

use std::borrow::{Borrow, Cow};

use tidewire_store::Leaf;

use super::{BatchBuilder, Selection};
use crate::source::topic::schema::{ColumnSource, TopicSchema};

impl BatchBuilder {
    /// The leaves that the projection needs of samples of the present type. `None` if it needs whole samples.
    pub(crate) fn leaves<'s>(&self, layout: &'s TopicSchema) -> Option<Vec<&'s str>> {
        let borrowed = |name| if let Cow::Borrowed(name) = name { Some(name) } else { None };
        self.leaves_with_lists(layout)?.into_iter().map(borrowed).collect()
    }

    /// The same, also for a projection that has lists.
    pub(crate) fn leaves_with_lists<'s>(
        &self,
        layout: &'s TopicSchema,
    ) -> Option<Vec<Cow<'s, str>>> {
        let own = layout.own.as_ref().map(|own| own.columns()).unwrap_or_default();
        let mut names = Vec::new();
        for (source, column) in self.sources.iter().zip(&self.columns) {
            match source {
                ColumnSource::Time | ColumnSource::Point => {}
                // What only earlier types had is NULL.
                ColumnSource::Value(value) | ColumnSource::List(value) if *value >= own.len() => {}
                ColumnSource::Value(value) => names.push(own[*value].name.as_str().into()),
                ColumnSource::List(value) => {
                    column.leaves(&own[*value].name, &mut |name| names.push(name.into()));
                }
                ColumnSource::ReceptionTime => names.push("@reception_time".into()),
                ColumnSource::SequenceNumber => names.push("@sequence_number".into()),
                _ => return None,
            }
        }
        Some(names)
    }

    pub(crate) fn has_lists(&self) -> bool {
        self.wanted_lists.iter().any(Option::is_some)
    }

    /// Adds samples of one point: `values` are the leaves that [`Self::leaves_with_lists`] names.
    pub(crate) fn fill(
        &mut self,
        point: &str,
        times: &[i64],
        values: &[impl Borrow<Leaf>],
        selection: &Selection<'_>,
    ) {
        let own = self.layout.own.as_ref().map_or(0, |own| own.columns().len());
        let mut values = values.iter().map(Borrow::borrow);
        let rows = self.rows + selection.len();
        for (source, column) in self.sources.iter().zip(&mut self.columns) {
            match source {
                ColumnSource::Time => column.times(times, selection),
                ColumnSource::Point => column.point(point, selection.len()),
                ColumnSource::Value(value) | ColumnSource::List(value) if *value < own => {
                    column.fill(&mut values, selection);
                }
                ColumnSource::SequenceNumber => column.fill(&mut values, selection),
                ColumnSource::ReceptionTime => {
                    if let Some(Leaf::I64(times)) = values.next() {
                        column.times(times, selection);
                    }
                }
                _ => {}
            }
            column.pad(rows);
        }
        self.rows = rows;
    }
}
