//! Finds the instances of a block that pass the filters on key members.
//!
//! A block that is ordered by instance has an index with the key of each instance, ascending. It
//! has one *leaf*, or column, for each key member. The filter is evaluated on these leaves, after a
//! binary search if it lists values for the first member.

use std::cmp::Ordering;
use std::fmt;
use std::ops::Range;
use std::rc::Rc;
use std::sync::Arc;

use datafusion::arrow::array::{Array, AsArray};
use datafusion::catalog::Session;
use datafusion::common::{DFSchema, ScalarValue};
use datafusion::logical_expr::Expr;
use datafusion::logical_expr::utils::conjunction;
use datafusion::physical_expr::PhysicalExpr;
use datafusion::physical_expr::utils::{Guarantee, LiteralGuarantee};
use tidewire_store::{InstanceIndex, Leaf};

use crate::source::topic::batch::{SampleSelection, TopicBatchBuilder};
use crate::source::topic::schema::TopicSchema;

/// Searching for more values takes longer than evaluating the filter for every instance.
const MAX_SEARCHED_VALUES: usize = 64;

/// The conjunction of a scan's filters on key members. The plan applies them again.
pub(super) struct KeyFilter {
    /// The columns of the topic that the predicate refers to.
    columns: Vec<usize>,
    column_names: Vec<String>,
    predicate: Arc<dyn PhysicalExpr>,
    /// What the predicate implies: a column has one of some values.
    value_lists: Vec<LiteralGuarantee>,
}

impl KeyFilter {
    /// Returns `None` if no filter is on keys alone, or they cannot be planned.
    pub fn new(layout: &TopicSchema, session: &dyn Session, filters: &[Expr]) -> Option<Self> {
        let filter =
            conjunction(filters.iter().filter(|filter| layout.is_on_keys(filter)).cloned())?;
        let columns = filter.column_refs().into_iter();
        let columns = columns.map(|column| layout.schema.index_of(&column.name).ok());
        let mut columns: Vec<usize> = columns.collect::<Option<_>>()?;
        columns.sort_unstable();
        columns.dedup();

        let schema = DFSchema::try_from(layout.schema.project(&columns).ok()?).ok()?;
        let predicate = session.create_physical_expr(filter, &schema).ok()?;
        let mut value_lists = LiteralGuarantee::analyze(&predicate);
        value_lists.retain(|list| {
            list.guarantee == Guarantee::In && list.literals.len() <= MAX_SEARCHED_VALUES
        });
        let column_names = schema.fields().iter().map(|field| field.name().clone()).collect();
        Some(Self { columns, column_names, predicate, value_lists })
    }
}

impl fmt::Display for KeyFilter {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.predicate)
    }
}

/// Applies a [`KeyFilter`] to one block after the other.
pub(super) struct KeyMatcher<'a> {
    filter: &'a KeyFilter,
    builder: TopicBatchBuilder,
    /// The leaves of the filter's columns.
    leaf_names: Vec<&'a str>,
    /// The last block that was evaluated in full, and its result. The next one often has the same
    /// instances.
    previous: Option<(Arc<InstanceIndex>, Rc<[u32]>)>,
}

impl<'a> KeyMatcher<'a> {
    pub fn new(layout: &'a Arc<TopicSchema>, filter: &'a KeyFilter) -> Option<Self> {
        let builder = TopicBatchBuilder::new(layout, &filter.columns);
        let leaf_names = builder.flat_leaf_names(layout)?;
        Some(Self { filter, builder, leaf_names, previous: None })
    }

    /// The instances that pass, ascending. `None` if that is not known; the plan then reports any
    /// error of the filter.
    pub fn instances(&mut self, index: &Arc<InstanceIndex>) -> Option<Rc<[u32]>> {
        if let Some(candidates) = self.search(index) {
            return self.evaluate(index, &candidates);
        }
        if let Some((previous, passed)) = &self.previous
            && previous.keys() == index.keys()
        {
            return Some(passed.clone());
        }
        let passed = self.evaluate(index, &Vec::from_iter(0..index.instance_count() as u32))?;
        self.previous = Some((index.clone(), passed.clone()));
        Some(passed)
    }

    /// The instances whose first key member has one of the values that the filter lists for it.
    fn search(&self, index: &InstanceIndex) -> Option<Vec<u32>> {
        let (name, leaf) = index.keys().first()?;
        let column = self.leaf_names.iter().position(|leaf_name| leaf_name == name)?;
        let column = &self.filter.column_names[column];
        let list = self.filter.value_lists.iter().find(|list| list.column.name == *column)?;
        let mut instances = Vec::new();
        for value in &list.literals {
            instances.extend(find(leaf, value)?.map(|instance| instance as u32));
        }
        instances.sort_unstable();
        instances.dedup();
        Some(instances)
    }

    /// Keeps the candidates for which the predicate is true.
    fn evaluate(&mut self, index: &InstanceIndex, candidates: &[u32]) -> Option<Rc<[u32]>> {
        if candidates.is_empty() {
            return Some(Rc::from([]));
        }
        let leaves = index.key_leaves(&self.leaf_names)?;

        // The builder has only key columns, so it needs neither a point nor times.
        self.builder.fill("", &[], &leaves, &SampleSelection::Rows(candidates));
        let keys = self.builder.finish().ok()?;
        let passes =
            self.filter.predicate.evaluate(&keys).ok()?.into_array(keys.num_rows()).ok()?;
        let passes = passes.as_boolean_opt()?;
        let passed = passes.values().set_indices().filter(|row| passes.is_valid(*row));
        Some(passed.map(|row| candidates[row]).collect())
    }
}

/// Where an ascending leaf has a value. `None` if their types differ.
fn find(leaf: &Leaf, value: &ScalarValue) -> Option<Range<usize>> {
    match (leaf, value) {
        (Leaf::I64(keys), ScalarValue::Int64(Some(value))) => {
            Some(equal_range(keys, |key| key.cmp(value)))
        }
        (Leaf::U64(keys), ScalarValue::UInt64(Some(value))) => {
            Some(equal_range(keys, |key| key.cmp(value)))
        }
        (Leaf::Text(texts), _) => {
            let value = value.try_as_str()??;
            Some(equal_range(texts.numbers(), |number| texts.get(*number).cmp(value)))
        }
        _ => None,
    }
}

fn equal_range<T>(values: &[T], compare: impl Fn(&T) -> Ordering) -> Range<usize> {
    let start = values.partition_point(|key| compare(key).is_lt());
    start..values.partition_point(|key| compare(key).is_le())
}
