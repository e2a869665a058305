//! A pattern as a table name: `"/*/battery"` has the rows of all topics that it matches.
//!
//! The table is a view with one `UNION ALL` branch for each topic. DataFusion pushes filters and
//! projections into the branches, and drops those that a condition on the column `topic` excludes.

use std::collections::HashSet;
use std::sync::Arc;

use datafusion::arrow::datatypes::{DataType, Field, Schema, SchemaRef};
use datafusion::catalog::TableProvider;
use datafusion::common::tree_node::TreeNodeRecursion;
use datafusion::common::{Column, Result, TableReference, plan_err};
use datafusion::datasource::{ViewTable, provider_as_source};
use datafusion::logical_expr::{Expr, LogicalPlan, LogicalPlanBuilder, Union, lit};
use tidewire_qos::names::{matches, ros_topic};

use super::SourceProvider;
use super::limits::MAX_RELATIONS;
use super::names::TableColumns;
use super::walk::apply_with_subqueries;
use super::wide::Bundles;
use crate::error::QueryError;
use crate::source::{Catalog, TableId, TableSource};

/// The column with the name of a row's topic.
const TOPIC_COLUMN: &str = "topic";

/// The topic column follows `time`, which is the first column of every table.
const TOPIC_POSITION: usize = 1;

/// The topics that a pattern matches. They have the same type and columns.
pub(crate) struct PatternTable {
    pub pattern: String,
    /// There is at least one topic.
    topics: Vec<Arc<dyn TableSource>>,
}

impl PatternTable {
    /// Matches the topics among `visible`, which are the tables of the read scope.
    pub fn new(
        pattern: String,
        visible: &[Arc<dyn TableSource>],
        catalog: &Catalog,
    ) -> Result<Self, QueryError> {
        let mut topics = visible.to_vec();
        topics.retain(|table| matches!(table.id(), TableId::Topic(_)));
        let known = topics.iter().map(|topic| topic.name().to_owned()).collect();
        topics.retain(|topic| matches(&pattern, topic.name()));
        if topics.is_empty() {
            return Err(QueryError::unknown_table(&pattern, known));
        }
        let table = Self { pattern, topics };
        table.check_types(catalog)?;
        Ok(table)
    }

    pub fn includes(&self, table: &str) -> bool {
        self.topics.iter().any(|topic| topic.name() == table)
    }

    pub fn columns(&self) -> TableColumns {
        let first = &self.topics[0];
        TableColumns {
            visible: with_topic_column(&first.schema()),
            all: with_topic_column(&first.scan_schema()),
        }
    }

    /// The table for DataFusion, with the `hidden` columns that the statement names.
    pub fn view(
        &self,
        hidden: &HashSet<String>,
        bundles: &Bundles,
    ) -> Result<Arc<dyn TableProvider>> {
        let mut branches = Vec::with_capacity(self.topics.len());
        for topic in &self.topics {
            let provider = SourceProvider::bundled(topic.clone(), hidden, bundles);
            branches.push(Arc::new(self.branch(provider)?));
        }
        let plan = match &branches[..] {
            [only] => LogicalPlan::clone(only),
            _ => LogicalPlan::Union(Union::try_new_with_loose_types(branches)?),
        };
        Ok(Arc::new(ViewTable::new(plan, None)))
    }

    /// The scan of one topic, with its name as a constant column.
    fn branch(&self, provider: SourceProvider) -> Result<LogicalPlan> {
        let topic = provider.table.clone();
        let schema = provider.schema();
        let mut columns = Vec::new();
        for field in schema.fields() {
            let column = Expr::Column(Column::new_unqualified(field.name()));
            let name = column_name(field, &schema);
            columns.push(if name == *field.name() { column } else { column.alias(name) });
        }
        columns.insert(TOPIC_POSITION, lit(self.label(topic.name())).alias(TOPIC_COLUMN));

        let name = TableReference::bare(topic.name());
        LogicalPlanBuilder::scan(name, provider_as_source(Arc::new(provider)), None)?
            .project(columns)?
            .build()
    }

    /// A topic is named as the pattern names it: `/robot1/battery` or `rt/robot1/battery`.
    fn label<'a>(&self, topic: &'a str) -> &'a str {
        match ros_topic(topic) {
            Some(ros_name) if self.pattern.starts_with('/') => ros_name,
            _ => topic,
        }
    }

    fn check_types(&self, catalog: &Catalog) -> Result<(), QueryError> {
        let first = &*self.topics[0];
        for other in &self.topics[1..] {
            if let Some(difference) = self.difference(first, &**other, catalog) {
                return Err(QueryError::Plan(format!(
                    "the topics of \"{}\" differ in their types: {difference}\n  \
                     hint: narrow the pattern, or combine the columns that you need with UNION ALL",
                    self.pattern
                )));
            }
        }
        Ok(())
    }

    /// Describes why two topics cannot be one table, if so.
    fn difference(
        &self,
        one: &dyn TableSource,
        other: &dyn TableSource,
        catalog: &Catalog,
    ) -> Option<String> {
        let one_label = self.label(one.name());
        let other_label = self.label(other.name());
        let one_type = catalog.type_name(one.name());
        let other_type = catalog.type_name(other.name());
        if one_type != other_type {
            return Some(format!(
                "\"{one_label}\" is {one_type}, and \"{other_label}\" is {other_type}"
            ));
        }

        // Two definitions can have one name, such as before and after an upgrade of some robots.
        let one_columns = described_columns(one);
        let other_columns = described_columns(other);
        let count = one_columns.len().max(other_columns.len());
        let position = (0..count)
            .find(|position| one_columns.get(*position) != other_columns.get(*position))?;
        Some(format!(
            "\"{one_label}\" has {} where \"{other_label}\" has {}",
            one_columns.get(position).map_or("no column", String::as_str),
            other_columns.get(position).map_or("no column", String::as_str),
        ))
    }
}

/// Applies the limit on the tables of a statement to its plan, in which patterns are expanded.
pub(crate) fn check_scan_count(plan: &LogicalPlan) -> Result<()> {
    let mut scans = 0;
    apply_with_subqueries(plan, |node| {
        if matches!(node, LogicalPlan::TableScan(_)) {
            scans += 1;
        }
        if scans > MAX_RELATIONS {
            return plan_err!(
                "the statement reads more than {MAX_RELATIONS} topics and tables: narrow its patterns"
            );
        }
        Ok(TreeNodeRecursion::Continue)
    })?;
    Ok(())
}

fn described_columns(topic: &dyn TableSource) -> Vec<String> {
    let schema = topic.schema();
    let fields = schema.fields().iter();
    fields.map(|field| format!("the column \"{}\" ({})", field.name(), field.data_type())).collect()
}

/// A member that is named `topic` gets an underscore, as one that is named `time` does.
fn column_name(field: &Field, schema: &Schema) -> String {
    let mut name = field.name().clone();
    if name == TOPIC_COLUMN {
        while schema.index_of(&name).is_ok() {
            name.push('_');
        }
    }
    name
}

fn with_topic_column(schema: &Schema) -> SchemaRef {
    let mut fields = Vec::new();
    for field in schema.fields() {
        fields.push(Field::clone(field).with_name(column_name(field, schema)));
    }
    fields.insert(TOPIC_POSITION, Field::new(TOPIC_COLUMN, DataType::Utf8, false));
    Arc::new(Schema::new(fields))
}
