//! Tab completion in the SQL shell, of keywords, tables, columns, functions and backslash commands.
//!
//! The statement is incomplete, so it is not parsed: the keywords before the cursor decide what
//! kind of name is offered. The names come from queries to the recording or server, and are cached.

use std::cell::RefCell;
use std::time::{Duration, Instant};

use rustyline::completion::Completer;
use rustyline::highlight::Highlighter;
use rustyline::hint::Hinter;
use rustyline::validate::Validator;
use rustyline::{Context, Helper};
use tidewire_edge::base::output;
use tidewire_edge::base::output::plain;
use tidewire_query::ROLLUP;

use super::command::COMMAND_HELP;
use super::source::QuerySource;
use super::split::unclosed_start;

const KEYWORDS: &str = "SELECT FROM WHERE GROUP BY ORDER HAVING LIMIT OFFSET AS ON USING JOIN \
     LEFT INNER FULL CROSS ASOF MATCH_CONDITION WITH UNION ALL DISTINCT AND OR NOT NULL IS IN \
     LIKE BETWEEN CASE WHEN THEN ELSE END OVER PARTITION WINDOW ROWS RANGE PRECEDING CURRENT ROW \
     INTERVAL ASC DESC SHOW TABLES DESCRIBE EXPLAIN ANALYZE CAST FILTER TRUE FALSE";

/// How long names are cached. The recording may grow meanwhile.
const CACHE_TTL: Duration = Duration::from_secs(10);

/// A table name follows these keywords.
const BEFORE_TABLES: [&str; 3] = ["from", "join", "describe"];

/// Each of these keywords starts a clause.
const CLAUSES: [&str; 9] =
    ["select", "from", "join", "on", "where", "by", "having", "limit", "describe"];

/// The line editor's helper. Of its abilities, only completion is implemented.
pub struct NameCompleter {
    source: QuerySource,
    /// The names, and when they were fetched.
    cache: RefCell<Option<(Instant, SchemaNames)>>,
    /// The lines of the statement before the one that is being edited.
    earlier_lines: String,
}

impl NameCompleter {
    pub fn new(source: QuerySource) -> Self {
        Self { source, cache: RefCell::default(), earlier_lines: String::new() }
    }

    pub fn set_earlier_lines(&mut self, lines: &str) {
        lines.clone_into(&mut self.earlier_lines);
    }

    fn names(&self) -> SchemaNames {
        let mut cache = self.cache.borrow_mut();
        if let Some((fetched_at, names)) = &*cache
            && fetched_at.elapsed() < CACHE_TTL
        {
            return names.clone();
        }
        let names = SchemaNames::fetch(&self.source);
        *cache = Some((Instant::now(), names.clone()));
        names
    }
}

/// The names that a recording or a server knows.
#[derive(Clone, Default)]
struct SchemaNames {
    tables: Vec<String>,
    /// The tables that are rollups: aggregates that the database maintains of other tables.
    rollups: Vec<String>,
    /// Pairs of table and column.
    columns: Vec<(String, String)>,
    functions: Vec<String>,
}

impl SchemaNames {
    /// Queries all names. Those of a query that fails are missing.
    fn fetch(source: &QuerySource) -> Self {
        let columns = query_strings(
            source,
            "SELECT table_name, column_name FROM information_schema.columns WHERE table_schema \
             <> 'information_schema'",
        );
        let tables = query_strings(source, "SHOW TABLES");
        let functions =
            query_strings(source, "SELECT DISTINCT routine_name FROM information_schema.routines");

        let rollups = tables.iter().filter(|row| row.get(1).is_some_and(|kind| kind == ROLLUP));
        let columns = columns.into_iter().filter_map(|row| <[String; 2]>::try_from(row).ok());
        Self {
            tables: first_column(&tables),
            rollups: first_column(rollups),
            columns: columns.map(|[table, column]| (table, column)).collect(),
            functions: first_column(&functions),
        }
    }

    /// Completes the word at the cursor, given the text `before` and `after` the cursor. Returns
    /// where in `before` that word starts, and the candidates to replace it.
    fn offer(&self, before: &str, after: &str) -> (usize, Vec<String>) {
        let open_quote = match unclosed_start(before, false) {
            Some(start) if before[start..].starts_with('"') => Some(start),
            // The cursor is in a string or a comment.
            Some(_) => return (before.len(), Vec::new()),
            // The cursor follows a quoted name, which is complete.
            None if before.ends_with('"') => return (before.len(), Vec::new()),
            None => None,
        };

        let (start, mut candidates) = self
            .offer_table(before, open_quote)
            .unwrap_or_else(|| self.offer_in_expression(before, after, open_quote));
        if open_quote.is_some() && after.starts_with('"') {
            // The closing quote stands after the cursor already.
            for candidate in &mut candidates {
                candidate.pop();
            }
        }
        (start, candidates)
    }

    /// Offers tables, or returns `None` if no table belongs at the cursor.
    fn offer_table(&self, before: &str, open_quote: Option<usize>) -> Option<(usize, Vec<String>)> {
        // A slash is part of a topic name, and a division elsewhere.
        let topic_start = before.trim_end_matches(|c| is_name_char(c) || "/-".contains(c)).len();
        let start = open_quote.unwrap_or(topic_start);
        if !wants_table(&before[..start]) {
            return None;
        }
        let tables = self.tables.iter().map(|name| match open_quote {
            Some(_) => output::quoted(name),
            None => table_identifier(name),
        });
        Some((start, starting_with(tables, &before[start..])))
    }

    /// Offers columns, and where they may stand also functions and keywords.
    fn offer_in_expression(
        &self,
        before: &str,
        after: &str,
        open_quote: Option<usize>,
    ) -> (usize, Vec<String>) {
        // In `"My Table".col`, only the part after the dot is completed.
        let word_start = before.trim_end_matches(is_name_char).len();
        let follows_quoted_table =
            before[..word_start].ends_with('"') && before[word_start..].starts_with('.');
        let start = open_quote.unwrap_or(word_start + usize::from(follows_quoted_table));
        let prefix = &before[start..];

        let mut columns = Vec::new();
        for (table, column) in self.columns_in_scope(&format!("{before}{after}")) {
            if open_quote.is_some() {
                columns.push(output::quoted(column));
                continue;
            }
            let column = column_identifier(column);
            if prefix.contains('.') {
                columns.push(format!("{}.{column}", table_identifier(table)));
            }
            columns.push(column);
        }
        let columns = columns.into_iter();

        let candidates = if open_quote.is_some() || follows_quoted_table {
            starting_with(columns, prefix)
        } else if prefix.is_empty() {
            // A list of all names would be too long.
            match last_clause(&before[..start].to_lowercase()) {
                Some("select" | "on" | "where" | "by" | "having") => starting_with(columns, prefix),
                _ => starting_with(keywords_in_case_of(prefix), prefix),
            }
        } else {
            let functions = self.functions.iter().map(|name| format!("{name}("));
            starting_with(columns.chain(functions).chain(keywords_in_case_of(prefix)), prefix)
        };
        (start, candidates)
    }

    /// The columns of the tables that a statement names. While it names none, these are the columns
    /// of all tables but the rollups.
    fn columns_in_scope(&self, statement: &str) -> Vec<&(String, String)> {
        let statement = statement.to_lowercase();
        let is_named = |table: &str| mentions(&statement, &table.to_lowercase());
        if self.tables.iter().any(|table| is_named(table)) {
            self.columns.iter().filter(|(table, _)| is_named(table)).collect()
        } else {
            self.columns.iter().filter(|(table, _)| !self.rollups.contains(table)).collect()
        }
    }
}

/// The rows of a query for strings, with control characters escaped. A failed query has none.
fn query_strings(source: &QuerySource, sql: &str) -> Vec<Vec<String>> {
    let Ok(table) = source.query_blocking(sql, false) else { return Vec::new() };
    let text = |value: serde_json::Value| plain(value.as_str().unwrap_or_default()).into_owned();
    table.rows().map(|row| row.into_iter().map(text).collect()).collect()
}

fn first_column<'a>(rows: impl IntoIterator<Item = &'a Vec<String>>) -> Vec<String> {
    rows.into_iter().filter_map(|row| row.first().cloned()).collect()
}

/// All keywords: in lower case if the user has begun in lower case.
fn keywords_in_case_of(prefix: &str) -> impl Iterator<Item = String> {
    let is_lowercase = prefix.starts_with(char::is_lowercase);
    KEYWORDS
        .split_whitespace()
        .map(move |word| if is_lowercase { word.to_lowercase() } else { word.to_owned() })
}

/// Whether a character may be part of a name. A dot separates table and column.
fn is_name_char(c: char) -> bool {
    c.is_alphanumeric() || "_.".contains(c)
}

fn words(text: &str) -> impl DoubleEndedIterator<Item = &str> {
    text.split(|c: char| !is_name_char(c)).filter(|word| !word.is_empty())
}

/// The clause in which a lower-case text ends.
fn last_clause(text: &str) -> Option<&str> {
    words(text).rfind(|word| CLAUSES.contains(word))
}

/// Whether a table comes next: after FROM and the like, and after each comma in that clause.
fn wants_table(before: &str) -> bool {
    let before = before.trim_end().to_lowercase();
    if before.ends_with(',') {
        return last_clause(&before) == Some("from");
    }
    let last = words(&before).next_back().filter(|word| before.ends_with(word));
    before.ends_with("\\d") || last.is_some_and(|word| BEFORE_TABLES.contains(&word))
}

/// Whether a statement names a table. Both are in lower case.
fn mentions(statement: &str, table: &str) -> bool {
    statement.match_indices(table).any(|(start, _)| {
        let rest = &statement[start + table.len()..];
        !statement[..start].ends_with(is_name_char)
            && !rest.starts_with(|c: char| c.is_alphanumeric() || c == '_')
    })
}

/// The names that start with `typed`, sorted. Case and opening quotes are ignored.
fn starting_with(names: impl Iterator<Item = String>, typed: &str) -> Vec<String> {
    let typed = typed.trim_start_matches('"').to_lowercase();
    let fits = |name: &String| name.trim_start_matches('"').to_lowercase().starts_with(&typed);
    let mut names: Vec<String> = names.filter(fits).collect();
    names.sort_unstable();
    names.dedup();
    names
}

/// A table's name, quoted if SQL requires that.
fn table_identifier(name: &str) -> String {
    quote_if_needed(name, is_plain)
}

/// A column's name, quoted if SQL requires that. It may have capitals and indices without quotes.
fn column_identifier(name: &str) -> String {
    quote_if_needed(name, |c| is_plain(c) || c.is_ascii_uppercase() || "[]".contains(c))
}

fn is_plain(c: char) -> bool {
    c.is_ascii_lowercase() || c.is_ascii_digit() || "_.".contains(c)
}

fn quote_if_needed(name: &str, is_allowed: fn(char) -> bool) -> String {
    let is_keyword = KEYWORDS.split_whitespace().any(|word| word.eq_ignore_ascii_case(name));
    let has_valid_start = name.starts_with(|c: char| c.is_ascii_alphabetic() || c == '_');
    if has_valid_start && !is_keyword && name.chars().all(is_allowed) {
        name.to_owned()
    } else {
        output::quoted(name)
    }
}

impl Completer for NameCompleter {
    type Candidate = String;

    fn complete(
        &self,
        line: &str,
        cursor: usize,
        _: &Context<'_>,
    ) -> rustyline::Result<(usize, Vec<String>)> {
        // Positions count from the start of the statement here, and from that of the line for the
        // editor.
        let line_start = self.earlier_lines.len();
        let before = format!("{}{}", self.earlier_lines, &line[..cursor]);

        let word_start = before.trim_end_matches(is_name_char).len();
        if before[..word_start].ends_with('\\') {
            let backslash = word_start - 1;
            let names = COMMAND_HELP
                .iter()
                .map(|(synopsis, _)| synopsis.split(' ').next().unwrap_or(synopsis));
            let commands =
                starting_with(names.map(|name| format!("\\{name}")), &before[backslash..]);
            return Ok((backslash - line_start, commands));
        }

        let (start, candidates) = self.names().offer(&before, &line[cursor..]);
        if start < line_start {
            // A word that started on an earlier line cannot be changed.
            return Ok((cursor, Vec::new()));
        }
        Ok((start - line_start, candidates))
    }
}

impl Highlighter for NameCompleter {}

impl Hinter for NameCompleter {
    type Hint = String;
}

impl Validator for NameCompleter {}

impl Helper for NameCompleter {}

#[cfg(test)]
mod tests {
    use super::*;

    /// What a text becomes, or what it may become. `|` is the cursor.
    fn completed(typed: &str) -> String {
        let words = |list: &str| list.split(',').map(str::to_owned).collect::<Vec<_>>();
        let column = |name: &str| {
            let (table, column) = name.split_once(':').unwrap();
            (table.to_owned(), column.to_owned())
        };
        let rollup = "tidewire.rollup_1h.tank";
        let columns = ["tank:level", "tank:on", "pump:accel.x", "pump:motorCurrent"];
        let known = SchemaNames {
            tables: ["tank", "pump", "Füllstand Tank", "plant/vib", rollup]
                .map(str::to_owned)
                .into(),
            rollups: vec![rollup.to_owned()],
            columns: columns
                .into_iter()
                .chain([
                    "Füllstand Tank:Höhe m",
                    "Füllstand Tank:Ort",
                    "tidewire.rollup_1h.tank:count_level",
                ])
                .map(column)
                .collect(),
            functions: words("max,min"),
        };
        let (text, rest) = typed.split_once('|').unwrap();
        let (start, names) = known.offer(text, rest);
        match &names[..] {
            [name] => format!("{}{name}{rest}", &text[..start]),
            names => names.join(" "),
        }
    }

    #[test]
    fn names_are_written_as_sql_wants_them() {
        for (typed, whole) in [
            ("select * from F|", r#"select * from "Füllstand Tank""#),
            (r#"select * from "Fü|"#, r#"select * from "Füllstand Tank""#),
            (r#"select * from "Fü|" where"#, r#"select * from "Füllstand Tank" where"#),
            // The name is whole.
            (r#"select * from "Füllstand Tank"|"#, ""),
            ("select 'F|", ""),
            ("select max(Hö|", r#"select max("Höhe m""#),
            (r#"select "Hö|" from x"#, r#"select "Höhe m" from x"#),
            (r#"select "Füllstand Tank".Hö|"#, r#"select "Füllstand Tank"."Höhe m""#),
            ("select * from plant/v|", r#"select * from "plant/vib""#),
            ("select a/lev|", "select a/level"),
            ("select accel.|", "select accel.x"),
            ("select pump.mot|", "select pump.motorCurrent"),
        ] {
            assert_eq!(completed(typed), whole, "{typed}");
        }
    }

    #[test]
    fn columns_are_offered_where_columns_stand() {
        for before in [
            "select | from tank",
            "select level, | from tank",
            "select * from tank where |",
            "select *\nfrom tank\norder by |",
        ] {
            assert_eq!(completed(before), r#""on" level"#, "{before}");
        }
        // The table is not known yet.
        let offered = completed("select |");
        assert!(offered.contains("motorCurrent") && !offered.contains("count_level"), "{offered}");
        assert_eq!(completed("select * from tank, pu|"), "select * from tank, pump");
        assert!(completed("\\d |").contains("tank"));
        assert!(completed("select * from tank |").contains("WHERE"));
    }
}
