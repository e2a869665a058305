//! A table whose rows are in several groups.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::{Range, RangeInclusive};
use std::sync::{Arc, OnceLock};

use datafusion::arrow::datatypes::{DataType, SchemaRef};
use datafusion::common::tree_node::TreeNode;
use datafusion::error::{DataFusionError, Result};
use datafusion::logical_expr::{Expr, Operator, TableProviderFilterPushDown};
use datafusion_proto::bytes::Serializeable;
use tidewire_influxql::Table as SeriesReader;
use tidewire_store::replication::shards::{GroupId, TagValues};
use tidewire_store::rollups::{Coverage, Windows};
use tidewire_store::{DATABASE, Rollup, StoreError, TableName};

use super::conditions::of_filters;
use super::protocol::{Call, Defined, Summary};
use super::scan::ShardScan;
use super::series::{Locate, ShardSeries};
use super::session::{Remote, Session};
use crate::source::rows::{self, RowColumns, RowSchema};
use crate::source::topic::{self, TopicSchema};
use crate::source::{
    BatchScan, Extent, Filter, Role, ScanRequest, TableId, TableSource, TableSummary,
};

const ALL_TIME: RangeInclusive<i64> = i64::MIN..=i64::MAX;

#[derive(Clone)]
pub(crate) struct ShardedSource {
    session: Arc<Session>,
    id: TableId,
    name: String,
    /// Set if it has only the share of one group.
    only: Option<Arc<Remote>>,
    /// Most tables of a session are never read.
    merged: Arc<OnceLock<(Defined, Layout)>>,
}

enum Layout {
    Rows(RowColumns, RowSchema),
    Topic(TopicSchema),
}

impl ShardedSource {
    pub fn new(session: Arc<Session>, id: TableId, name: String) -> Self {
        Self { session, id, name, only: None, merged: Arc::default() }
    }

    fn merged(&self) -> &(Defined, Layout) {
        self.merged.get_or_init(|| {
            let definition = self.session.definition(&self.id);
            let layout = match self.id {
                TableId::Topic(_) => Layout::Topic(TopicSchema::new(&definition.types())),
                TableId::Rows(_) => {
                    let columns = definition.row_columns();
                    let schema = columns.layout();
                    Layout::Rows(columns, schema)
                }
            };
            (Defined { id: self.id.clone(), definition }, layout)
        })
    }

    fn is_rollup(&self) -> bool {
        matches!(&self.id, TableId::Rows(name) if Rollup::is_one(name))
    }

    /// The groups that may have rows that meet some conditions on tags.
    fn groups(&self, times: &RangeInclusive<i64>, conditions: &TagValues) -> BTreeSet<GroupId> {
        let (database, name, policy) = self.id.location();
        let table = TableName::of(database, policy.unwrap_or(tidewire_store::POLICY), name);
        let find = |is_topic, all_tags| {
            self.session.map.groups_for((&table, is_topic), times, conditions, all_tags)
        };
        if matches!(self.id, TableId::Topic(_)) {
            return find(true, None);
        }
        let mut groups = find(false, None);
        // Another group may have a series with a tag that is not known here, unless it says otherwise.
        let by_all_tags = find(false, Some(&self.merged().0.definition.tags));
        if by_all_tags.len() < groups.len() && self.session.available(&groups).len() == groups.len()
        {
            groups = by_all_tags;
        }
        let topic = TableId::Topic(name.to_owned());
        if self.is_rollup()
            && database == DATABASE
            && self.session.descriptions().any(|it| it.tables.contains_key(&topic))
        {
            groups.extend(find(true, None));
        }
        groups
    }

    /// The snapshots of those groups. A window of a rollup counts at its start, and may have the rows of a later owner.
    fn snapshots(
        &self,
        times: &RangeInclusive<i64>,
        conditions: &TagValues,
        with_rollups: bool,
    ) -> Result<Vec<Arc<Remote>>, StoreError> {
        if let Some(remote) = &self.only {
            return Ok(vec![remote.clone()]);
        }
        let window =
            if with_rollups || self.is_rollup() { self.session.longest_window() } else { 0 };
        let times = *times.start()..=times.end().saturating_add((window - 1).max(0));
        self.session.require(&self.groups(&times, conditions))
    }

    fn for_filters(&self, filters: &[Expr], with_rollups: bool) -> Result<Vec<Arc<Remote>>> {
        let mut conditions = of_filters(filters);
        let table: &dyn TableSource = self;
        conditions.retain(|(column, _)| table.role(column) == Some(Role::Tag));
        let snapshots =
            self.snapshots(&Filter::all_exact(filters).times(), &conditions, with_rollups);
        snapshots.map_err(|error| DataFusionError::External(error.into()))
    }

    /// Those that have the table.
    fn holders(&self, mut remotes: Vec<Arc<Remote>>) -> Vec<Arc<Remote>> {
        remotes.retain(|remote| remote.description.tables.contains_key(&self.id));
        remotes
    }

    fn all_holders(&self) -> Result<Vec<Arc<Remote>>, StoreError> {
        Ok(self.holders(self.snapshots(&ALL_TIME, &Vec::new(), false)?))
    }

    fn summaries(&self) -> Result<Vec<Summary>, StoreError> {
        self.session.call_each(&self.all_holders()?, || Call::Summary(self.id.clone()))
    }

    fn reader(&self, memory: usize, with_rollups: bool) -> ShardSeries {
        let (defined, layout) = self.merged();
        let (tags, fields) = match layout {
            Layout::Rows(columns, _) => (defined.definition.tags.clone(), columns.series_fields()),
            Layout::Topic(layout) => topic::tags_and_fields(layout),
        };
        let mut conditions = self.session.conditions.get().cloned().unwrap_or_default();
        conditions
            .retain(|(it, _)| tags.contains(it) && fields.iter().all(|field| field.name != *it));
        let (table, own) = (self.clone(), conditions.clone());
        let locate: Locate =
            Box::new(move |times| Ok(table.holders(table.snapshots(times, &own, with_rollups)?)));
        let request = super::protocol::SeriesRequest {
            table: defined.clone(),
            times: ALL_TIME.into_inner(),
            conditions,
            with_rollups,
            memory,
        };
        ShardSeries::new(self.session.clone(), (tags, fields), request, locate)
    }

    fn not_local<T>(&self) -> Result<T, StoreError> {
        let what = format!("each group builds the rollups of \"{}\" from its own rows", self.name);
        Err(StoreError::Option { option: "rollups", what })
    }
}

/// Whether a worker can evaluate a filter: it calls no function, and cannot fail on a row.
fn is_portable(filter: &Expr) -> bool {
    let is_other = |expr: &Expr| {
        Ok(match expr {
            Expr::BinaryExpr(it) => !matches!(
                it.op,
                Operator::And
                    | Operator::Or
                    | Operator::Eq
                    | Operator::NotEq
                    | Operator::Lt
                    | Operator::LtEq
                    | Operator::Gt
                    | Operator::GtEq
                    | Operator::RegexMatch
                    | Operator::RegexNotMatch
            ),
            Expr::Cast(it) => *it.field.data_type() != DataType::Float64,
            Expr::Column(_) | Expr::Literal(..) | Expr::InList(_) | Expr::Between(_) => false,
            Expr::Like(_) | Expr::Not(_) | Expr::IsNull(_) | Expr::IsNotNull(_) => false,
            _ => true,
        })
    };
    filter.exists(is_other).is_ok_and(|found| !found) && filter.to_bytes().is_ok()
}

impl TableSource for ShardedSource {
    fn id(&self) -> TableId {
        self.id.clone()
    }

    fn name(&self) -> &str {
        &self.name
    }

    fn row_noun(&self) -> &'static str {
        if matches!(self.id, TableId::Topic(_)) { "sample" } else { "row" }
    }

    fn schema(&self) -> SchemaRef {
        match &self.merged().1 {
            Layout::Rows(_, layout) => layout.schema.clone(),
            Layout::Topic(layout) => layout.schema.clone(),
        }
    }

    fn scan_schema(&self) -> SchemaRef {
        match &self.merged().1 {
            Layout::Rows(_, layout) => layout.scan_schema.clone(),
            Layout::Topic(layout) => layout.scan_schema.clone(),
        }
    }

    fn role_at(&self, column: usize) -> Role {
        match &self.merged().1 {
            Layout::Rows(_, layout) => layout.role(column),
            Layout::Topic(layout) => layout.role(column),
        }
    }

    fn identifies_series(&self, column: usize) -> bool {
        match &self.merged().1 {
            Layout::Rows(_, layout) => layout.role(column) == Role::Tag,
            Layout::Topic(layout) => layout.identifies_series(column),
        }
    }

    /// Workers also apply the filters that their tables do not, so that fewer rows are sent.
    fn push_down(&self, filter: &Expr) -> TableProviderFilterPushDown {
        let local = match &self.merged().1 {
            Layout::Rows(_, layout) => rows::push_down(layout, filter),
            Layout::Topic(layout) => topic::push_down(layout, filter),
        };
        match local {
            _ if !is_portable(filter) => TableProviderFilterPushDown::Unsupported,
            TableProviderFilterPushDown::Exact => TableProviderFilterPushDown::Exact,
            _ => TableProviderFilterPushDown::Inexact,
        }
    }

    fn scan(
        &self,
        _: &dyn datafusion::catalog::Session,
        request: &ScanRequest,
    ) -> Result<Box<dyn BatchScan>> {
        let asked = self.for_filters(&request.filters, false)?;
        let schema = Arc::new(self.scan_schema().project(&request.projection)?);
        Ok(Box::new(ShardScan::new(&self.session, &self.merged().0, asked, schema, request)?))
    }

    fn series(&self, memory: usize) -> Result<Option<Box<dyn SeriesReader + Send>>, StoreError> {
        Ok(Some(Box::new(self.reader(memory, false))))
    }

    fn series_with_rollups(&self, memory: usize) -> Option<Box<dyn SeriesReader + Send>> {
        Some(Box::new(self.reader(memory, true)))
    }

    fn summary(&self) -> Result<TableSummary, StoreError> {
        let all = self.summaries()?;
        let rows: Result<u64, String> = all.iter().map(|it| it.rows.clone()).sum();
        let times = all.iter().filter_map(|it| it.times).reduce(Extent::span);
        let points = all.iter().flat_map(|it| &it.points).flat_map(|it| it.split_whitespace());
        let points: Vec<&str> = points.collect::<BTreeSet<_>>().into_iter().collect();
        let is_topic = matches!(self.id, TableId::Topic(_));
        Ok(TableSummary {
            type_name: all.iter().find_map(|it| it.type_name.clone()),
            bytes: all.iter().map(|it| it.bytes).sum::<Option<u64>>().filter(|_| is_topic),
            times: times.filter(|_| rows.is_ok()),
            points: is_topic.then(|| points.join(" ")),
            rows: rows.map_err(Into::into),
        })
    }

    /// Unknown if a group is unavailable.
    fn extent(&self) -> Extent {
        let groups = self.session.owners();
        let remotes = self.session.available(&groups);
        if remotes.len() < groups.len() {
            return Extent::default();
        }
        let all = self.session.call_each(&self.holders(remotes), || Call::Extent(self.id.clone()));
        all.map(Extent::union).unwrap_or_default()
    }

    fn was_written(&self) -> bool {
        self.summaries().map_or(true, |all| all.iter().any(|it| it.was_written))
    }

    fn end_time(&self, now: i64) -> Option<i64> {
        // Topics end with the recording.
        let table = Some(self.id.clone()).filter(|id| matches!(id, TableId::Rows(_)));
        self.session.end_time(table, now)
    }

    fn warning(&self) -> Option<String> {
        self.session.table_warning(&self.id)
    }

    /// Those of each group.
    fn rollups(&self) -> Result<Vec<Coverage>, StoreError> {
        if self.is_rollup() || self.session.longest_window() == 0 {
            return Ok(Vec::new());
        }
        let call = || Call::Rollups(self.merged().0.clone());
        let all = self.session.call_each::<Vec<Coverage>>(&self.all_holders()?, call)?;
        let by_length: BTreeMap<i64, Coverage> =
            all.into_iter().flatten().map(|it| (it.every, it)).collect();
        Ok(by_length.into_values().rev().collect())
    }

    fn shares(&self, filters: &[Expr]) -> Result<Option<Vec<Arc<dyn TableSource>>>> {
        let share = |remote| Arc::new(Self { only: Some(remote), ..self.clone() }) as _;
        Ok(Some(self.holders(self.for_filters(filters, true)?).into_iter().map(share).collect()))
    }

    fn rollup_share(&self, name: &TableName, title: &str) -> Option<Arc<dyn TableSource>> {
        let all = Self::new(self.session.clone(), TableId::Rows(name.clone()), title.to_owned());
        Some(Arc::new(Self { only: self.only.clone(), ..all }))
    }

    fn changed_windows(&self, _: &Rollup, _: i64) -> Result<Windows, StoreError> {
        self.not_local()
    }

    fn windows(&self, _: i64, _: Range<i64>) -> Result<Windows, StoreError> {
        self.not_local()
    }
}
