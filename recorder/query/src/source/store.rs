//! Name resolution in the process that writes the recording.
//!
//! Row tables are read from the store's memory. Topics are read from the files, through a snapshot,
//! which costs more and is taken only when it is needed.
//!
//! - [`OpenStore`] makes the catalog for a query.
//! - [`StoredNames`] finds what a `DELETE` or `DROP` applies to.
//! - [`LazyCatalog`] opens tables for the rollup builder.
//!
//! *Measurement* is InfluxQL's word for a topic or a row table. Topics are all in the default
//! database, [`DATABASE`], whose first retention policy is [`POLICY`].

use std::sync::Arc;

use tidewire_influxql::statement::{Measurement, Statement, Which};
use tidewire_store::deletion::{Target, Text};
use tidewire_store::{DATABASE, POLICY, Rollup, Store, StoreError, TableName, Tables};

use super::catalog::ros_topic;
use super::shards::{Attempt, ClusterSession};
use crate::source::{Catalog, ReadScope, ReaderPool, TableId};

/// A store that this process has open for writing, with readers for its topics.
#[derive(Clone, Debug)]
pub(crate) struct OpenStore {
    pub store: Arc<Store>,
    pub pool: Arc<ReaderPool>,
}

impl OpenStore {
    pub fn new(store: Arc<Store>) -> Self {
        let pool = Arc::new(ReaderPool::new(store.dir().to_owned(), store.tier_access()));
        if let Some(replication) = store.replication() {
            pool.set_replication(replication);
        }
        Self { store, pool }
    }

    /// The tables of all groups. `None` if the cluster is not sharded.
    pub fn sharded_catalog(
        &self,
        scope: &ReadScope,
        attempt: &Arc<Attempt>,
    ) -> Result<Option<Catalog>, StoreError> {
        // The store may have joined its cluster after the pool was created.
        if !self.pool.is_replica()
            && let Some(replication) = self.store.replication()
        {
            self.pool.set_replication(replication);
        }
        let Some(groups) = self.pool.groups.get() else { return Ok(None) };
        let session = ClusterSession::start(groups, attempt, scope.is_partial())?;
        Ok(session.map(|session| Catalog::of_groups(session, scope)))
    }

    /// The names that a change is checked against. In a sharded cluster it needs all groups.
    pub fn names(&self) -> Result<StoredNames<'_>, StoreError> {
        let sharded = self.sharded_catalog(&ReadScope::all(), &Attempt::only())?;
        if let Some(catalog) = &sharded {
            catalog.require_all()?;
        }
        Ok(StoredNames { open: self, sharded: sharded.map(Arc::new) })
    }

    /// The names in this store alone, even in a sharded cluster.
    pub fn own_names(&self) -> StoredNames<'_> {
        StoredNames { open: self, sharded: None }
    }

    /// A catalog with all of this store's tables in a database, or at least those that `statement`
    /// reads.
    pub fn catalog(
        &self,
        database: &str,
        statement: Option<&Statement>,
        scope: &ReadScope,
    ) -> Result<Catalog, StoreError> {
        let tables = scope.tables(self.store.tables());
        if !self.has_topics(database)
            || statement.is_some_and(|statement| self.reads_no_topic(statement, &tables))
        {
            return Ok(Catalog::of_row_tables(tables));
        }
        self.pool.snapshot(scope).map(Catalog::new)
    }

    fn has_topics(&self, database: &str) -> bool {
        database == DATABASE && self.store.has_topics()
    }

    fn reads_no_topic(&self, statement: &Statement, tables: &Tables) -> bool {
        let is_no_topic = |from: &Measurement| self.is_no_topic(from, tables);
        match statement {
            Statement::Select(select) => select.measurements().into_iter().all(is_no_topic),
            Statement::Show(show) => !show.from.is_empty() && show.from.iter().all(is_no_topic),
            _ => true,
        }
    }

    /// Whether an item of `FROM` certainly means no topic. A pattern may always match one.
    fn is_no_topic(&self, from: &Measurement, tables: &Tables) -> bool {
        let Which::Name(name) = &from.which else { return false };
        let is_table_in =
            |policy: &str| tables.catalog().tables.contains(&TableName::of(DATABASE, policy, name));
        match &from.policy {
            Some(policy) => is_table_in(policy) || !self.store.has_topic(name),
            None => is_table_in(POLICY) && !self.store.has_topic(name),
        }
    }
}

/// The names of the tables and topics of a store, or of all groups of its cluster.
pub(crate) struct StoredNames<'a> {
    open: &'a OpenStore,
    sharded: Option<Arc<Catalog>>,
}

impl StoredNames<'_> {
    pub fn databases(&self) -> Arc<tidewire_store::tables::Catalog> {
        match &self.sharded {
            Some(catalog) => Arc::new(catalog.databases().clone()),
            None => self.open.store.catalog(),
        }
    }

    fn has_topic(&self, name: &str) -> bool {
        match &self.sharded {
            Some(catalog) => catalog.has_topic(name),
            None => self.open.store.has_topic(name),
        }
    }

    /// A catalog with everything that was written to a database so far.
    pub fn synced_catalog(&self, database: &str) -> Result<Arc<Catalog>, StoreError> {
        if let Some(catalog) = &self.sharded {
            return Ok(catalog.clone());
        }

        // A snapshot of the topics sees only what is on disk.
        if self.open.has_topics(database) {
            self.open.store.sync()?;
        }
        self.open.catalog(database, None, &ReadScope::all()).map(Arc::new)
    }

    /// The topic that a ROS 2 name means, such as `rt/scan` for `/scan`, unless a table has that
    /// very name.
    pub fn ros_topic(&self, database: &str, name: &str, scope: &ReadScope) -> Option<String> {
        let is_topic =
            |name: &str| database == DATABASE && scope.sees(name) && self.has_topic(name);
        ros_topic(name, is_topic, || self.databases().tables.contains(&TableName::new(name)))
    }

    /// Drops the topic with this name, or the row tables with it in all retention policies.
    pub fn drop_measurement(&self, database: &str, name: &str) -> Result<(), StoreError> {
        let store = &*self.open.store;
        let (name, is_topic) = self.resolve(database, name);
        if is_topic {
            return TableId::Topic(name.to_owned()).drop_from(store);
        }
        // Dropping a table drops its rollups. Other rollups of this name may belong to a topic.
        let has_topic = database == DATABASE && self.has_topic(name);
        let is_named =
            |table: &&TableName| table.name == name && !(has_topic && Rollup::is_one(table));
        let catalog = self.databases();
        catalog.tables_of(database).filter(is_named).try_for_each(|table| store.drop_table(table))
    }

    /// What a `DELETE` applies to: one item of its `FROM`, or everything. `policy` counts unless
    /// that item names one.
    pub fn deletion_target(
        &self,
        database: &str,
        policy: Option<&str>,
        from: Option<&Measurement>,
    ) -> Target {
        let named_policy = from.and_then(|from| from.policy.as_deref());
        let mut target = Target {
            // The empty pattern matches every name.
            name: Text::Matches(String::new()),
            policy: named_policy.or(policy).map(str::to_owned),
            tables: true,
            topics: true,
            keeps_rollups: named_policy.is_some(),
        };
        match from.map(|from| &from.which) {
            None => {}
            Some(Which::Pattern(pattern)) => target.name = Text::Matches(pattern.regex().into()),
            Some(Which::Name(name)) => {
                let (name, is_topic) = self.resolve(database, name);
                target.name = Text::Is(name.into());
                target.topics = is_topic;
                // In another policy, a topic's name may be that of a row table, such as its rollup.
                target.tables = !is_topic || named_policy.is_some_and(|policy| policy != POLICY);
            }
        }
        target
    }

    /// The stored name of a measurement, and whether it is a topic.
    fn resolve<'n>(&self, database: &str, name: &'n str) -> (&'n str, bool) {
        if database != DATABASE {
            return (name, false);
        }
        // If a topic is called `cpu`, then `tidewire.cpu` means the row table of that name.
        match name.strip_prefix(DATABASE).and_then(|rest| rest.strip_prefix('.')) {
            Some(short) if self.has_topic(short) => (short, false),
            _ => (name, self.has_topic(name)),
        }
    }
}

/// Opens tables by identity, and takes a snapshot only for the first topic. It never sees half of a
/// deletion.
pub(crate) struct LazyCatalog {
    rows: Catalog,
    topics: Option<Catalog>,
}

impl LazyCatalog {
    /// `tables` must have been taken between deletions.
    pub fn new(tables: &Tables) -> Self {
        Self { rows: Catalog::of_row_tables(tables.clone()), topics: None }
    }

    /// The catalog in which to open this table.
    pub fn containing(&mut self, id: &TableId, open: &OpenStore) -> Result<&Catalog, StoreError> {
        match (id, &mut self.topics) {
            (TableId::Rows(_), _) => Ok(&self.rows),
            (TableId::Topic(_), Some(catalog)) => Ok(catalog),
            (TableId::Topic(_), missing) => {
                let snapshot =
                    open.store.between_deletions(|| open.pool.snapshot(&ReadScope::all()))?;
                Ok(missing.insert(Catalog::new(snapshot)))
            }
        }
    }
}
