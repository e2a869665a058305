//! Recognises a scan below filters, projections, repartitions and `unnest`.
//!
//! A shortcut has to know what an operator's expressions mean in terms of the stored table. A
//! [`Pipeline`] collapses the operators in between, and *resolves* an expression on their output
//! into one on the columns of the scan.

use std::sync::Arc;

use datafusion::arrow::array::{Array, ArrayRef, RecordBatch, RecordBatchOptions};
use datafusion::arrow::buffer::BooleanBuffer;
use datafusion::arrow::datatypes::{DataType, Field, FieldRef, Schema, SchemaRef};
use datafusion::common::Result;
use datafusion::common::cast::as_boolean_array;
use datafusion::common::tree_node::{Transformed, TransformedResult, TreeNodeRecursion};
use datafusion::physical_expr::PhysicalExpr;
use datafusion::physical_expr::expressions::{Column, LambdaExpr};
use datafusion::physical_expr::utils::collect_columns;
use datafusion::physical_plan::coalesce_partitions::CoalescePartitionsExec;
use datafusion::physical_plan::coop::CooperativeExec;
use datafusion::physical_plan::filter::FilterExec;
use datafusion::physical_plan::projection::ProjectionExec;
use datafusion::physical_plan::repartition::RepartitionExec;
use datafusion::physical_plan::unnest::UnnestExec;
use datafusion::physical_plan::{ExecutionPlan, Partitioning};

use crate::source::ColumnRole;
use crate::sql::ScanExec;
use crate::sql::walk::WalkDyn;

pub(super) type Expr = Arc<dyn PhysicalExpr>;

/// A projected expression is copied to each of its uses, so it must be small.
const MAX_INLINED_NODES: usize = 32;

/// A plan that computes each of its rows from one row of a scan. Its expressions refer to the
/// scan's columns.
pub(super) struct Pipeline<'p> {
    pub scan: &'p ScanExec,
    /// The expression of each output column.
    columns: Vec<Expr>,
    pub filter: Option<Expr>,
    /// The keys by whose hash the output is partitioned.
    pub hash_keys: Option<Vec<Expr>>,
    /// The filter and the projections, from the scan upwards.
    pub steps: Vec<&'p Arc<dyn ExecutionPlan>>,
    /// Its expressions refer to the elements of these lists as further columns, after those of the
    /// scan.
    pub unnested: Vec<UnnestedList>,
}

pub(super) struct UnnestedList {
    pub list: Expr,
    pub element: FieldRef,
}

impl<'p> Pipeline<'p> {
    /// `None` if the plan has an `unnest`, a limit, two filters, or any operator that is not known
    /// here.
    pub fn of(plan: &'p Arc<dyn ExecutionPlan>) -> Option<Self> {
        Self::with_unnest(plan).filter(|pipeline| pipeline.unnested.is_empty())
    }

    /// Like [`Self::of`], but the plan may also have a row for each element of some lists.
    pub fn with_unnest(plan: &'p Arc<dyn ExecutionPlan>) -> Option<Self> {
        if let Some(scan) = plan.downcast_ref::<ScanExec>() {
            return scan.is_plain().then(|| Self::of_scan(scan));
        }
        if plan.fetch().is_some() {
            return None;
        }

        let input = || Self::with_unnest(plan.children().pop()?);
        if let Some(projection) = plan.downcast_ref::<ProjectionExec>() {
            input()?.add_projection(projection, plan)
        } else if let Some(filter) = plan.downcast_ref::<FilterExec>() {
            input()?.add_filter(filter, plan)
        } else if let Some(repartition) = plan.downcast_ref::<RepartitionExec>() {
            input()?.add_repartition(repartition)
        } else if let Some(unnest) = plan.downcast_ref::<UnnestExec>() {
            input()?.add_unnest(unnest)
        } else if plan.is::<CoalescePartitionsExec>() {
            Some(Self { hash_keys: None, ..input()? })
        } else if plan.is::<CooperativeExec>() {
            input()
        } else {
            None
        }
    }

    fn of_scan(scan: &'p ScanExec) -> Self {
        Self {
            scan,
            columns: all_columns(&scan.schema()),
            filter: None,
            hash_keys: None,
            steps: Vec::new(),
            unnested: Vec::new(),
        }
    }

    fn add_projection(
        mut self,
        projection: &ProjectionExec,
        step: &'p Arc<dyn ExecutionPlan>,
    ) -> Option<Self> {
        let columns =
            projection.expr().iter().map(|output| self.resolve(&output.expr).filter(is_small));
        self.columns = columns.collect::<Option<_>>()?;
        self.steps.push(step);
        Some(self)
    }

    fn add_filter(mut self, filter: &FilterExec, step: &'p Arc<dyn ExecutionPlan>) -> Option<Self> {
        if self.filter.is_some() {
            return None;
        }
        self.filter = Some(self.resolve(filter.predicate())?);
        if let Some(projection) = filter.projection() {
            self.columns = projection.iter().map(|index| self.columns[*index].clone()).collect();
        }
        self.steps.push(step);
        Some(self)
    }

    fn add_repartition(mut self, repartition: &RepartitionExec) -> Option<Self> {
        self.hash_keys = match repartition.partitioning() {
            Partitioning::Hash(keys, _) => {
                Some(keys.iter().map(|key| self.resolve(key)).collect::<Option<_>>()?)
            }
            _ => None,
        };
        Some(self)
    }

    /// Adds an `unnest` of plain lists by one level.
    fn add_unnest(mut self, unnest: &UnnestExec) -> Option<Self> {
        let input_schema = unnest.input().schema();
        let is_plain = self.unnested.is_empty()
            && !unnest.options().preserve_nulls
            && unnest.struct_column_indices().is_empty()
            && unnest.schema().fields().len() == self.columns.len();
        if !is_plain {
            return None;
        }

        for list in unnest.list_column_indices() {
            let position = list.index_in_input_schema;
            let DataType::List(element) = input_schema.field(position).data_type() else {
                return None;
            };
            let index = self.scan.request.projection.len() + self.unnested.len();
            // Columns are later found by their names, so the scan must not have this one.
            let name = format!("unnest({index})");
            if list.depth != 1 || self.scan.schema().index_of(&name).is_ok() {
                return None;
            }
            let column: Expr = Arc::new(Column::new(&name, index));
            self.unnested.push(UnnestedList {
                list: std::mem::replace(&mut self.columns[position], column),
                element: Arc::new(Field::new(name, element.data_type().clone(), true)),
            });
        }
        Some(self)
    }

    /// Translates an expression on the output into one on the scan. `None` if it must not be moved
    /// or copied.
    pub fn resolve(&self, expr: &Expr) -> Option<Expr> {
        inline(expr, &self.columns)
    }

    /// The columns of the table that a resolved expression refers to.
    pub fn table_columns(&self, expr: &Expr) -> Vec<usize> {
        let columns = collect_columns(expr).into_iter();
        columns.filter_map(|column| self.table_column(&column)).collect()
    }

    /// The index in the table of a column of the scan. `None` for the elements of a list.
    fn table_column(&self, column: &Column) -> Option<usize> {
        self.scan.request.projection.get(column.index()).copied()
    }

    /// Whether each column of a resolved expression has one of these roles.
    pub fn depends_only_on(&self, expr: &Expr, roles: &[ColumnRole]) -> bool {
        collect_columns(expr).iter().all(|column| {
            self.table_column(column)
                .is_some_and(|position| roles.contains(&self.scan.table.role_at(position)))
        })
    }

    /// The column of the table that a resolved expression is, if it has this role.
    pub fn column_with(&self, role: ColumnRole, expr: &Expr) -> Option<usize> {
        let column = self.table_column(expr.downcast_ref::<Column>()?)?;
        (self.scan.table.role_at(column) == role).then_some(column)
    }

    pub fn is_arrival(&self, expr: &Expr) -> bool {
        self.column_with(ColumnRole::Arrival, expr).is_some()
    }

    pub fn is_time(&self, expr: &Expr) -> bool {
        self.column_with(ColumnRole::Time, expr).is_some()
    }
}

/// Whether an expression may be evaluated in another place of the plan, and more than once.
pub(super) fn is_movable(expr: &Expr) -> bool {
    // The variables of a lambda are numbered after the columns of its input.
    let is_bound = expr.exists_dyn(|node| Ok(node.is_volatile_node() || node.is::<LambdaExpr>()));
    is_bound.is_ok_and(|is_bound| !is_bound)
}

/// Replaces each column of an expression by the one of `columns` at its index. `None` if the
/// expression must not be moved or copied.
pub(super) fn inline(expr: &Expr, columns: &[Expr]) -> Option<Expr> {
    if !is_movable(expr) {
        return None;
    }
    let inlined = expr.clone().transform_up_dyn(|node| {
        Ok(match node.downcast_ref::<Column>() {
            Some(column) => Transformed::yes(columns[column.index()].clone()),
            None => Transformed::no(node),
        })
    });
    inlined.data().ok()
}

/// An expression for each column of a schema.
pub(super) fn all_columns(schema: &Schema) -> Vec<Expr> {
    let fields = schema.fields().iter().enumerate();
    fields.map(|(index, field)| Arc::new(Column::new(field.name(), index)) as Expr).collect()
}

pub(super) fn is_small(expr: &Expr) -> bool {
    let mut nodes = 0;
    let _ = expr.apply_dyn(|_| {
        nodes += 1;
        Ok(TreeNodeRecursion::Continue)
    });
    nodes <= MAX_INLINED_NODES
}

/// A copy of a plan that has one scan, with another operator in the place of that scan.
pub(super) fn replace_scan(
    plan: &Arc<dyn ExecutionPlan>,
    replacement: Arc<dyn ExecutionPlan>,
) -> Option<Arc<dyn ExecutionPlan>> {
    let replaced = plan.clone().transform_up_dyn(|node| {
        Ok(if node.is::<ScanExec>() {
            Transformed::yes(replacement.clone())
        } else {
            Transformed::no(node)
        })
    });
    replaced.data().ok()
}

pub(crate) fn evaluate_all(exprs: &[Expr], batch: &RecordBatch) -> Result<Vec<ArrayRef>> {
    exprs.iter().map(|expr| expr.evaluate(batch)?.into_array(batch.num_rows())).collect()
}

/// The rows for which a condition is true.
pub(super) fn passing_rows(condition: &Expr, batch: &RecordBatch) -> Result<BooleanBuffer> {
    let results = condition.evaluate(batch)?.into_array(batch.num_rows())?;
    let results = as_boolean_array(&results)?;
    Ok(match results.nulls() {
        Some(known) => results.values() & known.inner(),
        None => results.values().clone(),
    })
}

/// A batch that may have no columns.
pub(super) fn new_batch(
    schema: SchemaRef,
    columns: Vec<ArrayRef>,
    rows: usize,
) -> Result<RecordBatch> {
    let options = RecordBatchOptions::new().with_row_count(Some(rows));
    Ok(RecordBatch::try_new_with_options(schema, columns, &options)?)
}
