//! Creates the databases and retention policies of an import, and sees that none expires imported rows in silence.

use std::collections::{BTreeSet, HashMap};
use std::path::Path;
use std::time::Duration;

use tidewire_line::export::Context;
use tidewire_line::shown;
use tidewire_store::tables::Policy;
use tidewire_store::{Batch, POLICY, Store, TableName};

use super::ddl::{Ddl, Declared, quote};
use crate::Access;
use crate::rows::RowsError;

pub struct Databases<'a> {
    /// The file or server, for errors.
    source: &'a Path,
    store: &'a Store,
    access: &'a Access,
    /// By database and policy: the declared duration.
    durations: HashMap<(String, String), i64>,
    /// By database and policy: how long the source keeps rows beyond that duration.
    pub grace: HashMap<(String, String), i64>,
    tables: BTreeSet<TableName>,
    notes: Vec<String>,
}

impl<'a> Databases<'a> {
    pub fn new(source: &'a Path, store: &'a Store, access: &'a Access) -> Self {
        let (durations, grace, tables, notes) = Default::default();
        Self { source, store, access, durations, grace, tables, notes }
    }

    /// The database and policy for the points of a context. They exist afterwards, as does all that was declared so far.
    pub fn destination(&mut self, ddl: &mut Ddl, context: &Context) -> Result<Context, RowsError> {
        let found = ddl.destination(context);
        let mut found = found.map_err(|what| RowsError::file(self.source, what))?;
        ddl.take_changed().iter().try_for_each(|declared| self.create(declared))?;
        if found.policy.is_empty() {
            let catalog = self.store.catalog();
            let database = catalog.databases.get(&found.database);
            database.map_or(POLICY, |database| &database.default).clone_into(&mut found.policy);
        }
        Ok(found)
    }

    /// Creates what the recording lacks of a database. What it has stays as it is.
    pub fn create(&mut self, declared: &Declared) -> Result<(), RowsError> {
        let (name, catalog) = (&declared.name, self.store.catalog());
        let (known, default) = (catalog.databases.get(name), declared.default_policy());
        let mut policies = declared.policies.clone();
        if known.is_none() {
            policies.entry(default.to_owned()).or_default();
            let allowed = self.access.check_write(&format!("{name}.*"));
            allowed.map_err(|what| RowsError::file(self.source, what))?;
        }
        let mut new = Vec::new();
        for (policy, duration) in &policies {
            self.durations.extend(duration.map(|it| ((name.clone(), policy.clone()), it)));
            match (known.and_then(|known| known.policies.get(policy)), *duration) {
                (None, duration) => new.push((policy, duration.unwrap_or(0))),
                (Some(own), Some(duration)) if own.duration != duration => self.note(format!(
                    "retention policy `{policy}` of `{name}` keeps its duration, {}; that of the source is {}",
                    shown_duration(own.duration),
                    shown_duration(duration)
                )),
                (Some(_), _) => {}
            }
        }
        for (policy, duration) in &new {
            let is_plain = known.is_none() && *policy == POLICY && *duration == 0;
            self.check(name, policy, is_plain)?;
        }
        for (policy, duration) in new {
            let is_default = known.is_none() && policy == default;
            self.store.set_policy(name, policy, Policy { duration }, is_default)?;
            if let Some(known) = known {
                self.note(format!(
                    "`{}` stays the default retention policy of `{name}`, and `{policy}` is added",
                    known.default
                ));
            }
        }
        if known.is_none() {
            if !policies.contains_key(POLICY) {
                self.store.drop_policy(name, POLICY)?;
            }
            self.notes.extend(declared.note_on_default());
        }
        Ok(())
    }

    fn check(&self, database: &str, policy: &str, is_plain: bool) -> Result<(), RowsError> {
        let is_invalid = |name: &&str| name.is_empty() || name.chars().any(char::is_control);
        let what = if let Some(name) = [database, policy].into_iter().find(is_invalid) {
            format!("`{}` is not a valid name for a database or retention policy", shown(name))
        } else if !is_plain && !self.access.is_admin() {
            format!("creating retention policy `{policy}` of `{database}` requires an admin token")
        } else if self.store.rollups().iter().any(|rollup| rollup.policy() == policy) {
            format!(
                "retention policy `{policy}` holds the recording's rollups: use another recording"
            )
        } else {
            return Ok(());
        };
        Err(RowsError::file(self.source, what))
    }

    /// IMPORTANT: call this before a batch is written, as a server may expire its rows at once.
    pub fn before_write(&mut self, batch: &Batch) -> Result<(), RowsError> {
        for (table, _, times) in batch.extents() {
            self.tables.insert(table.clone());
            let (TableName { database, policy, .. }, catalog) = (table, self.store.catalog());
            let own = catalog.databases.get(database).and_then(|it| it.policies.get(policy));
            let Some(duration) = own.map(|own| own.duration).filter(|it| *it > 0) else { continue };
            let cutoff = self.store.now().saturating_sub(duration);
            if *times.start() >= cutoff {
                continue;
            }
            let key = (database.clone(), policy.clone());
            let grace = self.grace.get(&key).copied().unwrap_or(0);
            let is_declared = self.durations.get(&key) == Some(&duration) && self.access.is_admin();
            let (age, alter) = (
                shown_duration(duration),
                format!("ALTER RETENTION POLICY {} ON {} DURATION", quote(policy), quote(database)),
            );
            let old = format!(
                "retention policy `{policy}` of `{database}` gets rows older than its {age}"
            );
            if is_declared && *times.start() < cutoff.saturating_sub(grace) {
                self.store.set_policy(database, policy, Policy::default(), false)?;
                self.notes.retain(|note| !note.starts_with(&old));
                self.note(format!("{old}, so it is unlimited here. To expire them: {alter} {age}"));
            } else {
                self.note(format!("{old}, which a server will expire. To keep them: {alter} INF"));
            }
        }
        Ok(())
    }

    /// Adds a note for each field of the written tables that has values of several types.
    pub fn note_type_changes(&mut self) -> Result<(), RowsError> {
        let tables = self.store.tables();
        for table in std::mem::take(&mut self.tables) {
            let Some(view) = tables.view_past_damage(&table, &(0..=0), &mut |_| {})? else {
                continue;
            };
            let (title, schema) = (tables.catalog().title(&table), view.table().schema.read());
            for field in view.fields() {
                let column = &schema.columns()[field.columns[0] as usize];
                let (name, kind) = (column.field(), field.kind.name());
                if field.columns.len() > 1 && !column.has_logical_type() {
                    self.note(format!("`{name}` of `{title}` has numbers of several types: they are read as floats"));
                }
                if *name != *field.name {
                    self.note(format!(
                        "`{name}` of `{title}` has several types: its {kind} values are in `{}`",
                        field.name
                    ));
                }
            }
        }
        Ok(())
    }

    pub fn note(&mut self, note: String) {
        const MAX_NOTES: usize = 100;
        match self.notes.len() {
            MAX_NOTES => self.notes.push("further notes are left out".to_owned()),
            count if count < MAX_NOTES && !self.notes.contains(&note) => self.notes.push(note),
            _ => {}
        }
    }

    pub fn into_notes(self) -> Vec<String> {
        self.notes
    }
}

/// A duration as InfluxQL takes it.
fn shown_duration(ns: i64) -> String {
    let seconds = Duration::from_nanos(ns.unsigned_abs()).as_secs();
    let units = [(86_400, "d"), (3_600, "h"), (60, "m")];
    match units.into_iter().find(|(unit, _)| seconds.is_multiple_of(*unit)) {
        _ if ns == 0 => "INF".to_owned(),
        Some((unit, name)) => format!("{}{name}", seconds / unit),
        None => format!("{seconds}s"),
    }
}
