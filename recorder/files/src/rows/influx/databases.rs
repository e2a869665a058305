//! Creates the databases and retention policies of an import from InfluxDB, and sees that none
//! expires imported rows in silence.
//!
//! What the *source* (an export or a server) *declares* is created if the recording lacks it. What
//! the recording has stays as it is, with a note on any difference. Durations are in nanoseconds,
//! and 0 is unlimited.

use std::collections::{BTreeSet, HashMap};
use std::path::Path;

use tidewire_line::export::Context;
use tidewire_line::shown;
use tidewire_store::tables::Policy;
use tidewire_store::{Batch, POLICY, Store, TableName};

use super::ddl::{Ddl, Declared, quote};
use super::duration::format_retention;
use crate::Access;
use crate::rows::RowsError;

/// Further notes are left out of the report.
const MAX_NOTES: usize = 100;

#[derive(PartialEq, Eq, Hash)]
struct PolicyKey {
    database: String,
    policy: String,
}

impl PolicyKey {
    fn new(database: &str, policy: &str) -> Self {
        Self { database: database.to_owned(), policy: policy.to_owned() }
    }
}

pub struct DatabaseSetup<'a> {
    /// Errors name this file or server.
    source: &'a Path,
    store: &'a Store,
    access: &'a Access,
    declared_durations: HashMap<PolicyKey, i64>,
    grace_periods: HashMap<PolicyKey, i64>,
    written_tables: BTreeSet<TableName>,
    notes: Vec<String>,
}

impl<'a> DatabaseSetup<'a> {
    pub fn new(source: &'a Path, store: &'a Store, access: &'a Access) -> Self {
        Self {
            source,
            store,
            access,
            declared_durations: HashMap::new(),
            grace_periods: HashMap::new(),
            written_tables: BTreeSet::new(),
            notes: Vec::new(),
        }
    }

    /// Says for how long the source keeps rows beyond the duration of a policy.
    pub fn set_grace_period(&mut self, database: &str, policy: &str, grace: i64) {
        self.grace_periods.insert(PolicyKey::new(database, policy), grace);
    }

    /// Returns the recording's database and policy for the points that an export puts into
    /// `context`. They exist afterwards, as does all that was declared so far.
    pub fn destination(&mut self, ddl: &mut Ddl, context: &Context) -> Result<Context, RowsError> {
        let mut destination =
            ddl.destination(context).map_err(|what| RowsError::file(self.source, what))?;
        self.create_declared(ddl)?;
        if destination.policy.is_empty() {
            let catalog = self.store.catalog();
            let database = catalog.databases.get(&destination.database);
            destination.policy = database.map_or(POLICY, |database| &database.default).to_owned();
        }
        Ok(destination)
    }

    /// Creates what an export has declared since the last call.
    pub fn create_declared(&mut self, ddl: &mut Ddl) -> Result<(), RowsError> {
        ddl.take_changed().iter().try_for_each(|declared| self.create(declared))
    }

    /// Creates what the recording lacks of a database.
    pub fn create(&mut self, declared: &Declared) -> Result<(), RowsError> {
        let name = &declared.name;
        for (policy, duration) in &declared.policies {
            if let Some(duration) = duration {
                self.declared_durations.insert(PolicyKey::new(name, policy), *duration);
            }
        }
        let catalog = self.store.catalog();
        let Some(existing) = catalog.databases.get(name) else {
            return self.create_database(declared);
        };

        // All policies are checked before the first is added.
        let mut missing = Vec::new();
        for (policy, duration) in &declared.policies {
            let Some(stored) = existing.policies.get(policy) else {
                self.check_policy(name, policy, true)?;
                missing.push((policy, duration.unwrap_or(0)));
                continue;
            };
            if let Some(duration) = *duration
                && duration != stored.duration
            {
                self.note(format!(
                    "retention policy `{policy}` of `{name}` keeps its duration, {}; that of the \
                     source is {}",
                    format_retention(stored.duration),
                    format_retention(duration)
                ));
            }
        }

        for (policy, duration) in missing {
            self.store.set_policy(name, policy, Policy { duration }, false)?;
            self.note(format!(
                "`{}` stays the default retention policy of `{name}`, and `{policy}` is added",
                existing.default
            ));
        }
        Ok(())
    }

    fn create_database(&mut self, declared: &Declared) -> Result<(), RowsError> {
        let name = &declared.name;
        let default = declared.default_policy();
        let mut policies = declared.policies.clone();
        policies.entry(default.to_owned()).or_default();

        self.access
            .check_write(&format!("{name}.*"))
            .map_err(|denied| RowsError::file(self.source, denied))?;
        for (policy, duration) in &policies {
            let is_standard = policy == POLICY && duration.unwrap_or(0) == 0;
            self.check_policy(name, policy, !is_standard)?;
        }

        for (policy, duration) in &policies {
            let duration = duration.unwrap_or(0);
            self.store.set_policy(name, policy, Policy { duration }, policy == default)?;
        }
        // The store gives every new database the standard policy.
        if !policies.contains_key(POLICY) {
            self.store.drop_policy(name, POLICY)?;
        }
        self.notes.extend(declared.note_on_default());
        Ok(())
    }

    /// Fails if a policy may not be created.
    fn check_policy(
        &self,
        database: &str,
        policy: &str,
        needs_admin: bool,
    ) -> Result<(), RowsError> {
        let refuse = |what: String| Err(RowsError::file(self.source, what));
        for name in [database, policy] {
            if name.is_empty() || name.chars().any(char::is_control) {
                return refuse(format!(
                    "`{}` is not a valid name for a database or retention policy",
                    shown(name)
                ));
            }
        }
        if needs_admin && !self.access.is_admin() {
            return refuse(format!(
                "creating retention policy `{policy}` of `{database}` requires an admin token"
            ));
        }
        if self.store.rollups().iter().any(|rollup| rollup.policy() == policy) {
            return refuse(format!(
                "retention policy `{policy}` holds the recording's rollups: use another recording"
            ));
        }
        Ok(())
    }

    /// IMPORTANT: call this before a batch is written, as a server may expire its rows at once.
    pub fn before_write(&mut self, batch: &Batch) -> Result<(), RowsError> {
        for (table, _, times) in batch.extents() {
            self.written_tables.insert(table.clone());
            self.guard_against_expiry(table, *times.start())?;
        }
        Ok(())
    }

    /// If a table's policy would expire a row of `oldest_time`, this lifts its limit or warns.
    fn guard_against_expiry(
        &mut self,
        table: &TableName,
        oldest_time: i64,
    ) -> Result<(), RowsError> {
        let TableName { database, policy, .. } = table;
        let catalog = self.store.catalog();
        let stored = catalog.databases.get(database).and_then(|stored| stored.policies.get(policy));
        let duration = stored.map_or(0, |stored| stored.duration);
        if duration <= 0 {
            return Ok(());
        }
        let cutoff = self.store.now().saturating_sub(duration);
        if oldest_time >= cutoff {
            return Ok(());
        }

        // The limit stays if the user has set it, or if the source is about to expire the rows,
        // too.
        let key = PolicyKey::new(database, policy);
        let is_from_source = self.declared_durations.get(&key) == Some(&duration);
        let grace = self.grace_periods.get(&key).copied().unwrap_or(0);
        let lifts_limit =
            is_from_source && self.access.is_admin() && oldest_time < cutoff.saturating_sub(grace);

        let age = format_retention(duration);
        let alter =
            format!("ALTER RETENTION POLICY {} ON {} DURATION", quote(policy), quote(database));
        let problem =
            format!("retention policy `{policy}` of `{database}` gets rows older than its {age}");
        if lifts_limit {
            self.store.set_policy(database, policy, Policy::default(), false)?;
            // The warning for an earlier batch no longer holds.
            self.notes.retain(|note| !note.starts_with(&problem));
            self.note(format!("{problem}, so it is unlimited here. To expire them: {alter} {age}"));
        } else {
            self.note(format!("{problem}, which a server will expire. To keep them: {alter} INF"));
        }
        Ok(())
    }

    /// Adds a note for each field of the written tables that has values of several types.
    pub fn note_type_changes(&mut self) -> Result<(), RowsError> {
        let tables = self.store.tables();
        for table in std::mem::take(&mut self.written_tables) {
            // A view has all fields of its table, whatever its time range.
            let Some(view) = tables.view_past_damage(&table, &(0..=0), &mut |_| {})? else {
                continue;
            };
            let title = tables.catalog().title(&table);
            let schema = view.table().schema.read();
            for field in view.fields() {
                // A view merges columns of numbers into one field, and renames those of other
                // types.
                let column = &schema.columns()[field.columns[0] as usize];
                let name = column.field();
                if field.columns.len() > 1 && !column.has_logical_type() {
                    self.note(format!(
                        "`{name}` of `{title}` has numbers of several types: they are read as \
                         floats"
                    ));
                }
                if *name != *field.name {
                    let kind = field.kind.name();
                    self.note(format!(
                        "`{name}` of `{title}` has several types: its {kind} values are in `{}`",
                        field.name
                    ));
                }
            }
        }
        Ok(())
    }

    /// Adds a note for the user, unless it is a repetition or there are too many.
    pub fn note(&mut self, note: String) {
        if self.notes.len() == MAX_NOTES {
            self.notes.push("further notes are left out".to_owned());
        } else if self.notes.len() < MAX_NOTES && !self.notes.contains(&note) {
            self.notes.push(note);
        }
    }

    pub fn into_notes(self) -> Vec<String> {
        self.notes
    }
}
