//! Decoders for the types that a topic had before its present one.
//!
//! Each block of samples refers to the *description* of the topic ([`TopicMeta`]) that it was
//! recorded with. If that has another type, the samples need another decoder, whose members are
//! then mapped to the topic's columns by name.

use std::sync::Arc;

use tidewire_idl::cdr::Columns;
use tidewire_store::TopicMeta;

use super::schema::TopicSchema;
use super::value_column::{ValueColumn, find_compatible};

/// How to read the samples of one earlier type.
#[derive(Clone)]
pub(crate) struct EarlierType {
    /// `None` if the type is unknown, so that no sample decodes.
    pub(crate) decoder: Option<Columns>,
    /// For each of the decoder's members, its index in [`TopicSchema::values`].
    pub(crate) value_columns: Vec<Option<usize>>,
}

impl EarlierType {
    fn new(layout: &TopicSchema, recorded: &TopicMeta) -> Self {
        let decoder = recorded.descriptor.as_ref().map(Columns::new);
        let members = decoder.iter().flat_map(ValueColumn::of_type);
        let value_columns =
            members.map(|member| find_compatible(&layout.values, &member)).collect();
        Self { decoder, value_columns }
    }
}

/// Caches the earlier type of each description that a reader has met.
#[derive(Default)]
pub(crate) struct EarlierTypes(Vec<(Arc<TopicMeta>, Option<EarlierType>)>);

impl EarlierTypes {
    /// How to read samples with this description. `None` means as the present type.
    pub(crate) fn of(
        &mut self,
        layout: &TopicSchema,
        recorded: &Arc<TopicMeta>,
    ) -> Option<&EarlierType> {
        if Arc::ptr_eq(&layout.meta, recorded) {
            return None;
        }
        let index = match self.0.iter().position(|(meta, _)| Arc::ptr_eq(meta, recorded)) {
            Some(index) => index,
            None => {
                let differs = !has_present_type(recorded, &layout.meta);
                let earlier_type = differs.then(|| EarlierType::new(layout, recorded));
                self.0.push((recorded.clone(), earlier_type));
                self.0.len() - 1
            }
        };
        let (_, earlier_type) = &self.0[index];
        earlier_type.as_ref()
    }
}

fn has_present_type(recorded: &TopicMeta, present: &TopicMeta) -> bool {
    match (&recorded.descriptor, &present.descriptor) {
        (Some(recorded), Some(present)) => recorded.is_same(present),
        (Some(_), None) => false,
        // These samples were recorded before their type was known. An empty name means that the
        // type was lost with the catalog.
        (None, _) => recorded.type_name.is_empty() || recorded.type_name == present.type_name,
    }
}
