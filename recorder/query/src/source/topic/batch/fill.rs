//! Appends many rows to a batch at once, without rebuilding their samples.
//!
//! A stored block has a *leaf* for each primitive member: a column with its value in every sample.
//! The caller asks the builder for the names of the leaves that it needs, reads them from the
//! block, and passes them back in the same order. This works only for the topic's present type.

use std::borrow::{Borrow, Cow};

use tidewire_store::Leaf;

use super::{SampleSelection, TopicBatchBuilder};
use crate::source::topic::schema::{TopicColumn, TopicSchema};

impl TopicBatchBuilder {
    /// Returns [`Self::leaf_names`] as borrowed strings, or `None` if that includes a list.
    pub(crate) fn flat_leaf_names<'s>(&self, layout: &'s TopicSchema) -> Option<Vec<&'s str>> {
        let borrowed = |name| if let Cow::Borrowed(name) = name { Some(name) } else { None };
        self.leaf_names(layout)?.into_iter().map(borrowed).collect()
    }

    /// The leaves that the projection needs. `None` if it needs whole samples.
    pub(crate) fn leaf_names<'s>(&self, layout: &'s TopicSchema) -> Option<Vec<Cow<'s, str>>> {
        let members = layout.decoder.as_ref().map(|decoder| decoder.columns()).unwrap_or_default();
        let mut names = Vec::new();
        for (source, column) in self.sources.iter().zip(&self.columns) {
            match source {
                TopicColumn::Time | TopicColumn::Point => {}
                // What only earlier types had is NULL.
                TopicColumn::Value(value) | TopicColumn::List(value) if *value >= members.len() => {
                }
                TopicColumn::Value(value) => names.push(members[*value].name.as_str().into()),
                TopicColumn::List(value) => {
                    column.visit_leaf_names(&members[*value].name, &mut |name| {
                        names.push(name.into())
                    });
                }
                TopicColumn::ReceptionTime => names.push("@reception_time".into()),
                TopicColumn::SequenceNumber => names.push("@sequence_number".into()),
                TopicColumn::Size | TopicColumn::Payload | TopicColumn::Writer => return None,
            }
        }
        Some(names)
    }

    pub(crate) fn has_lists(&self) -> bool {
        self.projected_lists.iter().any(Option::is_some)
    }

    /// Adds the selected samples of one collection point, from the leaves that [`Self::leaf_names`]
    /// names.
    pub(crate) fn fill(
        &mut self,
        point: &str,
        times: &[i64],
        leaves: &[impl Borrow<Leaf>],
        selection: &SampleSelection<'_>,
    ) {
        let member_count =
            self.layout.decoder.as_ref().map_or(0, |decoder| decoder.columns().len());
        let mut leaves = leaves.iter().map(Borrow::borrow);
        let rows_after = self.rows + selection.len();
        for (source, column) in self.sources.iter().zip(&mut self.columns) {
            match source {
                TopicColumn::Time => column.fill_times(times, selection),
                TopicColumn::Point => column.fill_point(point, selection.len()),
                TopicColumn::Value(value) | TopicColumn::List(value) if *value < member_count => {
                    column.fill(&mut leaves, selection);
                }
                TopicColumn::SequenceNumber => column.fill(&mut leaves, selection),
                TopicColumn::ReceptionTime => {
                    if let Some(Leaf::I64(times)) = leaves.next() {
                        column.fill_times(times, selection);
                    }
                }
                _ => {}
            }
            column.pad(rows_after);
        }
        self.rows = rows_after;
    }
}
