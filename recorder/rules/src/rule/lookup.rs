//! `lookup: {file: …, tag: …}`: adds tags and fields from a CSV file, keyed by a tag's value

use std::collections::HashMap;
use std::sync::Arc;

use tidewire_csv::{Options, Sheet};
use tidewire_table::{TIME, Value};
use tidewire_yaml::{Node, Problems};

use super::{Action, RuleSource, Step, one_of, other, text};
use crate::rows::{MixedColumn, Rows, RuleRef, SeriesCache, tags};

#[derive(Clone, Debug)]
struct Lookup {
    list: Arc<LookupTable>,
    known: SeriesCache,
    /// The line of each series, by ID.
    lines: Vec<Option<Option<usize>>>,
}

#[derive(Debug)]
struct LookupTable {
    file: String,
    tag: String,
    sheet: Sheet,
    /// Lines by the value of the tag.
    lines: HashMap<String, usize>,
    /// Columns that become tags, and those that become fields.
    tags: Vec<usize>,
    fields: Vec<usize>,
}

const KEYS: [&str; 8] =
    ["file", "tag", "column", "tags", "fields", "separator", "decimal", "encoding"];

pub(super) fn read(given: &RuleSource<'_>, problems: &mut Problems) -> Option<Action> {
    let keys = problems.fields(given.node, "`lookup`", &KEYS)?;
    let (Some(file_node), Some(tag)) = (keys.get("file"), keys.get("tag")) else {
        let remedy = "write `{file: pumps.csv, tag: pump}`";
        problems.add(&given.node.span, "`lookup` needs a file and a tag", remedy);
        return None;
    };
    let file = text(file_node, "`file`", problems)?;
    let tag = text(tag, "`tag`", problems)?;
    let mut option = |name: &str| {
        keys.get(name)
            .map_or(Some(String::new()), |node| text(node, &format!("`{name}`"), problems))
    };
    let options = Options {
        separator: option("separator")?,
        decimal: option("decimal")?,
        encoding: option("encoding")?,
        ..Options::default()
    };
    let sheet = Sheet::open(&given.folder.join(&file), &options).map_err(|error| {
        let remedy = "give the path of a CSV file, relative to the folder of this file";
        problems.add(&file_node.span, error.to_string(), remedy);
    });
    let sheet = sheet.ok()?;
    let names: Vec<&str> = sheet.names.iter().map(String::as_str).collect();
    let place_of = |name: &str| names.iter().position(|known| *known == name);
    let column = |node: &Node, name: &str, problems: &mut Problems| {
        let what = format!("column in {file} called");
        one_of(node, name, &what, &names, problems).and_then(place_of)
    };
    let by = match keys.get("column") {
        Some(node) => column(node, &text(node, "`column`", problems)?, problems)?,
        None => column(keys.get("tag")?, &tag, problems)?,
    };
    let mut listed = |name: &str| -> Option<Vec<usize>> {
        let nodes = keys.get(name)?.list();
        let one = |node: &std::rc::Rc<Node>| {
            let name = text(node, "a column", problems)?;
            column(node, &name, problems)
        };
        Some(nodes.iter().filter_map(one).collect())
    };
    let fields = listed("fields").unwrap_or_default();
    let rest = |at: &usize| *at != by && !fields.contains(at) && !names[*at].is_empty();
    let tags = listed("tags").unwrap_or_else(|| (0..names.len()).filter(rest).collect());
    if let Some(invalid) = tags.iter().chain(&fields).find(|at| names[**at] == TIME) {
        let what = format!("the column `{}` is not a valid tag or field name", names[*invalid]);
        problems.add(&file_node.span, what, "give it another name in the file, or leave it out");
    }
    let mut lines = HashMap::new();
    for (line, row) in sheet.rows.iter().enumerate() {
        if !row[by].is_empty() && lines.insert(row[by].clone(), line).is_some() {
            let what = format!("{file} has two lines for `{}`", row[by]);
            problems.add(&file_node.span, what, "keep only one of them");
        }
    }
    let list = LookupTable { tag, lines, tags, fields, sheet, file };
    other(Lookup { list: Arc::new(list), known: SeriesCache::new(), lines: Vec::new() })
}

impl Step for Lookup {
    fn apply(&mut self, at: RuleRef, rows: &mut Rows) -> usize {
        let Self { list, known, lines } = self;
        // Fields first: the lookup must use the series before their tags change.
        let (table, series) = (rows.table.clone(), rows.series.clone());
        let mut found = 0;
        let mut fields: Vec<MixedColumn> =
            list.fields.iter().map(|_| MixedColumn::default()).collect();
        for (row, series) in series.iter().enumerate() {
            let index = *series as usize;
            if lines.len() <= index {
                lines.resize(index + 1, None);
            }
            let line = *lines[index].get_or_insert_with(|| list.line(&tags(&table, *series)));
            let Some(line) = line else { continue };
            found += 1;
            for (column, into) in list.fields.iter().zip(&mut fields) {
                let cell = &list.sheet.rows[line][*column];
                match list.sheet.number(cell) {
                    _ if cell.is_empty() => {}
                    Some(number) => into.put(row, Value::Float(number)),
                    None => into.put(row, Value::Text(cell)),
                }
            }
        }
        for (column, values) in list.fields.iter().zip(fields) {
            rows.overwrite(&list.sheet.names[*column], values.end(series.len()), &[]);
        }
        rows.retag(at, known, |tags| {
            let Some(line) = list.line(tags) else {
                let value = tags.iter().find(|(name, _)| *name == list.tag);
                return Err(match value {
                    Some((_, value)) => format!("{} has no {} `{value}`", list.file, list.tag),
                    None => format!("it has no tag `{}` to look up", list.tag),
                });
            };
            for column in &list.tags {
                let (name, value) = (&list.sheet.names[*column], &list.sheet.rows[line][*column]);
                match tags.iter_mut().find(|(known, _)| known == name) {
                    _ if value.is_empty() => {}
                    Some((_, own)) => own.clone_from(value),
                    None => tags.push((name.clone(), value.clone())),
                }
            }
            Ok(())
        });
        found
    }

    fn fresh_copy(&self) -> Box<dyn Step> {
        Box::new(self.clone())
    }
}

impl LookupTable {
    fn line(&self, tags: &[(String, String)]) -> Option<usize> {
        let (_, value) = tags.iter().find(|(name, _)| *name == self.tag)?;
        self.lines.get(value).copied()
    }
}
