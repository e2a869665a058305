//! `LIKE '%word%'` as one search through the bytes of all strings of a batch, which is several
//! times as fast as one for each row.
//!
//! The search looks for the *fragment*, the longest part of the pattern without a wildcard. The
//! rows that have it are *candidates*, and only those are matched against a more complex pattern.

use std::fmt;
use std::hash::{Hash, Hasher};
use std::sync::Arc;

use datafusion::arrow::array::{
    Array, AsArray, BooleanArray, BooleanBufferBuilder, RecordBatch, StringArray,
};
use datafusion::arrow::buffer::BooleanBuffer;
use datafusion::arrow::datatypes::{DataType, Schema};
use datafusion::common::Result;
use datafusion::common::tree_node::{Transformed, TransformedResult};
use datafusion::logical_expr::ColumnarValue;
use datafusion::physical_expr::PhysicalExpr;
use datafusion::physical_expr::expressions::{Column, LikeExpr, Literal};
use datafusion::physical_plan::ExecutionPlan;
use datafusion::physical_plan::filter::{FilterExec, FilterExecBuilder};
use memchr::memmem::Finder;

use super::pipeline::Expr;
use crate::sql::walk::WalkDyn;

const WILDCARDS: [char; 2] = ['%', '_'];

/// The same filter with searches, if it has a `LIKE` that gains by one.
pub(super) fn in_filter(node: &Arc<dyn ExecutionPlan>) -> Option<Arc<dyn ExecutionPlan>> {
    let filter = node.downcast_ref::<FilterExec>()?;
    let predicate = with_searches(filter.predicate());
    if Arc::ptr_eq(&predicate, filter.predicate()) {
        return None;
    }
    Some(Arc::new(FilterExecBuilder::from(filter).with_predicate(predicate).build().ok()?))
}

/// The same expression with a search in place of each `LIKE` that gains by one.
pub(super) fn with_searches(expr: &Expr) -> Expr {
    let replaced = expr.clone().transform_up_dyn(|node| {
        Ok(match SubstringSearch::of(&node) {
            Some(search) => Transformed::yes(Arc::new(search) as Expr),
            None => Transformed::no(node),
        })
    });
    replaced.data().unwrap_or_else(|_| expr.clone())
}

/// A `LIKE` or `ILIKE` of a column that first looks for a fixed part of its pattern.
#[derive(Debug)]
struct SubstringSearch {
    /// The original expression, which confirms candidates and serves as the fallback.
    like: Expr,
    column: Expr,
    is_negated: bool,
    ignores_case: bool,
    /// The longest part of the pattern without a wildcard. It is in lower case if case is ignored.
    fragment: String,
    /// Whether every string with the fragment matches.
    is_sufficient: bool,
}

impl SubstringSearch {
    fn of(expr: &Expr) -> Option<Self> {
        let like = expr.downcast_ref::<LikeExpr>()?;
        let pattern = like.pattern().downcast_ref::<Literal>()?.value().try_as_str()??;
        let fragment = pattern.split(WILDCARDS).max_by_key(|fragment| fragment.len())?;
        let applies = like.expr().is::<Column>()
            && pattern.starts_with('%')
            && pattern.ends_with('%')
            && !pattern.contains('\\')
            && !fragment.is_empty()
            && (fragment.is_ascii() || !like.case_insensitive());
        if !applies {
            return None;
        }
        Some(Self {
            like: expr.clone(),
            column: like.expr().clone(),
            is_negated: like.negated(),
            ignores_case: like.case_insensitive(),
            fragment: if like.case_insensitive() {
                fragment.to_ascii_lowercase()
            } else {
                fragment.to_owned()
            },
            is_sufficient: pattern.trim_matches('%') == fragment,
        })
    }

    /// The rows that have the fragment. `None` if that takes Unicode's rules of case.
    fn candidates(&self, texts: &StringArray) -> Option<BooleanBuffer> {
        let offsets = texts.value_offsets();
        let bytes = &texts.value_data()[offsets[0] as usize..offsets[texts.len()] as usize];
        if !self.ignores_case {
            return Some(rows_with(&self.fragment, bytes, offsets));
        }
        bytes.is_ascii().then(|| rows_with(&self.fragment, &bytes.to_ascii_lowercase(), offsets))
    }

    /// The candidates that match the whole pattern, without regard to `NOT`.
    fn confirmed(&self, candidates: BooleanBuffer, batch: &RecordBatch) -> Result<BooleanBuffer> {
        if self.is_sufficient {
            return Ok(candidates);
        }
        let selection = BooleanArray::new(candidates.clone(), None);
        let results = self.like.evaluate_selection(batch, &selection)?;
        let results = results.into_array(batch.num_rows())?;
        let results = results.as_boolean().values();
        let matches = if self.is_negated { !results } else { results.clone() };
        Ok(&matches & &candidates)
    }
}

/// Which strings contain a fragment. `bytes` are all of them, from the first of their `offsets` on.
fn rows_with(fragment: &str, bytes: &[u8], offsets: &[i32]) -> BooleanBuffer {
    let finder = Finder::new(fragment);
    let end_of = |row: usize| (offsets[row + 1] - offsets[0]) as usize;
    let mut found = BooleanBufferBuilder::new(offsets.len() - 1);
    found.append_n(offsets.len() - 1, false);

    let mut row = 0;
    let mut searched = 0;
    while let Some(distance) = finder.find(&bytes[searched..]) {
        let start = searched + distance;
        while end_of(row) <= start {
            row += 1;
        }
        // If the first occurrence in a row reaches into the next one, so does any other.
        if start + fragment.len() <= end_of(row) {
            found.set_bit(row, true);
        }
        searched = end_of(row);
    }
    found.finish()
}

impl PartialEq for SubstringSearch {
    fn eq(&self, other: &Self) -> bool {
        self.like.eq(&other.like)
    }
}

impl Eq for SubstringSearch {}

impl Hash for SubstringSearch {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.like.hash(state);
    }
}

impl fmt::Display for SubstringSearch {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "search({})", self.like)
    }
}

impl PhysicalExpr for SubstringSearch {
    fn data_type(&self, _: &Schema) -> Result<DataType> {
        Ok(DataType::Boolean)
    }

    fn nullable(&self, schema: &Schema) -> Result<bool> {
        self.like.nullable(schema)
    }

    fn evaluate(&self, batch: &RecordBatch) -> Result<ColumnarValue> {
        let column = self.column.evaluate(batch)?.into_array(batch.num_rows())?;
        let Some(candidates) = column.as_string_opt().and_then(|texts| self.candidates(texts))
        else {
            return self.like.evaluate(batch);
        };
        let matches = self.confirmed(candidates, batch)?;
        let results = if self.is_negated { !&matches } else { matches };
        Ok(ColumnarValue::Array(Arc::new(BooleanArray::new(results, column.logical_nulls()))))
    }

    fn children(&self) -> Vec<&Expr> {
        self.like.children()
    }

    fn with_new_children(self: Arc<Self>, children: Vec<Expr>) -> Result<Expr> {
        Ok(with_searches(&self.like.clone().with_new_children(children)?))
    }

    fn fmt_sql(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.like.fmt_sql(f)
    }
}
