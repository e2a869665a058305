//! Statements that change something.

use std::ops::RangeInclusive;

use tidewire_influxql::statement::{NewPolicy, Statement, Which};
use tidewire_influxql::{Options, QueryError, affected};
use tidewire_store::tables::Policy;
use tidewire_store::{DATABASE, POLICY, Store, StoreError, TableName, Tables};

use super::Database;

/// Carries out a statement. Those that name no database mean `database`.
pub(super) fn carry_out(
    store: &Store,
    statement: &Statement,
    database: &str,
    options: &Options,
) -> Result<(), QueryError> {
    match statement {
        Statement::CreateDatabase { name, policy } => create(store, name, policy.as_ref()),
        Statement::DropDatabase(name) => {
            store.drop_database(name).map_err(refused)?;
            // The default one is always there.
            if name == DATABASE { store.create_database(name).map_err(refused) } else { Ok(()) }
        }
        Statement::CreatePolicy { database, policy } => add_policy(store, database, policy),
        Statement::DropPolicy { database, name } => drop_policy(store, database, name),
        Statement::DropMeasurement(name) => {
            let name = meant(store, database, name)?;
            let tables = store.tables();
            Database::new(tables.clone(), database, Default::default())?;
            let is_meant = |table: &&TableName| table.database == database && table.name == *name;
            let mut meant = tables.catalog().tables.iter().filter(is_meant);
            meant.try_for_each(|table| store.drop_table(table)).map_err(refused)
        }
        _ => {
            let mut statement = statement.clone();
            if let Statement::Delete(delete) | Statement::DropSeries(delete) = &mut statement {
                for from in &mut delete.from {
                    if let Which::Name(name) = &mut from.which {
                        *name = meant(store, database, name)?.to_owned();
                    }
                }
            }
            for Gone { table, series, times } in
                gone(store.tables(), database, &statement, options)?
            {
                store.delete(&table, &series, &times).map_err(refused)?;
            }
            Ok(())
        }
    }
}

/// Rows of a table that a statement deletes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Gone {
    /// The table.
    pub table: TableName,
    /// Numbers of its series, as these tables have them.
    pub series: Vec<u32>,
    /// The first and the last time.
    pub times: RangeInclusive<i64>,
}

/// What a `DELETE` or `DROP SERIES` statement deletes of the tables of a database.
///
/// # Errors
/// If it names fields: series are chosen by their tags and by time.
pub fn gone(
    tables: Tables,
    database: &str,
    statement: &Statement,
    options: &Options,
) -> Result<Vec<Gone>, QueryError> {
    let source = Database::new(tables, database, Default::default())?;
    let found = affected(statement, &source, options)?.into_iter().map(|found| Gone {
        table: source.full(Some(&found.policy), &found.measurement),
        series: found.series.iter().map(|series| *series as u32).collect(),
        times: found.times,
    });
    Ok(found.collect())
}

/// The table that is called so: one with the name of a topic has a longer one. Samples of a topic are not deleted one
/// by one, so that a replay gives them back as they came.
fn meant<'n>(store: &Store, database: &str, name: &'n str) -> Result<&'n str, QueryError> {
    let long = name.strip_prefix(DATABASE).and_then(|rest| rest.strip_prefix('.'));
    match long {
        _ if database != DATABASE => return Ok(name),
        Some(short) if store.has_topic(short) => return Ok(short),
        _ if !store.has_topic(name) => return Ok(name),
        _ => {}
    }
    Err(QueryError::new(
        format!("`{name}` is a topic, and its samples cannot be deleted one by one"),
        format!(
            "the recorder lets go of old ones: `--keep` says when; a table of this name is called \"{DATABASE}.{name}\""
        ),
    ))
}

fn refused(error: StoreError) -> QueryError {
    QueryError::Write(Box::new(error))
}

fn create(store: &Store, name: &str, policy: Option<&NewPolicy>) -> Result<(), QueryError> {
    let is_new = !store.catalog().databases.contains_key(name);
    store.create_database(name).map_err(refused)?;
    let Some(policy) = policy else { return Ok(()) };
    let own = if policy.name.is_empty() { POLICY } else { &policy.name };
    set_policy(store, name, own, policy, true)?;
    // The policy that is described is the only one.
    if is_new && own != POLICY { store.drop_policy(name, POLICY).map_err(refused) } else { Ok(()) }
}

fn add_policy(store: &Store, database: &str, policy: &NewPolicy) -> Result<(), QueryError> {
    let tables = store.tables();
    let Some(known) = tables.catalog().databases.get(database) else {
        return Err(QueryError::NoDatabase(database.to_owned()));
    };
    let duration = policy.duration.unwrap_or(0);
    if known.policies.get(&policy.name).is_some_and(|known| known.duration != duration) {
        return Err(QueryError::new(
            format!("retention policy `{}` already exists and has another duration", policy.name),
            "drop it first, which removes its rows, or choose another name",
        ));
    }
    set_policy(store, database, &policy.name, policy, policy.default)
}

fn set_policy(
    store: &Store,
    database: &str,
    name: &str,
    policy: &NewPolicy,
    default: bool,
) -> Result<(), QueryError> {
    let policy = Policy { duration: policy.duration.unwrap_or(0) };
    store.set_policy(database, name, policy, default).map_err(refused)
}

fn drop_policy(store: &Store, database: &str, name: &str) -> Result<(), QueryError> {
    let tables = store.tables();
    let Some(known) = tables.catalog().databases.get(database) else {
        return Err(QueryError::NoDatabase(database.to_owned()));
    };
    if known.default == name {
        return Err(QueryError::new(
            format!("`{name}` is the default retention policy of `{database}`"),
            "make another one the default first: CREATE RETENTION POLICY … DEFAULT",
        ));
    }
    store.drop_policy(database, name).map_err(refused)
}
