//! Collects the databases and retention policies that an export of InfluxDB names.
//!
//! They come from the statements of its DDL section, such as `CREATE DATABASE`, and from its
//! *contexts*, the comments that say where the following points belong. Nothing is created here.

use std::collections::{BTreeMap, BTreeSet};

use tidewire_influxql::Statement;
use tidewire_influxql::statement::NewPolicy;
use tidewire_line::export::Context;
use tidewire_line::shown;
use tidewire_store::{DATABASE, POLICY};

/// InfluxDB's database of its own statistics.
pub(super) const INTERNAL: &str = "_internal";

/// The name of a database in a recording. A Tidewire server keeps its own state in `_internal`, and
/// relies on its policies.
pub(super) fn stored_name(name: &str) -> &str {
    if name == INTERNAL { "influxdb_internal" } else { name }
}

/// A database as its source describes it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Declared {
    pub name: String,
    /// The retention policies, each with its duration in ns if that is known. 0 is unlimited.
    pub policies: BTreeMap<String, Option<i64>>,
    /// The default retention policy, if it is known.
    pub default: Option<String>,
    /// The first policy of a `CREATE DATABASE … WITH`. `influx_inspect` writes that for each
    /// policy, in no order.
    pub(super) first: Option<String>,
}

impl Declared {
    /// The default retention policy, or the likeliest.
    pub fn default_policy(&self) -> &str {
        if let Some(default) = &self.default {
            return default;
        }
        // InfluxDB named its standard policy `default` before 1.0.
        let usual = [POLICY, "default"].into_iter().find(|name| self.policies.contains_key(*name));
        let first = self.first.as_ref().or(self.policies.keys().next());
        usual.or(first.map(String::as_str)).unwrap_or(POLICY)
    }

    /// What to tell the user if [`Self::default_policy`] had to choose.
    pub fn note_on_default(&self) -> Option<String> {
        (self.default.is_none() && self.policies.len() > 1).then(|| {
            format!(
                "the export does not name the default retention policy of `{}`, so `{}` is. To \
                 change it: ALTER RETENTION POLICY … ON {} DEFAULT",
                self.name,
                self.default_policy(),
                quote(&self.name)
            )
        })
    }

    /// Applies `CREATE DATABASE`, with the policy of its `WITH` clause.
    fn apply_create(&mut self, policy: &NewPolicy) {
        let name = if policy.name.is_empty() { POLICY } else { &policy.name };
        self.set_policy(name, policy);
        self.first.get_or_insert_with(|| name.to_owned());
        // `influx_inspect` writes no duration. A statement with one means what it says, which is
        // that this policy is the default.
        if policy.duration.is_some() {
            self.default.get_or_insert_with(|| name.to_owned());
        }
    }

    /// Applies `CREATE RETENTION POLICY` or `ALTER RETENTION POLICY`. From then on, the policy that
    /// the database was created with counts as its default, unless another is named.
    fn apply_policy_statement(&mut self, policy: &NewPolicy) {
        if self.default.is_none() {
            self.default.clone_from(&self.first);
        }
        self.set_policy(&policy.name, policy);
    }

    fn set_policy(&mut self, name: &str, policy: &NewPolicy) {
        let duration = self.policies.entry(name.to_owned()).or_default();
        if policy.duration.is_some() {
            *duration = policy.duration;
        }
        if policy.default {
            self.default = Some(name.to_owned());
        }
    }
}

#[derive(Debug, thiserror::Error)]
#[error(
    "`--db` would merge the databases `{}` and `{}`: leave it out, or export one with `-database`",
    shown(first),
    shown(second)
)]
struct MergedDatabases {
    first: String,
    second: String,
}

/// Collects what an export declares. Errors are messages for the user.
///
/// ```
/// use tidewire_files::rows::influx::Ddl;
///
/// let mut ddl = Ddl::new(None);
/// ddl.statement(b"CREATE DATABASE \"line 1\" WITH NAME hourly")?;
/// ddl.statement(b"CREATE DATABASE \"line 1\" WITH NAME autogen")?;
/// let declared = ddl.take_changed();
/// assert_eq!((declared[0].policies.len(), declared[0].default_policy()), (2, "autogen"));
/// # Ok::<(), String>(())
/// ```
#[derive(Debug, Default)]
pub struct Ddl {
    /// The database that the user has chosen with `--db`.
    chosen: Option<String>,
    /// The export's database that gets the chosen name.
    renamed: Option<String>,
    databases: BTreeMap<String, Declared>,
    changed: BTreeSet<String>,
}

impl Ddl {
    /// With `chosen`, the export's only database gets that name.
    pub fn new(chosen: Option<String>) -> Self {
        Self { chosen, ..Self::default() }
    }

    /// Reads a line of the DDL section, and returns whether it only declares databases and
    /// retention policies. Other statements have no effect.
    ///
    /// # Errors
    /// It names a second database although one was chosen.
    pub fn statement(&mut self, line: &[u8]) -> Result<bool, String> {
        let Ok(statements) = tidewire_influxql::parse(&String::from_utf8_lossy(line)) else {
            return Ok(false);
        };
        let mut is_understood = true;
        for statement in statements {
            match statement {
                Statement::CreateDatabase { name, policy } => {
                    let database = self.database(&name).map_err(|error| error.to_string())?;
                    database.apply_create(&policy.unwrap_or_default());
                }
                Statement::CreatePolicy { database, policy }
                | Statement::AlterPolicy { database, policy } => {
                    let database = self.database(&database).map_err(|error| error.to_string())?;
                    database.apply_policy_statement(&policy);
                }
                _ => is_understood = false,
            }
        }
        Ok(is_understood)
    }

    /// Where the points of a context go. An empty policy is the database's default.
    ///
    /// # Errors
    /// It names a second database although one was chosen.
    pub fn destination(&mut self, context: &Context) -> Result<Context, String> {
        let policy = context.policy.clone();
        if *context == Context::default() && self.chosen.is_none() {
            return Ok(Context { database: DATABASE.to_owned(), policy });
        }
        let database = self.database(&context.database).map_err(|error| error.to_string())?;
        if !policy.is_empty() {
            database.policies.entry(policy.clone()).or_default();
        }
        Ok(Context { database: database.name.clone(), policy })
    }

    /// The databases that were named since the last call.
    pub fn take_changed(&mut self) -> Vec<Declared> {
        let changed = std::mem::take(&mut self.changed);
        changed.iter().filter_map(|name| self.databases.get(name).cloned()).collect()
    }

    /// Returns the database that the export calls `name`, which may be empty, and marks it as
    /// changed.
    fn database(&mut self, name: &str) -> Result<&mut Declared, MergedDatabases> {
        if self.chosen.is_some() && !name.is_empty() {
            let first = self.renamed.get_or_insert_with(|| name.to_owned());
            if first != name {
                return Err(MergedDatabases { first: first.clone(), second: name.to_owned() });
            }
        }

        let local_name = stored_name(match &self.chosen {
            Some(chosen) => chosen,
            None if name.is_empty() => DATABASE,
            None => name,
        });
        self.changed.insert(local_name.to_owned());
        let entry = self.databases.entry(local_name.to_owned());
        Ok(entry.or_insert_with_key(|name| Declared { name: name.clone(), ..Declared::default() }))
    }
}

/// Quotes a name for InfluxQL.
pub fn quote(name: &str) -> String {
    format!("\"{}\"", name.replace('\\', r"\\").replace('"', "\\\"").replace('\n', r"\n"))
}
