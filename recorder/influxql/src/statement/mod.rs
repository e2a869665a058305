//! The abstract syntax tree (AST): statements as the parser returns them, before any semantic
//! check.

mod expr;
mod print;

use jiff::tz::TimeZone;

pub use expr::{Expr, Literal, Name, Op, Pattern, Type};
pub(crate) use print::format_duration;

/// One statement of a query.
#[derive(Clone, Debug, PartialEq)]
#[non_exhaustive]
pub enum Statement {
    /// `SELECT …`
    Select(Box<Select>),
    /// `SHOW …`
    Show(Show),
    /// `CREATE DATABASE name`, with the default retention policy if the statement describes one.
    CreateDatabase {
        name: String,
        /// From `WITH DURATION … NAME …`.
        policy: Option<NewPolicy>,
    },
    /// `DROP DATABASE name`
    DropDatabase(String),
    /// `CREATE RETENTION POLICY name ON database DURATION …`
    CreatePolicy { database: String, policy: NewPolicy },
    /// `ALTER RETENTION POLICY name ON database DURATION … DEFAULT`
    AlterPolicy {
        database: String,
        /// The policy's name, and what changes.
        policy: NewPolicy,
    },
    /// `DROP RETENTION POLICY name ON database`
    DropPolicy {
        database: String,
        /// The policy.
        name: String,
    },
    /// `DROP MEASUREMENT name`, in all retention policies.
    DropMeasurement(String),
    /// `DROP SERIES FROM … WHERE …`
    DropSeries(Delete),
    /// `DELETE FROM … WHERE …`
    Delete(Delete),
    /// `ALTER TABLE [IF EXISTS] table …`
    AlterTable { table: Measurement, if_exists: bool, alteration: Alteration },
    /// `UPDATE table SET tag = 'value' WHERE …`
    Update { table: Measurement, tag: String, value: String, condition: Option<Expr> },
}

/// What `ALTER TABLE` does.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Alteration {
    /// `DROP COLUMN a, DROP COLUMN b`: each name, and whether it has `IF EXISTS`.
    DropColumns(Vec<(String, bool)>),
    /// `RENAME COLUMN from TO to`
    RenameColumn { from: String, to: String },
    /// `RENAME TO name`
    RenameTo(String),
    /// `ALTER COLUMN name TYPE float`
    ChangeType { name: String, to: crate::FieldType },
    /// `MERGE COLUMN from INTO into`
    MergeColumn { from: String, into: String },
    /// `SET MACHINE (a, b)`, or `None` for `SET MACHINE DEFAULT`.
    SetMachine(Option<Vec<String>>),
}

impl Statement {
    /// The database that it names, if any. Otherwise the caller's default applies.
    ///
    /// A statement reads one database: [`run`](crate::run) rejects one that names several.
    pub fn database(&self) -> Option<&str> {
        self.databases().first().copied()
    }

    /// Every mention of a database, including repeated ones.
    pub(crate) fn databases(&self) -> Vec<&str> {
        let mut names = Vec::new();
        match self {
            Self::Select(select) => {
                names.extend(
                    select.measurements().into_iter().filter_map(|from| from.database.as_deref()),
                );
            }
            Self::Show(show) => {
                names.extend(show.database.as_deref());
                names.extend(show.from.iter().filter_map(|from| from.database.as_deref()));
            }
            Self::CreatePolicy { database, .. }
            | Self::AlterPolicy { database, .. }
            | Self::DropPolicy { database, .. } => {
                names.push(database);
            }
            _ => {}
        }
        names
    }

    /// Whether it changes anything: such statements are for the caller to carry out.
    pub fn is_change(&self) -> bool {
        self.effect() != Effect::Read
    }

    /// What executing it would do. A server authorizes it by this.
    pub fn effect(&self) -> Effect<'_> {
        // No wildcard: a new statement must be classified before it compiles.
        match self {
            Self::Select(_) | Self::Show(_) => Effect::Read,
            Self::CreateDatabase { name, policy: None } => Effect::CreateDatabase(name),
            Self::CreateDatabase { policy: Some(_), .. } => Effect::Alter("CREATE DATABASE … WITH"),
            Self::CreatePolicy { .. } => Effect::Alter("CREATE RETENTION POLICY"),
            Self::AlterPolicy { .. } => Effect::Alter("ALTER RETENTION POLICY"),
            Self::DropDatabase(_) => Effect::Alter("DROP DATABASE"),
            Self::DropPolicy { .. } => Effect::Alter("DROP RETENTION POLICY"),
            Self::DropMeasurement(_) => Effect::Alter("DROP MEASUREMENT"),
            Self::DropSeries(_) => Effect::Alter("DROP SERIES"),
            Self::Delete(_) => Effect::Alter("DELETE"),
            Self::AlterTable { .. } => Effect::Alter("ALTER TABLE"),
            Self::Update { .. } => Effect::Alter("UPDATE"),
        }
    }
}

/// What a statement does to the stored data.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Effect<'a> {
    /// Nothing.
    Read,
    /// It adds an empty database of this name, unless there is one.
    CreateDatabase(&'a str),
    /// It deletes or corrects rows, or changes their retention. Holds the statement's keywords.
    Alter(&'static str),
}

/// A retention policy as a statement describes it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct NewPolicy {
    /// The name is empty if the statement gives none.
    pub name: String,
    /// The retention period in nanoseconds, if the statement gives one. 0 is unlimited.
    pub duration: Option<i64>,
    /// `SHARD DURATION …` in nanoseconds, if the statement gives one.
    pub shard_duration: Option<i64>,
    /// Whether it becomes the default.
    pub default: bool,
}

/// Which points to delete.
#[derive(Clone, Debug, PartialEq)]
pub struct Delete {
    /// `FROM …`. An empty list stands for all measurements.
    pub from: Vec<Measurement>,
    /// `WHERE …`
    pub condition: Option<Expr>,
}

/// A measurement, or several by a regular expression.
#[derive(Clone, Debug, PartialEq)]
pub struct Measurement {
    /// The database, if it is named.
    pub database: Option<String>,
    /// The retention policy, if it is named.
    pub policy: Option<String>,
    pub which: Which,
}

/// A name or a pattern for names.
#[derive(Clone, Debug, PartialEq)]
pub enum Which {
    Name(String),
    Pattern(Pattern),
}

impl Which {
    pub fn matches(&self, name: &str) -> bool {
        match self {
            Self::Name(wanted) => wanted == name,
            Self::Pattern(pattern) => pattern.is_match(name),
        }
    }
}

/// `SELECT selected FROM from WHERE condition GROUP BY group …`
#[derive(Clone, Debug, PartialEq)]
pub struct Select {
    pub selected: Vec<Selected>,
    /// Measurements and subqueries.
    pub from: Vec<Origin>,
    /// `WHERE …`
    pub condition: Option<Expr>,
    /// `GROUP BY …`: tags, patterns, `*` and one `time(…)`.
    pub group: Vec<Expr>,
    /// `fill(…)`
    pub fill: Fill,
    /// `ORDER BY time …`, if it is written.
    pub order: Option<Order>,
    /// The maximum number of rows of each series; 0 is no limit.
    pub limit: usize,
    /// Rows left out at the start of each series.
    pub offset: usize,
    /// The maximum number of series; 0 is no limit.
    pub slimit: usize,
    /// Series left out at the start.
    pub soffset: usize,
    /// `tz('…')`
    pub zone: Option<TimeZone>,
}

impl Select {
    /// The measurements that it reads, including those of subqueries.
    pub fn measurements(&self) -> Vec<&Measurement> {
        let measurements = self.from.iter().flat_map(|from| match from {
            Origin::Measurement(measurement) => vec![measurement],
            Origin::Select(inner) => inner.measurements(),
        });
        measurements.collect()
    }

    /// Changes each of its [measurements](Self::measurements).
    pub fn change_measurements(&mut self, change: &dyn Fn(&mut Measurement)) {
        for from in &mut self.from {
            match from {
                Origin::Measurement(measurement) => change(measurement),
                Origin::Select(inner) => inner.change_measurements(change),
            }
        }
    }
}

/// A column: an expression and the name it is given.
#[derive(Clone, Debug, PartialEq)]
pub struct Selected {
    pub expr: Expr,
    /// `AS …`
    pub alias: Option<String>,
}

/// What a `SELECT` reads.
#[derive(Clone, Debug, PartialEq)]
pub enum Origin {
    /// Stored points.
    Measurement(Measurement),
    /// The rows of another `SELECT`.
    Select(Box<Select>),
}

/// The value of an empty window.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub enum Fill {
    /// Null; counts are 0.
    #[default]
    Null,
    /// Windows without values are left out.
    None,
    Number(Number),
    /// The value of the last window that has one.
    Previous,
    /// Linear interpolation between the neighbours.
    Linear,
}

/// The number in `fill(…)`.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Number {
    Integer(i64),
    Float(f64),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Order {
    /// The oldest row first.
    Ascending,
    /// The newest row first.
    Descending,
}

/// `SHOW …`
#[derive(Clone, Debug, PartialEq)]
pub struct Show {
    pub what: Listing,
    /// `ON …`
    pub database: Option<String>,
    /// `FROM …` or `WITH MEASUREMENT …`. An empty list stands for all measurements.
    pub from: Vec<Measurement>,
    /// `WHERE …`
    pub condition: Option<Expr>,
    /// The maximum number of rows; 0 is no limit. Where measurements are listed one by one, it
    /// applies to each of them.
    pub limit: usize,
    /// Rows left out at the start.
    pub offset: usize,
}

/// What `SHOW` lists.
#[derive(Clone, Debug, PartialEq)]
#[non_exhaustive]
pub enum Listing {
    /// `DATABASES`. The caller answers it, with [`Series::list`](crate::result::Series::list).
    Databases,
    /// `RETENTION POLICIES`
    Policies,
    /// `MEASUREMENTS`
    Measurements,
    /// `TAG KEYS`
    TagKeys,
    /// `TAG VALUES WITH KEY …`
    TagValues(Keys),
    /// `FIELD KEYS`
    FieldKeys,
    /// `SERIES`
    Series,
}

/// The tags of `SHOW TAG VALUES`.
#[derive(Clone, Debug, PartialEq)]
pub enum Keys {
    /// `= key` or `IN (key, …)`
    In(Vec<String>),
    /// `!= key`
    Not(String),
    /// `=~ /…/`
    Like(Pattern),
    /// `!~ /…/`
    Unlike(Pattern),
}

impl Keys {
    pub fn contains(&self, tag: &str) -> bool {
        match self {
            Self::In(tags) => tags.iter().any(|wanted| wanted == tag),
            Self::Not(unwanted) => unwanted != tag,
            Self::Like(pattern) => pattern.is_match(tag),
            Self::Unlike(pattern) => !pattern.is_match(tag),
        }
    }
}
