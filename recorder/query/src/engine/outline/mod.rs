//! Outlines: what a SELECT reads, judged from its text alone. An alert rule finds its chart and its
//! series this way. The modules `sql` and `influxql` build them from the two languages.

mod influxql;
mod sql;

use tidewire_influxql::statement::Measurement;
use tidewire_table::DATABASE;

use crate::TableSchema;

/// The value of these functions grows with the number of rows, or with the time that they cover.
const ACCUMULATING_FUNCTIONS: [&str; 5] = ["count", "sum", "integral", "increase", "time_in_state"];

/// These functions give one of the values of many rows, or a text that is made of them.
const PICKING_FUNCTIONS: [&str; 13] = [
    "first",
    "last",
    "first_value",
    "last_value",
    "min",
    "max",
    "min_by",
    "max_by",
    "arg_min",
    "arg_max",
    "any_value",
    "mode",
    "string_agg",
];

/// How one SELECT of a statement reads one stored table. Names are as they were typed.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Outline {
    pub table: String,
    /// The table as FROM names it, with its alias.
    pub from: String,
    /// The columns whose values matter, which excludes those that are only counted.
    pub used_columns: Vec<String>,
    /// Those of them that it uses outside WHERE, and so to tell rows apart or to compute.
    pub shaping_columns: Vec<String>,
    /// The columns that it returns unchanged.
    pub outputs: Vec<OutputColumn>,
    /// The columns of the result that the statement neither groups by nor makes distinct.
    #[doc(hidden)]
    pub details: Vec<DetailColumn>,
    /// The columns that some SELECT of the statement groups by or makes distinct.
    #[doc(hidden)]
    pub key_columns: Vec<String>,
    /// A `*` in SQL's columns, or in InfluxQL's GROUP BY, returns more than `outputs`.
    pub has_wildcard: bool,
    /// The SELECT is SQL with GROUP BY or DISTINCT.
    pub is_grouped: bool,
    /// It counts or sums rows, so its values fall when rows merely stop coming.
    pub accumulates: bool,
    /// The parts of WHERE and ON that AND joins.
    pub conditions: Vec<OutlineCondition>,
    /// InfluxQL may name its tables with a regular expression.
    pattern: Option<Measurement>,
}

/// A column of the table that the result has unchanged.
#[derive(Clone, Debug, PartialEq)]
pub struct OutputColumn {
    pub column: String,
    pub alias: Option<String>,
}

/// A column of the result that may say something about a row, rather than which row it is.
#[doc(hidden)]
#[derive(Clone, Debug, PartialEq)]
pub struct DetailColumn {
    /// Its name in the result.
    pub name: String,
    /// The columns that it is computed from.
    pub columns: Vec<String>,
    /// It picks a value from many rows, as `last(mode)` does.
    pub is_picked: bool,
}

/// One of the conditions that all rows of the result satisfy.
#[derive(Clone, Debug, PartialEq)]
pub struct OutlineCondition {
    pub text: String,
    pub columns: Vec<String>,
    /// The string, if it has the form `column = 'string'`.
    pub equals: Option<String>,
}

impl Outline {
    /// Whether FROM has a regular expression, so that [`Self::for_match`] has to supply the table.
    pub fn has_pattern(&self) -> bool {
        self.pattern.is_some()
    }

    /// The outline for one table, if its pattern matches that.
    pub fn for_match(&self, schema: &TableSchema) -> Option<Self> {
        let pattern = self.pattern.as_ref()?;
        let (database, name) = match &schema.table {
            Some(table) => (&*table.database, &*table.name),
            None => (DATABASE, &*schema.name),
        };
        if database != pattern.database.as_deref().unwrap_or(DATABASE)
            || !pattern.which.matches(name)
        {
            return None;
        }
        Some(self.clone().with_table(pattern, name))
    }

    /// Reads the table of this name, in the database and retention policy of `measurement`.
    fn with_table(self, measurement: &Measurement, name: &str) -> Self {
        let parts = [measurement.database.as_deref(), measurement.policy.as_deref(), Some(name)];
        // `database..name` leaves the policy out.
        let quoted = parts
            .iter()
            .skip_while(|part| part.is_none())
            .map(|part| part.map(quote_influxql).unwrap_or_default());
        Self {
            table: Vec::from_iter(parts.into_iter().flatten()).join("."),
            from: Vec::from_iter(quoted).join("."),
            pattern: None,
            ..self
        }
    }
}

/// Quotes a name for InfluxQL, whatever its characters are.
pub fn quote_influxql(name: &str) -> String {
    format!("\"{}\"", name.replace('\\', "\\\\").replace('"', "\\\""))
}
