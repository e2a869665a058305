//! Name resolution: from the names in a query to tables.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, OnceLock};

use tidewire_store::tables::Named;
use tidewire_store::{DATABASE, StoreError, TableName, Tables, TopicMeta, TopicSummary};

use super::rows::RowSource;
use super::shards::protocol::{Call, Defined, TopicCounts};
use super::shards::{Description, Session, ShardedSource};
use super::topic::TopicSource;
use crate::source::{Copies, Diagnostics, Extent, ReadScope, Snapshot, TableId, TableSource};

/// The tables that one query may read, as of one moment.
///
/// Topics belong to the default retention policy of the default database. A row table with the name of a topic gets a longer name:
/// `tidewire.cpu`.
pub(crate) struct Catalog {
    /// `None` if the query reads no topics.
    snapshot: Option<Arc<Snapshot>>,
    /// The row tables within the read scope.
    visible: Tables,
    /// All row tables: the rollups of a visible table may be outside the scope.
    all: Arc<Tables>,
    named: OnceLock<Vec<Named>>,
    pub diagnostics: Arc<Diagnostics>,
    /// Set if the rows are in the groups of a sharded cluster.
    sharded: Option<Sharded>,
    /// Set on a worker whose group has rows that it does not own yet.
    pub copies: Option<Arc<Copies>>,
}

#[derive(Clone)]
struct Sharded {
    session: Arc<Session>,
    scope: ReadScope,
    /// Only their names are known.
    topics: Vec<TopicSummary>,
}

impl Catalog {
    pub fn new(snapshot: Snapshot) -> Self {
        let (rows, diagnostics) =
            (Self::of_row_tables(snapshot.tables()), snapshot.diagnostics.clone());
        Self { snapshot: Some(Arc::new(snapshot)), diagnostics, ..rows }
    }

    /// A catalog without topics.
    pub fn of_row_tables(visible: Tables) -> Self {
        let all = Arc::new(visible.clone().unfiltered());
        Self {
            snapshot: None,
            visible,
            all,
            named: OnceLock::new(),
            diagnostics: Arc::default(),
            sharded: None,
            copies: None,
        }
    }

    /// The tables of all groups.
    pub fn of_groups(session: Arc<Session>, scope: &ReadScope) -> Self {
        let mut names =
            tidewire_store::tables::Catalog { databases: BTreeMap::new(), tables: BTreeSet::new() };
        session.descriptions().for_each(|it| it.add_to(&mut names));
        names.databases.entry(DATABASE.to_owned()).or_default();
        let topics = session.descriptions().flat_map(|it| it.tables.keys());
        let topics =
            topics.filter_map(|id| if let TableId::Topic(name) = id { Some(name) } else { None });
        let topics = topics.collect::<BTreeSet<_>>().into_iter().map(|name| TopicSummary {
            meta: TopicMeta::raw(name, "").into(),
            samples: 0,
            alive: 0,
            bytes: 0,
            first: None,
            last: None,
            points: Vec::new(),
        });
        let (topics, diagnostics) = (scope.topics(topics.collect()), session.diagnostics.clone());
        let rows = Self::of_row_tables(scope.tables(Tables::without_rows(names.into())));
        Self {
            sharded: Some(Sharded { session, scope: scope.clone(), topics }),
            diagnostics,
            ..rows
        }
    }

    pub fn session(&self) -> Option<&Arc<Session>> {
        self.sharded.as_ref().map(|it| &it.session)
    }

    /// Fails unless it has the tables of all groups, or may lack some.
    pub fn require_all(&self) -> Result<(), StoreError> {
        self.session().map_or(Ok(()), |session| session.require_all().map(drop))
    }

    /// Whether any table may have rollups.
    pub fn has_rollups(&self) -> bool {
        let is_local = !self.all.rollups().is_empty() || !self.all.marks().is_empty();
        is_local || self.session().is_some_and(|session| session.longest_window() > 0)
    }

    /// What a coordinator needs to know of it.
    pub fn describe(&self) -> Description {
        let types = self
            .snapshot
            .iter()
            .flat_map(|all| all.topics().iter().map(|it| all.types(&it.meta.name)));
        Description::new(&self.all, types)
    }

    /// This group's share of a sharded table.
    pub fn open_share(&self, Defined { id, definition }: &Defined) -> Option<Arc<dyn TableSource>> {
        Some(self.without_copies(match id {
            TableId::Topic(name) => {
                let topic =
                    TopicSource::new(find(self.topics(), name)?.clone(), self.snapshot.clone()?);
                Arc::new(topic.with_types(definition.types()))
            }
            TableId::Rows(name) => {
                let name = self.databases().tables.get(name)?.clone();
                let named = Named { title: self.all.catalog().title(&name), name };
                let rows = RowSource::new(self.all.clone(), named, self.diagnostics.clone());
                Arc::new(rows.with_columns(definition.row_columns()))
            }
        }))
    }

    /// The visible topics with the counts of all groups.
    pub fn topic_summaries(&self) -> Result<Vec<TopicSummary>, StoreError> {
        let mut topics = self.topics().to_vec();
        let Some(session) = self.session() else { return Ok(topics) };
        let counts =
            session.call_each::<Vec<TopicCounts>>(&session.require_all()?, || Call::Topics)?;
        for own in counts.into_iter().flatten() {
            let Ok(at) = topics.binary_search_by(|it| it.meta.name.cmp(&own.name)) else {
                continue;
            };
            let all = &mut topics[at];
            (all.samples, all.alive, all.bytes) =
                (all.samples + own.samples, all.alive + own.alive, all.bytes + own.bytes);
            (all.first, all.last) =
                all.first.zip(all.last).into_iter().chain(own.times).reduce(Extent::span).unzip();
            all.points.extend(own.points);
        }
        for topic in &mut topics {
            topic.points.sort_unstable();
            topic.points.dedup();
            if let Some(meta) =
                session.definition(&TableId::Topic(topic.meta.name.clone())).types().pop()
            {
                topic.meta = meta;
            }
        }
        Ok(topics)
    }

    pub fn topic_names(&self) -> impl Iterator<Item = &str> {
        self.topics().iter().map(|topic| &*topic.meta.name)
    }

    pub fn has_topic(&self, name: &str) -> bool {
        find(self.topics(), name).is_some()
    }

    /// The name of a topic's present type; empty if there is no such topic.
    pub fn type_name(&self, topic: &str) -> String {
        let meta = match self.session() {
            Some(session) => session.definition(&TableId::Topic(topic.to_owned())).types().pop(),
            None => find(self.topics(), topic).map(|summary| summary.meta.clone()),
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
        let sharded = self.sharded.as_ref().map(|it| Sharded { topics: Vec::new(), ..it.clone() });
        let diagnostics = self.session().map(|it| it.diagnostics.clone()).unwrap_or_default();
        Self { sharded, diagnostics, ..Self::of_row_tables(self.visible.clone()) }
    }

    /// The databases and retention policies within the read scope.
    pub fn databases(&self) -> &tidewire_store::tables::Catalog {
        self.visible.catalog()
    }

    /// The store's view of all row tables, which also has the state of rollups and volumes.
    pub fn store(&self) -> &Tables {
        &self.all
    }

    /// All visible tables under their SQL names, topics first.
    pub fn tables(&self) -> Vec<Arc<dyn TableSource>> {
        let all = self.sql_names().into_iter();
        all.filter_map(|(name, id)| self.open_as(name, &id)).collect()
    }

    /// The name and the identity of each of [`Self::tables`].
    pub fn sql_names(&self) -> Vec<(String, TableId)> {
        let (mut topics, mut named) = (self.topics().to_vec(), self.named().to_vec());
        if let Some(scope) = self.scope() {
            scope.rename(&mut topics, &mut named);
        }
        let topics = topics.into_iter().map(|topic| topic.meta.name.clone());
        let topics = topics.map(|name| (name.clone(), TableId::Topic(name)));
        topics.chain(named.into_iter().map(|it| (it.title, TableId::Rows(it.name)))).collect()
    }

    /// The table of one of [`Self::sql_names`].
    pub fn open_as(&self, sql_name: String, id: &TableId) -> Option<Arc<dyn TableSource>> {
        match id {
            TableId::Topic(_) => self.open(id),
            TableId::Rows(name) => {
                Some(self.row_table(Named { title: sql_name, name: name.clone() }))
            }
        }
    }

    /// The database whose tables have short names.
    pub(super) fn current_database(&self) -> Option<&str> {
        self.scope()?.database()
    }

    pub(super) fn shared_databases(&self) -> &Arc<tidewire_store::tables::Catalog> {
        self.visible.shared_catalog()
    }

    fn scope(&self) -> Option<&ReadScope> {
        let own = self.snapshot.as_ref().map(|it| &it.scope);
        own.or(self.sharded.as_ref().map(|it| &it.scope))
    }

    /// The SQL names of [`Self::tables`].
    pub fn names(&self) -> Vec<String> {
        self.sql_names().into_iter().map(|(name, _)| name).collect()
    }

    /// The visible table with this identity.
    pub fn open(&self, id: &TableId) -> Option<Arc<dyn TableSource>> {
        match id {
            TableId::Topic(name) => self.topic(find(self.topics(), name)?.clone()),
            TableId::Rows(name) => {
                self.databases().tables.contains(name).then(|| self.rollup(name))
            }
        }
    }

    /// The table of a rollup, whether or not it is visible. The caller has checked that its source is.
    pub fn rollup(&self, name: &TableName) -> Arc<dyn TableSource> {
        self.row_table(Named { title: self.all.catalog().title(name), name: name.clone() })
    }

    /// The InfluxQL names of the tables in a retention policy, ascending.
    pub fn measurements(&self, database: &str, policy: &str) -> Vec<String> {
        let topics = self.topics_in(database, policy);
        let tables = self.databases().tables.range(TableName::of(database, policy, "")..);
        let tables =
            tables.take_while(|table| table.database == database && table.policy == policy);
        let name = |table: &TableName| {
            let longer = find(topics, &table.name)
                .and_then(|_| self.named().iter().find(|it| it.name == *table));
            longer.map_or(&table.name, |named| &named.title).clone()
        };
        let mut names: Vec<String> = tables.map(name).collect();
        names.extend(topics.iter().map(|topic| topic.meta.name.clone()));
        names.sort_unstable();
        names
    }

    /// The table that one of [`Self::measurements`] names.
    pub fn measurement(
        &self,
        database: &str,
        policy: &str,
        name: &str,
    ) -> Option<Arc<dyn TableSource>> {
        let topics = self.topics_in(database, policy);
        if let Some(topic) = find(topics, name) {
            return self.topic(topic.clone());
        }
        let is_shadowed = |it: &&Named| {
            it.title == name
                && it.name.database == database
                && it.name.policy == policy
                && find(topics, &it.name.name).is_some()
        };
        let shadowed = if topics.is_empty() { None } else { self.named().iter().find(is_shadowed) };
        let full =
            shadowed.map_or_else(|| TableName::of(database, policy, name), |it| it.name.clone());
        self.open(&TableId::Rows(full))
    }

    /// The topic that a ROS 2 name means, such as `rt/scan` for `/scan`, unless a table has that very name.
    pub fn ros_topic(&self, name: &str) -> Option<String> {
        let is_table = || self.databases().tables.iter().any(|table| table.name == name);
        ros_topic(name, |name| find(self.topics(), name).is_some(), is_table)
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

    fn topics_in(&self, database: &str, policy: &str) -> &[TopicSummary] {
        let default = self.databases().databases.get(DATABASE).map(|it| &*it.default);
        if database == DATABASE && Some(policy) == default { self.topics() } else { &[] }
    }

    fn named(&self) -> &[Named] {
        self.named
            .get_or_init(|| self.databases().named(self.topics().iter().map(|it| &*it.meta.name)))
    }

    fn topic(&self, summary: TopicSummary) -> Option<Arc<dyn TableSource>> {
        if let Some(session) = self.session() {
            let name = summary.meta.name.clone();
            return Some(Arc::new(ShardedSource::new(
                session.clone(),
                TableId::Topic(name.clone()),
                name,
            )));
        }
        Some(self.without_copies(Arc::new(TopicSource::new(summary, self.snapshot.clone()?))))
    }

    fn row_table(&self, named: Named) -> Arc<dyn TableSource> {
        if let Some(session) = self.session() {
            return Arc::new(ShardedSource::new(
                session.clone(),
                TableId::Rows(named.name),
                named.title,
            ));
        }
        self.without_copies(Arc::new(RowSource::new(
            self.all.clone(),
            named,
            self.diagnostics.clone(),
        )))
    }

    fn without_copies(&self, table: Arc<dyn TableSource>) -> Arc<dyn TableSource> {
        match &self.copies {
            Some(copies) => copies.hide(table, &self.all),
            None => table,
        }
    }
}

fn find<'t>(topics: &'t [TopicSummary], name: &str) -> Option<&'t TopicSummary> {
    topics.iter().find(|topic| topic.meta.name == name)
}

pub(super) fn ros_topic(
    name: &str,
    is_topic: impl Fn(&str) -> bool,
    is_table: impl Fn() -> bool,
) -> Option<String> {
    let topic = tidewire_qos::names::dds_topic(name)?;
    (is_topic(&topic) && !is_topic(name) && !is_table()).then_some(topic)
}
