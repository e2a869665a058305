//! A topic or row table whose rows are spread over the replica groups of a sharded cluster.
//!
//! [`ShardedSource`] has the columns of all groups together. For each read it asks the shard map
//! which groups can have rows of the wanted times and tags, and calls only those. The rows of one
//! group are its *share*, and each group builds the rollups of its own share.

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
use super::protocol::{DefinedTable, RemoteDamage, SeriesRequest, ShareSummary, SnapshotCall};
use super::scan::ShardScan;
use super::series::{Locate, ShardSeries};
use super::session::{ClusterSession, RemoteSnapshot};
use crate::source::rows::{self, ClusterColumns, RowSchema};
use crate::source::topic::{self, TopicSchema};
use crate::source::{
    BatchScan, ColumnRole, Extent, IndexFilter, ScanRequest, TableId, TableSource, TableSummary,
};

const ALL_TIME: RangeInclusive<i64> = i64::MIN..=i64::MAX;

#[derive(Clone)]
pub(crate) struct ShardedSource {
    session: Arc<ClusterSession>,
    id: TableId,
    name: String,
    /// The snapshot of one group, if this source stands only for that group's share.
    only_group: Option<Arc<RemoteSnapshot>>,
    /// This is computed on first use, since most tables of a session are never read.
    merged: Arc<OnceLock<MergedColumns>>,
}

/// The columns of a table in all groups together.
struct MergedColumns {
    /// The form in which they are sent to the groups.
    defined: DefinedTable,
    layout: ShardedLayout,
}

enum ShardedLayout {
    Rows(ClusterColumns, RowSchema),
    Topic(TopicSchema),
}

impl ShardedSource {
    pub fn new(session: Arc<ClusterSession>, id: TableId, name: String) -> Self {
        Self { session, id, name, only_group: None, merged: Arc::default() }
    }

    fn merged(&self) -> &MergedColumns {
        self.merged.get_or_init(|| {
            let definition = self.session.definition(&self.id);
            let layout = match self.id {
                TableId::Topic(_) => ShardedLayout::Topic(TopicSchema::new(&definition.types())),
                TableId::Rows(_) => {
                    let columns = definition.row_columns();
                    let schema = columns.layout();
                    ShardedLayout::Rows(columns, schema)
                }
            };
            MergedColumns { defined: DefinedTable { id: self.id.clone(), definition }, layout }
        })
    }

    fn is_topic(&self) -> bool {
        matches!(self.id, TableId::Topic(_))
    }

    fn is_rollup(&self) -> bool {
        matches!(&self.id, TableId::Rows(name) if Rollup::is_one(name))
    }

    /// The groups that may have rows that meet some conditions on tags.
    fn groups(&self, times: &RangeInclusive<i64>, conditions: &TagValues) -> BTreeSet<GroupId> {
        let (database, name, policy) = self.id.location();
        let table = TableName::of(database, policy.unwrap_or(tidewire_store::POLICY), name);
        let map = &self.session.map;
        let as_topic = || map.groups_for((&table, true), times, conditions, None);
        let as_row_table = |all_tags| map.groups_for((&table, false), times, conditions, all_tags);
        if self.is_topic() {
            return as_topic();
        }

        let mut groups = as_row_table(None);
        // Conditions on all tags can narrow the groups further. But a group may have a series with
        // a tag that is not known here, so each must first confirm that its tables are unchanged.
        let by_all_tags = as_row_table(Some(&self.merged().defined.definition.tags));
        if by_all_tags.len() < groups.len() && self.session.available(&groups).len() == groups.len()
        {
            groups = by_all_tags;
        }

        // The rollup of a topic is where the topic's samples are.
        let topic = TableId::Topic(name.to_owned());
        if self.is_rollup()
            && database == DATABASE
            && self.session.descriptions().any(|group| group.tables.contains_key(&topic))
        {
            groups.extend(as_topic());
        }
        groups
    }

    /// The snapshots of the groups that may have rows for some times and conditions.
    fn snapshots(
        &self,
        times: &RangeInclusive<i64>,
        conditions: &TagValues,
        with_rollups: bool,
    ) -> Result<Vec<Arc<RemoteSnapshot>>, StoreError> {
        if let Some(remote) = &self.only_group {
            return Ok(vec![remote.clone()]);
        }

        // A window of a rollup counts at its start, and may have the rows of a later owner.
        let window =
            if with_rollups || self.is_rollup() { self.session.longest_window() } else { 0 };
        let times = *times.start()..=times.end().saturating_add((window - 1).max(0));
        self.session.require(&self.groups(&times, conditions))
    }

    fn snapshots_for_filters(
        &self,
        filters: &[Expr],
        with_rollups: bool,
    ) -> Result<Vec<Arc<RemoteSnapshot>>> {
        let mut conditions = of_filters(filters);
        let table: &dyn TableSource = self;
        conditions.retain(|(column, _)| table.role(column) == Some(ColumnRole::Tag));
        let snapshots =
            self.snapshots(&IndexFilter::all_exact(filters).times(), &conditions, with_rollups);
        snapshots.map_err(|error| DataFusionError::External(error.into()))
    }

    /// Keeps the snapshots that have this table.
    fn holders(&self, mut remotes: Vec<Arc<RemoteSnapshot>>) -> Vec<Arc<RemoteSnapshot>> {
        remotes.retain(|remote| remote.description.tables.contains_key(&self.id));
        remotes
    }

    fn all_holders(&self) -> Result<Vec<Arc<RemoteSnapshot>>, StoreError> {
        Ok(self.holders(self.snapshots(&ALL_TIME, &Vec::new(), false)?))
    }

    fn summaries(&self) -> Result<Vec<ShareSummary>, StoreError> {
        self.session.call_each(&self.all_holders()?, || SnapshotCall::Summary(self.id.clone()))
    }

    fn reader(&self, memory: usize, with_rollups: bool) -> ShardSeries {
        let MergedColumns { defined, layout } = self.merged();
        let (tags, fields) = match layout {
            ShardedLayout::Rows(columns, _) => {
                (defined.definition.tags.clone(), columns.series_fields())
            }
            ShardedLayout::Topic(layout) => topic::tags_and_fields(layout),
        };

        // A name that is both a tag and a field may mean the field.
        let mut conditions = self.session.conditions.get().cloned().unwrap_or_default();
        conditions.retain(|(name, _)| {
            tags.contains(name) && fields.iter().all(|field| field.name != *name)
        });

        let table = self.clone();
        let tag_values = conditions.clone();
        let locate: Locate = Box::new(move |times| {
            let snapshots = table.snapshots(times, &tag_values, with_rollups)?;
            Ok(table.holders(snapshots))
        });
        let request = SeriesRequest {
            table: defined.clone(),
            times: ALL_TIME.into_inner(),
            conditions,
            with_rollups,
            memory,
        };
        ShardSeries::new(self.session.clone(), tags, fields, request, locate)
    }

    fn refuse_rollup_build<T>(&self) -> Result<T, StoreError> {
        let what = format!("each group builds the rollups of \"{}\" from its own rows", self.name);
        Err(StoreError::Option { option: "rollups", what })
    }
}

/// Whether a worker can evaluate a filter: it calls no function, and cannot fail on a row.
fn is_portable(filter: &Expr) -> bool {
    let has_other_node = filter.exists(|node| Ok(!is_portable_node(node))).unwrap_or(true);
    !has_other_node && filter.to_bytes().is_ok()
}

fn is_portable_node(expr: &Expr) -> bool {
    use Operator::{And, Eq, Gt, GtEq, Lt, LtEq, NotEq, Or, RegexMatch, RegexNotMatch};
    match expr {
        Expr::BinaryExpr(binary) => matches!(
            binary.op,
            And | Or | Eq | NotEq | Lt | LtEq | Gt | GtEq | RegexMatch | RegexNotMatch
        ),
        Expr::Cast(cast) => *cast.field.data_type() == DataType::Float64,
        Expr::Column(_) | Expr::Literal(..) | Expr::InList(_) | Expr::Between(_) => true,
        Expr::Like(_) | Expr::Not(_) | Expr::IsNull(_) | Expr::IsNotNull(_) => true,
        _ => false,
    }
}

impl TableSource for ShardedSource {
    fn id(&self) -> TableId {
        self.id.clone()
    }

    fn name(&self) -> &str {
        &self.name
    }

    fn row_noun(&self) -> &'static str {
        if self.is_topic() { "sample" } else { "row" }
    }

    fn schema(&self) -> SchemaRef {
        match &self.merged().layout {
            ShardedLayout::Rows(_, layout) => layout.schema.clone(),
            ShardedLayout::Topic(layout) => layout.schema.clone(),
        }
    }

    fn scan_schema(&self) -> SchemaRef {
        match &self.merged().layout {
            ShardedLayout::Rows(_, layout) => layout.scan_schema.clone(),
            ShardedLayout::Topic(layout) => layout.scan_schema.clone(),
        }
    }

    fn role_at(&self, column: usize) -> ColumnRole {
        match &self.merged().layout {
            ShardedLayout::Rows(_, layout) => layout.role(column),
            ShardedLayout::Topic(layout) => layout.role(column),
        }
    }

    fn has_points_of_writers(&self) -> bool {
        matches!(&self.merged().layout, ShardedLayout::Topic(layout) if !layout.has_point_in_key())
    }

    fn identifies_series(&self, column: usize) -> bool {
        match &self.merged().layout {
            ShardedLayout::Rows(_, layout) => layout.role(column) == ColumnRole::Tag,
            ShardedLayout::Topic(layout) => layout.identifies_series(column),
        }
    }

    /// Workers also apply the filters that their tables do not, so that fewer rows are sent.
    fn push_down(&self, filter: &Expr) -> TableProviderFilterPushDown {
        if !is_portable(filter) {
            return TableProviderFilterPushDown::Unsupported;
        }
        let local = match &self.merged().layout {
            ShardedLayout::Rows(_, layout) => rows::push_down(layout, filter),
            ShardedLayout::Topic(layout) => topic::push_down(layout, filter),
        };
        match local {
            TableProviderFilterPushDown::Exact => TableProviderFilterPushDown::Exact,
            _ => TableProviderFilterPushDown::Inexact,
        }
    }

    fn scan(
        &self,
        _: &dyn datafusion::catalog::Session,
        request: &ScanRequest,
    ) -> Result<Box<dyn BatchScan>> {
        let asked = self.snapshots_for_filters(&request.filters, false)?;
        let schema = Arc::new(self.scan_schema().project(&request.projection)?);
        Ok(Box::new(ShardScan::new(&self.session, &self.merged().defined, asked, schema, request)?))
    }

    fn series(&self, memory: usize) -> Result<Option<Box<dyn SeriesReader + Send>>, StoreError> {
        Ok(Some(Box::new(self.reader(memory, false))))
    }

    fn series_with_rollups(&self, memory: usize) -> Option<Box<dyn SeriesReader + Send>> {
        Some(Box::new(self.reader(memory, true)))
    }

    fn summary(&self) -> Result<TableSummary, StoreError> {
        let shares = self.summaries()?;
        let rows: Result<u64, RemoteDamage> = shares.iter().map(|share| share.rows.clone()).sum();
        let times = shares.iter().filter_map(|share| share.times).reduce(Extent::span);
        let points =
            shares.iter().flat_map(|share| &share.points).flat_map(|list| list.split_whitespace());
        let points: Vec<&str> = points.collect::<BTreeSet<_>>().into_iter().collect();
        let is_topic = self.is_topic();
        Ok(TableSummary {
            type_name: shares.iter().find_map(|share| share.type_name.clone()),
            bytes: if is_topic { shares.iter().map(|share| share.bytes).sum() } else { None },
            times: if rows.is_ok() { times } else { None },
            points: is_topic.then(|| points.join(" ")),
            rows: rows.map_err(Into::into),
        })
    }

    /// The extent is unknown if a group is unavailable.
    fn extent(&self) -> Extent {
        let groups = self.session.owners();
        let remotes = self.session.available(&groups);
        if remotes.len() < groups.len() {
            return Extent::default();
        }
        let shares = self
            .session
            .call_each(&self.holders(remotes), || SnapshotCall::Extent(self.id.clone()));
        shares.map(Extent::union).unwrap_or_default()
    }

    fn was_written(&self) -> bool {
        self.summaries().map_or(true, |shares| shares.iter().any(|share| share.was_written))
    }

    fn end_time(&self, now: i64) -> Option<i64> {
        // Topics end with the recording.
        let table = if self.is_topic() { None } else { Some(self.id.clone()) };
        self.session.end_time(table, now)
    }

    fn warning(&self) -> Option<String> {
        self.session.table_warning(&self.id)
    }

    /// Lists each rollup that any group has, with the coverage of one of them. For the exact
    /// coverage, call this on each of the [`TableSource::shares`].
    fn rollups(&self) -> Result<Vec<Coverage>, StoreError> {
        if self.is_rollup() || self.session.longest_window() == 0 {
            return Ok(Vec::new());
        }
        let call = || SnapshotCall::Rollups(self.merged().defined.clone());
        let shares = self.session.call_each::<Vec<Coverage>>(&self.all_holders()?, call)?;
        let by_length: BTreeMap<i64, Coverage> =
            shares.into_iter().flatten().map(|rollup| (rollup.every, rollup)).collect();
        Ok(by_length.into_values().rev().collect())
    }

    fn shares(&self, filters: &[Expr]) -> Result<Option<Vec<Arc<dyn TableSource>>>> {
        let share = |remote| Arc::new(Self { only_group: Some(remote), ..self.clone() }) as _;
        let holders = self.holders(self.snapshots_for_filters(filters, true)?);
        Ok(Some(holders.into_iter().map(share).collect()))
    }

    fn rollup_share(&self, name: &TableName, title: &str) -> Option<Arc<dyn TableSource>> {
        let whole = Self::new(self.session.clone(), TableId::Rows(name.clone()), title.to_owned());
        Some(Arc::new(Self { only_group: self.only_group.clone(), ..whole }))
    }

    fn changed_windows(&self, _: &Rollup, _: i64) -> Result<Windows, StoreError> {
        self.refuse_rollup_build()
    }

    fn windows(&self, _: i64, _: Range<i64>) -> Result<Windows, StoreError> {
        self.refuse_rollup_build()
    }
}
