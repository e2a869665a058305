//! Name resolution: from the names in a query to tables.
//!
//! A [`Catalog`] lists the topics and row tables of one query, and opens each as a [`TableSource`].
//! It reads either this recorder's store or, through a [`ClusterSession`], all replica groups of a
//! sharded cluster. There the *coordinator* plans the query, and a *worker* in each group reads the
//! group's *share* of the rows.
//!
//! A table has a [`TableId`], a name in SQL, which the store calls its *title*, and a name as an
//! InfluxQL measurement. It is *visible* if the client's [`ReadScope`] includes it.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, OnceLock};

use tidewire_store::tables::{Catalog as StoreCatalog, Named};
use tidewire_store::{DATABASE, StoreError, TableName, Tables, TopicMeta, TopicSummary};

use super::rows::RowSource;
use super::shards::protocol::{DefinedTable, SnapshotCall, TopicCounts};
use super::shards::{ClusterSession, GroupDescription, ShardedSource};
use super::topic::TopicSource;
use crate::source::{Diagnostics, Extent, IncomingMove, ReadScope, Snapshot, TableId, TableSource};

/// The tables that one query may read, as of one moment.
///
/// Topics belong to the default retention policy of the default database. A row table with the name
/// of a topic gets a longer name: `tidewire.cpu`.
pub(crate) struct Catalog {
    /// `None` if the query reads no topics.
    snapshot: Option<Arc<Snapshot>>,
    /// The row tables within the read scope.
    visible: Tables,
    /// All row tables: the rollups of a visible table may be outside the scope.
    unscoped: Arc<Tables>,
    /// The visible row tables with titles that no topic has, computed on first use.
    titled_tables: OnceLock<Vec<Named>>,
    pub diagnostics: Arc<Diagnostics>,
    /// Set if the rows are in the groups of a sharded cluster.
    sharded: Option<ClusterTables>,
    /// Set on a worker whose group has rows that it does not own yet.
    pub copies: Option<Arc<IncomingMove>>,
}

/// The part of a coordinator's catalog that takes the place of a local snapshot.
#[derive(Clone)]
struct ClusterTables {
    session: Arc<ClusterSession>,
    scope: ReadScope,
    /// The visible topics. Only their names are set; [`Catalog::topic_summaries`] fetches the rest.
    topics: Vec<TopicSummary>,
}

impl Catalog {
    /// Creates a catalog of the topics and row tables in a snapshot of the local store.
    pub fn new(snapshot: Snapshot) -> Self {
        let row_tables = Self::of_row_tables(snapshot.tables());
        let diagnostics = snapshot.diagnostics.clone();
        Self { snapshot: Some(Arc::new(snapshot)), diagnostics, ..row_tables }
    }

    /// A catalog without topics.
    pub fn of_row_tables(visible: Tables) -> Self {
        let unscoped = Arc::new(visible.clone().unfiltered());
        Self {
            snapshot: None,
            visible,
            unscoped,
            titled_tables: OnceLock::new(),
            diagnostics: Arc::default(),
            sharded: None,
            copies: None,
        }
    }

    /// Creates a coordinator's catalog, which has the tables of all groups.
    pub fn of_groups(session: Arc<ClusterSession>, scope: &ReadScope) -> Self {
        let mut names = StoreCatalog { databases: BTreeMap::new(), tables: BTreeSet::new() };
        for description in session.descriptions() {
            description.add_to(&mut names);
        }
        names.databases.entry(DATABASE.to_owned()).or_default();

        let topics = scope.topics(uncounted_topics(&session));
        let diagnostics = session.diagnostics.clone();
        let row_tables = Self::of_row_tables(scope.tables(Tables::without_rows(names.into())));
        Self {
            sharded: Some(ClusterTables { session, scope: scope.clone(), topics }),
            diagnostics,
            ..row_tables
        }
    }

    /// The query's session with the groups, if this is a coordinator's catalog.
    pub fn session(&self) -> Option<&Arc<ClusterSession>> {
        self.sharded.as_ref().map(|sharded| &sharded.session)
    }

    /// Fails if a group is unavailable, unless the query accepts a partial result.
    pub fn require_all(&self) -> Result<(), StoreError> {
        if let Some(session) = self.session() {
            session.require_all()?;
        }
        Ok(())
    }

    /// Whether any table may have rollups.
    pub fn has_rollups(&self) -> bool {
        let has_local_rollups =
            !self.unscoped.rollups().is_empty() || !self.unscoped.marks().is_empty();
        has_local_rollups || self.session().is_some_and(|session| session.longest_window() > 0)
    }

    /// Describes a worker's tables, so that a coordinator can plan with them.
    pub fn describe(&self) -> GroupDescription {
        let type_histories = self.snapshot.iter().flat_map(|snapshot| {
            snapshot.topics().iter().map(|topic| snapshot.types(&topic.meta.name))
        });
        GroupDescription::new(&self.unscoped, type_histories)
    }

    /// Opens this group's share of a sharded table, with the columns of all groups.
    pub fn open_share(
        &self,
        DefinedTable { id, definition }: &DefinedTable,
    ) -> Option<Arc<dyn TableSource>> {
        let share: Arc<dyn TableSource> = match id {
            TableId::Topic(name) => {
                let summary = find_topic(self.topics(), name)?.clone();
                let topic = TopicSource::new(summary, self.snapshot.clone()?);
                Arc::new(topic.with_types(definition.types()))
            }
            TableId::Rows(name) => {
                let name = self.databases().tables.get(name)?.clone();
                let named = Named { title: self.unscoped.catalog().title(&name), name };
                let rows = RowSource::new(self.unscoped.clone(), named, self.diagnostics.clone());
                Arc::new(rows.with_columns(definition.row_columns()))
            }
        };
        Some(self.without_copies(share))
    }

    /// The visible topics with the counts of all groups.
    pub fn topic_summaries(&self) -> Result<Vec<TopicSummary>, StoreError> {
        let mut topics = self.topics().to_vec();
        let Some(session) = self.session() else { return Ok(topics) };

        let snapshots = session.require_all()?;
        let replies = session.call_each::<Vec<TopicCounts>>(&snapshots, || SnapshotCall::Topics)?;
        for counts in replies.into_iter().flatten() {
            if let Ok(index) = topics.binary_search_by(|topic| topic.meta.name.cmp(&counts.name)) {
                add_counts(&mut topics[index], counts);
            }
        }

        for topic in &mut topics {
            topic.points.sort_unstable();
            topic.points.dedup();
            if let Some(meta) = present_type(session, &topic.meta.name) {
                topic.meta = meta;
            }
        }
        Ok(topics)
    }

    pub fn topic_names(&self) -> impl Iterator<Item = &str> {
        self.topics().iter().map(|topic| &*topic.meta.name)
    }

    pub fn has_topic(&self, name: &str) -> bool {
        find_topic(self.topics(), name).is_some()
    }

    /// The name of a topic's present type; empty if there is no such topic.
    pub fn type_name(&self, topic: &str) -> String {
        let meta = match self.session() {
            Some(session) => present_type(session, topic),
            None => find_topic(self.topics(), topic).map(|summary| summary.meta.clone()),
        };
        meta.map(|meta| meta.type_name.clone()).unwrap_or_default()
    }

    /// A catalog in which this table has its own name, even if a topic has the same.
    pub fn unshadowed(&self, id: &TableId) -> Self {
        match id {
            TableId::Topic(_) => Self {
                snapshot: self.snapshot.clone(),
                sharded: self.sharded.clone(),
                ..self.without_topics()
            },
            TableId::Rows(_) => self.without_topics(),
        }
    }

    pub fn without_topics(&self) -> Self {
        let sharded = self
            .sharded
            .as_ref()
            .map(|sharded| ClusterTables { topics: Vec::new(), ..sharded.clone() });
        let diagnostics =
            self.session().map(|session| session.diagnostics.clone()).unwrap_or_default();
        Self { sharded, diagnostics, ..Self::of_row_tables(self.visible.clone()) }
    }

    /// The databases and retention policies within the read scope.
    pub fn databases(&self) -> &StoreCatalog {
        self.visible.catalog()
    }

    /// The store's view of all row tables, which also has the state of rollups and volumes.
    pub fn store(&self) -> &Tables {
        &self.unscoped
    }

    /// All visible tables under their SQL names, topics first.
    pub fn tables(&self) -> Vec<Arc<dyn TableSource>> {
        let names = self.sql_names().into_iter();
        names.filter_map(|(name, id)| self.open_as(name, &id)).collect()
    }

    /// The name and the identity of each of [`Self::tables`].
    pub fn sql_names(&self) -> Vec<(String, TableId)> {
        let mut topics = self.topics().to_vec();
        let mut tables = self.titled_tables().to_vec();
        if let Some(scope) = self.scope() {
            scope.shorten_names(&mut topics, &mut tables);
        }

        let topic_names = topics.into_iter().map(|topic| topic.meta.name.clone());
        let topics = topic_names.map(|name| (name.clone(), TableId::Topic(name)));
        let tables = tables.into_iter().map(|table| (table.title, TableId::Rows(table.name)));
        topics.chain(tables).collect()
    }

    /// Opens a table that [`Self::sql_names`] lists.
    pub fn open_as(&self, sql_name: String, id: &TableId) -> Option<Arc<dyn TableSource>> {
        match id {
            TableId::Topic(_) => self.open(id),
            TableId::Rows(name) => {
                Some(self.open_row_table(Named { title: sql_name, name: name.clone() }))
            }
        }
    }

    /// The database whose tables have short names.
    pub(super) fn current_database(&self) -> Option<&str> {
        self.scope()?.database()
    }

    /// The allocation behind [`Self::databases`], whose address serves as a cache key.
    pub(super) fn shared_databases(&self) -> &Arc<StoreCatalog> {
        self.visible.shared_catalog()
    }

    fn scope(&self) -> Option<&ReadScope> {
        let local = self.snapshot.as_ref().map(|snapshot| &snapshot.scope);
        local.or(self.sharded.as_ref().map(|sharded| &sharded.scope))
    }

    /// The SQL names of [`Self::tables`].
    pub fn names(&self) -> Vec<String> {
        self.sql_names().into_iter().map(|(name, _)| name).collect()
    }

    /// The visible table with this identity.
    pub fn open(&self, id: &TableId) -> Option<Arc<dyn TableSource>> {
        match id {
            TableId::Topic(name) => self.open_topic(find_topic(self.topics(), name)?.clone()),
            TableId::Rows(name) => {
                self.databases().tables.contains(name).then(|| self.open_unscoped(name))
            }
        }
    }

    /// The table of a rollup, whether or not it is visible. The caller has checked that its source
    /// is.
    pub fn rollup(&self, name: &TableName) -> Arc<dyn TableSource> {
        self.open_unscoped(name)
    }

    fn open_unscoped(&self, name: &TableName) -> Arc<dyn TableSource> {
        let title = self.unscoped.catalog().title(name);
        self.open_row_table(Named { title, name: name.clone() })
    }

    /// The InfluxQL names of the tables in a retention policy, ascending.
    pub fn measurements(&self, database: &str, policy: &str) -> Vec<String> {
        let topics = self.topics_in(database, policy);
        let tables = self.databases().tables.range(TableName::of(database, policy, "")..);
        let mut names: Vec<String> = tables
            .take_while(|table| table.database == database && table.policy == policy)
            .map(|table| self.measurement_name(table, topics))
            .collect();
        names.extend(topics.iter().map(|topic| topic.meta.name.clone()));
        names.sort_unstable();
        names
    }

    /// A row table goes by its stored name, or by its title if one of `topics` has that name.
    fn measurement_name(&self, table: &TableName, topics: &[TopicSummary]) -> String {
        if find_topic(topics, &table.name).is_some()
            && let Some(titled) = self.titled_tables().iter().find(|titled| titled.name == *table)
        {
            return titled.title.clone();
        }
        table.name.clone()
    }

    /// Opens a table that [`Self::measurements`] lists.
    pub fn measurement(
        &self,
        database: &str,
        policy: &str,
        name: &str,
    ) -> Option<Arc<dyn TableSource>> {
        let topics = self.topics_in(database, policy);
        if let Some(topic) = find_topic(topics, name) {
            return self.open_topic(topic.clone());
        }

        // The name may be the title of a row table whose stored name a topic has taken.
        let is_shadowed_match = |table: &&Named| {
            table.title == name
                && table.name.database == database
                && table.name.policy == policy
                && find_topic(topics, &table.name.name).is_some()
        };
        if !topics.is_empty()
            && let Some(table) = self.titled_tables().iter().find(is_shadowed_match)
        {
            return self.open(&TableId::Rows(table.name.clone()));
        }
        self.open(&TableId::Rows(TableName::of(database, policy, name)))
    }

    /// The topic that a ROS 2 name means, such as `rt/scan` for `/scan`, unless a table has that
    /// very name.
    pub fn ros_topic(&self, name: &str) -> Option<String> {
        let is_table = || self.databases().tables.iter().any(|table| table.name == name);
        ros_topic(name, |name| self.has_topic(name), is_table)
    }

    /// The time of the last sample of any topic.
    pub fn last_sample_time(&self) -> Option<i64> {
        match self.session() {
            Some(session) => session.end_time(None, 0),
            None => self.snapshot.as_ref()?.last_sample_time(),
        }
    }

    fn topics(&self) -> &[TopicSummary] {
        match &self.sharded {
            Some(sharded) => &sharded.topics,
            None => self.snapshot.as_ref().map_or(&[], |snapshot| snapshot.topics()),
        }
    }

    /// The topics of a retention policy. Only the default policy of the default database has any.
    fn topics_in(&self, database: &str, policy: &str) -> &[TopicSummary] {
        let default_policy =
            self.databases().databases.get(DATABASE).map(|settings| &*settings.default);
        if database == DATABASE && Some(policy) == default_policy { self.topics() } else { &[] }
    }

    fn titled_tables(&self) -> &[Named] {
        self.titled_tables.get_or_init(|| self.databases().named(self.topic_names()))
    }

    fn open_topic(&self, summary: TopicSummary) -> Option<Arc<dyn TableSource>> {
        if let Some(session) = self.session() {
            let name = summary.meta.name.clone();
            let id = TableId::Topic(name.clone());
            return Some(Arc::new(ShardedSource::new(session.clone(), id, name)));
        }
        let topic = TopicSource::new(summary, self.snapshot.clone()?);
        Some(self.without_copies(Arc::new(topic)))
    }

    fn open_row_table(&self, named: Named) -> Arc<dyn TableSource> {
        if let Some(session) = self.session() {
            let id = TableId::Rows(named.name);
            return Arc::new(ShardedSource::new(session.clone(), id, named.title));
        }
        let table = RowSource::new(self.unscoped.clone(), named, self.diagnostics.clone());
        self.without_copies(Arc::new(table))
    }

    fn without_copies(&self, table: Arc<dyn TableSource>) -> Arc<dyn TableSource> {
        match &self.copies {
            Some(copies) => copies.hide(table, &self.unscoped),
            None => table,
        }
    }
}

fn find_topic<'t>(topics: &'t [TopicSummary], name: &str) -> Option<&'t TopicSummary> {
    topics.iter().find(|topic| topic.meta.name == name)
}

/// The topics of all groups, ascending by name, with nothing but their names set.
fn uncounted_topics(session: &ClusterSession) -> Vec<TopicSummary> {
    let mut names = BTreeSet::new();
    for id in session.descriptions().flat_map(|description| description.tables.keys()) {
        if let TableId::Topic(name) = id {
            names.insert(name);
        }
    }
    let topics = names.into_iter().map(|name| TopicSummary {
        meta: TopicMeta::raw(name, "").into(),
        samples: 0,
        alive: 0,
        bytes: 0,
        first: None,
        last: None,
        points: Vec::new(),
    });
    topics.collect()
}

/// Adds one group's counts to those of a topic.
fn add_counts(topic: &mut TopicSummary, counts: TopicCounts) {
    topic.samples += counts.samples;
    topic.alive += counts.alive;
    topic.bytes += counts.bytes;
    topic.points.extend(counts.points);

    let spans = [topic.first.zip(topic.last), counts.times];
    (topic.first, topic.last) = spans.into_iter().flatten().reduce(Extent::span).unzip();
}

/// The latest of the types that the groups have recorded for a topic.
fn present_type(session: &ClusterSession, topic: &str) -> Option<Arc<TopicMeta>> {
    session.definition(&TableId::Topic(topic.to_owned())).types().pop()
}

/// Maps a ROS 2 name to its DDS topic, if that exists and nothing has the ROS 2 name itself.
pub(super) fn ros_topic(
    name: &str,
    is_topic: impl Fn(&str) -> bool,
    is_table: impl Fn() -> bool,
) -> Option<String> {
    let topic = tidewire_qos::names::dds_topic(name)?;
    (is_topic(&topic) && !is_topic(name) && !is_table()).then_some(topic)
}
