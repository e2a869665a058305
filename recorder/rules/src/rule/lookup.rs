//! The rule `lookup: {file: pumps.csv, tag: pump}`, which adds tags and fields from a CSV file.
//!
//! The value of one tag, the *key*, selects a line of the file. That line's other cells become
//! tags, or fields if the rule says so. The file is read once, with the rules. Here a *line*
//! belongs to the file, and a *row* to the data.

use std::collections::HashMap;
use std::rc::Rc;
use std::sync::Arc;

use tidewire_csv::{Options, Sheet};
use tidewire_table::{TIME, Value};
use tidewire_yaml::{Fields, Node, Problems, suggest};

use super::yaml::parse_text;
use super::{RowStep, RuleAction, RuleRef, RuleSource};
use crate::cells::MixedColumn;
use crate::rows::RuleRows;
use crate::series::{PerSeries, RetagCache, TagError, Tags, read_tags};

const KEYS: [&str; 8] =
    ["file", "tag", "column", "tags", "fields", "separator", "decimal", "encoding"];

#[derive(Clone, Debug)]
struct LookupRule {
    table: Arc<LookupTable>,
    retagged: RetagCache,
    /// The line of each series that has been seen, if the file has one.
    line_by_series: PerSeries<Option<usize>>,
}

#[derive(Debug)]
struct LookupTable {
    file: LookupFile,
    key_tag: String,
    line_by_key: HashMap<String, usize>,
    tag_columns: Vec<usize>,
    field_columns: Vec<usize>,
}

#[derive(Debug)]
struct LookupFile {
    name: String,
    sheet: Sheet,
}

pub(super) fn parse(source: &RuleSource<'_>, problems: &mut Problems) -> Option<RuleAction> {
    let keys = problems.fields(source.node, "`lookup`", &KEYS)?;
    let (Some(file_node), Some(tag_node)) = (keys.get("file"), keys.get("tag")) else {
        let remedy = "write `{file: pumps.csv, tag: pump}`";
        problems.add(&source.node.span, "`lookup` needs a file and a tag", remedy);
        return None;
    };
    let file_name = parse_text(file_node, "`file`", problems)?;
    let key_tag = parse_text(tag_node, "`tag`", problems)?;

    let options = parse_csv_options(&keys, problems)?;
    let file = match Sheet::open(&source.files.resolve(&file_name), &options) {
        Ok(sheet) => LookupFile { name: file_name, sheet },
        Err(error) => {
            let remedy = "give the path of a CSV file, relative to the folder of this file";
            problems.add(&file_node.span, error.to_string(), remedy);
            return None;
        }
    };

    // By default the key column is named like the tag, and all unused columns become tags.
    let key_column =
        file.parse_column(keys.get("column").unwrap_or(tag_node), "`column`", problems)?;
    let field_columns = match keys.get("fields") {
        Some(node) => file.parse_columns(node, problems),
        None => Vec::new(),
    };
    let tag_columns = match keys.get("tags") {
        Some(node) => file.parse_columns(node, problems),
        None => file.unused_columns(key_column, &field_columns),
    };
    if tag_columns.iter().chain(&field_columns).any(|column| file.sheet.names[*column] == TIME) {
        let message = format!("the column `{TIME}` is not a valid tag or field name");
        problems.add(&file_node.span, message, "give it another name in the file, or leave it out");
    }

    let line_by_key = file.index_lines(key_column, file_node, problems);
    let table = LookupTable { file, key_tag, line_by_key, tag_columns, field_columns };
    let rule = LookupRule {
        table: Arc::new(table),
        retagged: RetagCache::default(),
        line_by_series: PerSeries::default(),
    };
    Some(RuleAction::Rows(Box::new(rule)))
}

fn parse_csv_options(keys: &Fields, problems: &mut Problems) -> Option<Options> {
    // An empty option is detected from the file.
    let mut option = |key: &str| match keys.get(key) {
        Some(node) => parse_text(node, &format!("`{key}`"), problems),
        None => Some(String::new()),
    };
    Some(Options {
        separator: option("separator")?,
        decimal: option("decimal")?,
        encoding: option("encoding")?,
        ..Options::default()
    })
}

impl LookupFile {
    /// Returns the index of the column that `node` names.
    fn parse_column(&self, node: &Node, what: &str, problems: &mut Problems) -> Option<usize> {
        let wanted = parse_text(node, what, problems)?;
        let column = self.sheet.names.iter().position(|name| *name == wanted);
        if column.is_none() {
            let names: Vec<&str> = self.sheet.names.iter().map(String::as_str).collect();
            let message = format!("there is no column in {} called `{wanted}`", self.name);
            problems.add(&node.span, message, suggest::remedy(&wanted, &names));
        }
        column
    }

    fn parse_columns(&self, list: &Rc<Node>, problems: &mut Problems) -> Vec<usize> {
        let mut columns = Vec::new();
        for node in list.list() {
            columns.extend(self.parse_column(&node, "a column", problems));
        }
        columns
    }

    fn unused_columns(&self, key_column: usize, field_columns: &[usize]) -> Vec<usize> {
        let names = &self.sheet.names;
        let named = (0..names.len()).filter(|column| !names[*column].is_empty());
        named.filter(|column| *column != key_column && !field_columns.contains(column)).collect()
    }

    /// Maps each key to its line. A key that occurs twice is reported at `file_node`.
    fn index_lines(
        &self,
        key_column: usize,
        file_node: &Node,
        problems: &mut Problems,
    ) -> HashMap<String, usize> {
        let mut line_by_key = HashMap::new();
        for (line, cells) in self.sheet.rows.iter().enumerate() {
            let key = &cells[key_column];
            if key.is_empty() {
                continue;
            }
            if line_by_key.insert(key.clone(), line).is_some() {
                let message = format!("{} has two lines for `{key}`", self.name);
                problems.add(&file_node.span, message, "keep only one of them");
            }
        }
        line_by_key
    }
}

impl RowStep for LookupRule {
    fn apply(&mut self, rule: RuleRef, rows: &mut RuleRows) -> usize {
        // Fields come first, since the lookup must use the series before their tags change.
        let matched_rows = self.add_fields(rows);
        rows.retag(rule, &mut self.retagged, |tags| self.table.add_tags(tags));
        matched_rows
    }

    fn fresh_copy(&self) -> Box<dyn RowStep> {
        Box::new(self.clone())
    }
}

impl LookupRule {
    /// Sets the fields of each row that has a line, and returns how many rows have one.
    fn add_fields(&mut self, rows: &mut RuleRows) -> usize {
        let table = &self.table;
        let sheet = &table.file.sheet;
        let mut fields: Vec<_> =
            table.field_columns.iter().map(|_| MixedColumn::default()).collect();
        let mut matched_rows = 0;
        for (row, &series) in rows.series.iter().enumerate() {
            let find_line = || table.find_line(&read_tags(&rows.table, series)).ok();
            let Some(line) = *self.line_by_series.slot(series).get_or_insert_with(find_line) else {
                continue;
            };
            matched_rows += 1;

            for (column, values) in table.field_columns.iter().zip(&mut fields) {
                let cell = &sheet.rows[line][*column];
                if !cell.is_empty() {
                    values.put(row, sheet.number(cell).map_or(Value::Text(cell), Value::Float));
                }
            }
        }

        for (column, values) in table.field_columns.iter().zip(fields) {
            rows.overwrite(&sheet.names[*column], values, &[]);
        }
        matched_rows
    }
}

impl LookupTable {
    fn find_line(&self, tags: &Tags) -> Result<usize, TagError> {
        let Some((tag, key)) = tags.iter().find(|(name, _)| *name == self.key_tag) else {
            return Err(TagError::NothingToLookUp { tag: self.key_tag.clone() });
        };
        self.line_by_key.get(key).copied().ok_or_else(|| TagError::NotInLookupFile {
            file: self.file.name.clone(),
            tag: tag.clone(),
            value: key.clone(),
        })
    }

    /// Sets the tags from a series' line. An empty cell leaves its tag as it is.
    fn add_tags(&self, tags: &mut Tags) -> Result<(), TagError> {
        let sheet = &self.file.sheet;
        let cells = &sheet.rows[self.find_line(tags)?];
        for &column in &self.tag_columns {
            let name = &sheet.names[column];
            let value = &cells[column];
            if value.is_empty() {
                continue;
            }
            match tags.iter_mut().find(|(tag, _)| tag == name) {
                Some((_, old_value)) => old_value.clone_from(value),
                None => tags.push((name.clone(), value.clone())),
            }
        }
        Ok(())
    }
}
