//! Tab completion of keywords, tables, columns and functions.

use std::cell::RefCell;
use std::time::{Duration, Instant};

use rustyline::completion::Completer;
use rustyline::highlight::Highlighter;
use rustyline::hint::Hinter;
use rustyline::validate::Validator;
use rustyline::{Context, Helper};
use tidewire_query::ROLLUP;

use super::command::NAMES;
use super::source::Source;
use super::split::open;
use crate::base::output::{self, plain};

const KEYWORDS: &str = "SELECT FROM WHERE GROUP BY ORDER HAVING LIMIT OFFSET AS ON USING JOIN LEFT INNER FULL CROSS ASOF \
                     MATCH_CONDITION WITH UNION ALL DISTINCT AND OR NOT NULL IS IN LIKE BETWEEN CASE WHEN THEN ELSE END OVER \
                     PARTITION WINDOW ROWS RANGE PRECEDING CURRENT ROW INTERVAL ASC DESC SHOW TABLES DESCRIBE EXPLAIN ANALYZE \
                     CAST FILTER TRUE FALSE";

/// How long names are cached. The recording may grow meanwhile.
const CACHE_TTL: Duration = Duration::from_secs(10);

/// A table name follows these keywords.
const BEFORE_TABLES: [&str; 3] = ["from", "join", "describe"];

/// Each of these keywords starts a clause.
const CLAUSES: [&str; 9] =
    ["select", "from", "join", "on", "where", "by", "having", "limit", "describe"];

pub struct NameCompleter {
    source: Source,
    known: RefCell<Option<(Instant, Names)>>,
    /// The lines of the statement so far.
    typed: String,
}

#[derive(Clone, Default)]
struct Names {
    tables: Vec<String>,
    /// The tables that are rollups.
    rollups: Vec<String>,
    /// Pairs of table and column.
    columns: Vec<(String, String)>,
    functions: Vec<String>,
}

impl NameCompleter {
    pub fn new(source: Source) -> Self {
        Self { source, known: RefCell::default(), typed: String::new() }
    }

    /// Sets the previous lines of the statement.
    pub fn follow(&mut self, typed: &str) {
        typed.clone_into(&mut self.typed);
    }

    /// The current names. Those of a failed query are missing.
    fn known(&self) -> Names {
        let mut kept = self.known.borrow_mut();
        if let Some((since, known)) = &*kept
            && since.elapsed() < CACHE_TTL
        {
            return known.clone();
        }
        let query = |sql: &str| -> Vec<Vec<String>> {
            let answer = self.source.answer(sql, false);
            let text =
                |value: serde_json::Value| plain(value.as_str().unwrap_or_default()).into_owned();
            let rows = answer.iter().flat_map(|table| table.rows().collect::<Vec<_>>());
            rows.map(|row| row.into_iter().map(text).collect()).collect()
        };
        let one =
            |rows: Vec<Vec<String>>| rows.into_iter().filter_map(|row| row.into_iter().next());
        let columns = "SELECT table_name, column_name FROM information_schema.columns \
                       WHERE table_schema <> 'information_schema'";
        let columns =
            query(columns).into_iter().filter_map(|row| <[String; 2]>::try_from(row).ok());
        let tables = query("SHOW TABLES");
        let rollups = tables.iter().filter(|row| row.get(1).is_some_and(|kind| kind == ROLLUP));
        let known = Names {
            rollups: one(rollups.cloned().collect()).collect(),
            tables: one(tables).collect(),
            columns: columns.map(|[table, column]| (table, column)).collect(),
            functions: one(query("SELECT DISTINCT routine_name FROM information_schema.routines"))
                .collect(),
        };
        kept.insert((Instant::now(), known)).1.clone()
    }
}

/// Whether a character may be part of a name. A dot separates table and column.
fn is_word(c: char) -> bool {
    c.is_alphanumeric() || "_.".contains(c)
}

impl Names {
    /// The start of the word at the end of `text`, and its completions. `rest` is the text after the cursor.
    fn offer(&self, text: &str, rest: &str) -> (usize, Vec<String>) {
        let quote = match open(text, false) {
            Some(at) if text[at..].starts_with('"') => Some(at),
            Some(_) => return (text.len(), Vec::new()),
            None if text.ends_with('"') => return (text.len(), Vec::new()),
            None => None,
        };
        let closed = |names: Vec<String>| match quote {
            // The quote behind the cursor closes it.
            Some(_) if rest.starts_with('"') => {
                names.into_iter().map(|name| name[..name.len() - 1].to_owned()).collect()
            }
            _ => names,
        };
        // A slash is part of a topic name, and a division elsewhere.
        let path = text.trim_end_matches(|c| is_word(c) || "/-".contains(c)).len();
        let start = quote.unwrap_or(path);
        if wants_table(&text[..start]) {
            let tables = self.tables.iter().map(|name| written(name, quote.is_some(), false));
            return (start, closed(begin(tables, &text[start..])));
        }
        let word = text.trim_end_matches(is_word).len();
        let is_of_quoted = text[..word].ends_with('"') && text[word..].starts_with('.');
        let start = quote.unwrap_or(word + usize::from(is_of_quoted));
        let named = &text[start..];
        let statement = format!("{text}{rest}").to_lowercase();
        let is_meant = |table: &str| mentions(&statement, &table.to_lowercase());
        let is_any = self.tables.iter().any(|table| is_meant(table));
        let columns = self.columns.iter().filter(|(table, _)| match is_any {
            true => is_meant(table),
            false => !self.rollups.contains(table),
        });
        let columns = columns.flat_map(|(table, column)| {
            let own = written(column, quote.is_some(), true);
            let long = (quote.is_none() && named.contains('.'))
                .then(|| format!("{}.{own}", written(table, false, false)));
            [own].into_iter().chain(long)
        });
        let is_small = named.starts_with(char::is_lowercase);
        let words = KEYWORDS.split_whitespace();
        let words = words.map(|word| if is_small { word.to_lowercase() } else { word.to_owned() });
        if quote.is_some() || is_of_quoted {
            return (start, closed(begin(columns, named)));
        }
        // A list of all names would be too long.
        if named.is_empty() {
            return match part(&text[..start].to_lowercase()) {
                Some("select" | "on" | "where" | "by" | "having") => (start, begin(columns, "")),
                _ => (start, begin(words, "")),
            };
        }
        let functions = self.functions.iter().map(|name| format!("{name}("));
        (start, begin(columns.chain(functions).chain(words), named))
    }
}

fn words(text: &str) -> impl DoubleEndedIterator<Item = &str> {
    text.split(|c: char| !is_word(c)).filter(|word| !word.is_empty())
}

/// The clause in which a lower-case text ends.
fn part(text: &str) -> Option<&str> {
    words(text).rfind(|word| CLAUSES.contains(word))
}

/// Whether a table comes next: after FROM and the like, and after each comma in that clause.
fn wants_table(before: &str) -> bool {
    let before = before.trim_end().to_lowercase();
    if before.ends_with(',') {
        return part(&before) == Some("from");
    }
    let last = words(&before).next_back().filter(|word| before.ends_with(word));
    before.ends_with("\\d") || last.is_some_and(|word| BEFORE_TABLES.contains(&word))
}

/// Whether a statement names a table. Both are in lower case.
fn mentions(statement: &str, table: &str) -> bool {
    statement.match_indices(table).any(|(at, _)| {
        let rest = &statement[at + table.len()..];
        !statement[..at].ends_with(is_word)
            && !rest.starts_with(|c: char| c.is_alphanumeric() || c == '_')
    })
}

/// The names that start with `typed`, sorted.
fn begin(names: impl Iterator<Item = String>, typed: &str) -> Vec<String> {
    let typed = typed.trim_start_matches('"').to_lowercase();
    let fits = |name: &String| name.trim_start_matches('"').to_lowercase().starts_with(&typed);
    let mut names: Vec<String> = names.filter(fits).collect();
    names.sort_unstable();
    names.dedup();
    names
}

/// A name, quoted if SQL requires that. Column names may have upper-case letters.
fn written(name: &str, is_quoted: bool, is_column: bool) -> String {
    let is_plain = |c: char| {
        c.is_ascii_lowercase()
            || c.is_ascii_digit()
            || "_.".contains(c)
            || is_column && (c.is_ascii_uppercase() || "[]".contains(c))
    };
    let is_key_word = KEYWORDS.split_whitespace().any(|word| word.eq_ignore_ascii_case(name));
    let begins = name.starts_with(|c: char| c.is_ascii_alphabetic() || c == '_');
    match !is_quoted && begins && !is_key_word && name.chars().all(is_plain) {
        true => name.to_owned(),
        false => output::quoted(name),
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
        let text = format!("{}{}", self.typed, &line[..cursor]);
        let word = text.trim_end_matches(is_word).len();
        if text[..word].ends_with('\\') {
            let names = NAMES.iter().map(|(name, _)| name.split(' ').next().unwrap_or(name));
            let names = begin(names.map(|name| format!("\\{name}")), &text[word - 1..]);
            return Ok((word - 1 - self.typed.len(), names));
        }
        let (start, names) = self.known().offer(&text, &line[cursor..]);
        // A word that started on an earlier line cannot be changed.
        Ok(start.checked_sub(self.typed.len()).map_or((cursor, Vec::new()), |at| (at, names)))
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
        let words = |all: &str| all.split(',').map(str::to_owned).collect::<Vec<_>>();
        let column = |name: &str| {
            let (table, column) = name.split_once(':').unwrap();
            (table.to_owned(), column.to_owned())
        };
        let rollup = "tidewire.rollup_1h.tank";
        let columns = ["tank:level", "tank:on", "pump:accel.x", "pump:motorCurrent"];
        let known = Names {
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
