//! Name resolution: from the names in a query to tables.

use std::sync::{Arc, OnceLock};

use tidewire_store::tables::Named;
use tidewire_store::{DATABASE, TableName, Tables, TopicSummary};

use super::rows::RowSource;
use super::topic::TopicSource;
use crate::source::{Diagnostics, Snapshot, TableId, TableSource};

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
        Self { snapshot: None, visible, all, named: OnceLock::new(), diagnostics: Arc::default() }
    }

    /// A catalog in which this table has its own name, even if a topic has the same.
    pub fn unshadowed(&self, id: &TableId) -> Self {
        let snapshot = self.snapshot.clone().filter(|_| matches!(id, TableId::Topic(_)));
        Self { snapshot, ..Self::of_row_tables(self.visible.clone()) }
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
        let (mut topics, mut named) = (self.topics().to_vec(), self.named().to_vec());
        if let Some(snapshot) = &self.snapshot {
            snapshot.scope.rename(&mut topics, &mut named);
        }
        let topics = topics.into_iter().filter_map(|topic| self.topic(topic));
        topics.chain(named.into_iter().map(|named| self.row_table(named))).collect()
    }

    /// The SQL names of [`Self::tables`].
    pub fn names(&self) -> Vec<String> {
        self.tables().iter().map(|table| table.name().to_owned()).collect()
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
        self.snapshot.as_ref()?.last_sample_time()
    }

    fn topics(&self) -> &[TopicSummary] {
        self.snapshot.as_ref().map_or(&[], |snapshot| snapshot.topics())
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
        Some(Arc::new(TopicSource::new(summary, self.snapshot.clone()?)))
    }

    fn row_table(&self, named: Named) -> Arc<dyn TableSource> {
        Arc::new(RowSource::new(self.all.clone(), named, self.diagnostics.clone()))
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
