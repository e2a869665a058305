//! The inputs of a query, measurements and subqueries, and name resolution in them.

use std::collections::BTreeMap;

use crate::error::QueryError;
use crate::plan::Query;
use crate::source::{Source, Table};
use crate::statement::{Measurement, Name, Type, Which};
use crate::value::FieldType;

/// What a name refers to. If inputs differ, the least one wins.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) enum Kind {
    Field(FieldType),
    Tag,
}

impl Kind {
    pub fn field_type(self) -> FieldType {
        match self {
            Self::Field(kind) => kind,
            Self::Tag => FieldType::String,
        }
    }
}

pub(crate) enum Input<'s> {
    Table { name: String, table: Box<dyn Table + 's> },
    Query(Box<Query<'s>>),
}

impl Input<'_> {
    /// Resolves a name; fields take precedence over tags.
    fn kind(&self, name: &str) -> Option<Kind> {
        match self {
            Self::Table { table, .. } => {
                let fields = table.fields();
                let field = fields.binary_search_by(|field| field.name.as_str().cmp(name)).ok();
                let tag = || table.tags().iter().any(|tag| tag == name).then_some(Kind::Tag);
                field.map(|at| Kind::Field(fields[at].kind)).or_else(tag)
            }
            Self::Query(query) => {
                let column = query.columns.iter().find(|column| column.name == name);
                let tag = || query.by.iter().any(|tag| tag == name).then_some(Kind::Tag);
                column.and_then(|column| column.kind).or_else(tag)
            }
        }
    }

    fn fields(&self, visit: &mut impl FnMut(&str, Kind)) {
        match self {
            Self::Table { table, .. } => {
                table.fields().iter().for_each(|f| visit(&f.name, Kind::Field(f.kind)));
            }
            Self::Query(query) => {
                let known = |kind: Option<Kind>| kind.unwrap_or(Kind::Tag);
                query.columns.iter().for_each(|c| visit(&c.name, known(c.kind)));
            }
        }
    }

    /// The tags that an outer query can group by: those of stored rows, through all subqueries.
    pub fn grouping(&self, tags: &mut Vec<String>) {
        match self {
            Self::Table { table, .. } => tags.extend_from_slice(table.tags()),
            Self::Query(query) => query.inputs.iter().for_each(|input| input.grouping(tags)),
        }
    }

    fn tags(&self) -> &[String] {
        match self {
            Self::Table { table, .. } => table.tags(),
            Self::Query(query) => &query.by,
        }
    }
}

/// Resolves a name in some inputs; `None` if none has it.
pub(crate) fn kind(inputs: &[Input<'_>], name: &Name) -> Option<Kind> {
    match name.kind {
        Some(Type::Tag) => Some(Kind::Tag),
        Some(Type::As(kind)) => Some(Kind::Field(kind)),
        Some(Type::Field) => found(inputs, &name.name).filter(|kind| *kind != Kind::Tag),
        None => found(inputs, &name.name),
    }
}

fn found(inputs: &[Input<'_>], name: &str) -> Option<Kind> {
    inputs.iter().filter_map(|input| input.kind(name)).min()
}

/// All fields of some inputs, by name.
pub(crate) fn fields(inputs: &[Input<'_>]) -> BTreeMap<String, Kind> {
    let mut fields = BTreeMap::new();
    for input in inputs {
        input.fields(&mut |name, kind| {
            fields
                .entry(name.to_owned())
                .and_modify(|known: &mut Kind| *known = kind.min(*known))
                .or_insert(kind);
        });
    }
    fields
}

/// All tags of some inputs, ascending.
pub(crate) fn tags(inputs: &[Input<'_>]) -> Vec<String> {
    let mut tags: Vec<String> = inputs.iter().flat_map(Input::tags).cloned().collect();
    tags.sort_unstable();
    tags.dedup();
    tags
}

/// Opens the selected measurements.
pub(crate) fn open<'s>(
    source: &'s dyn Source,
    wanted: &Measurement,
) -> Result<Vec<Input<'s>>, QueryError> {
    let policy = wanted.policy.as_deref();
    if let Some(policy) = policy {
        let known = source.policies().map_err(QueryError::Read)?;
        if !known.iter().any(|known| known.name == policy) {
            let names: Vec<&str> = known.iter().map(|known| known.name.as_str()).collect();
            return Err(QueryError::new(
                format!("there is no retention policy `{policy}`"),
                format!("there are: {}", names.join(", ")),
            ));
        }
    }
    let names = match &wanted.which {
        Which::Name(name) => vec![name.clone()],
        Which::Pattern(pattern) => {
            let mut names = source.measurements(policy).map_err(QueryError::Read)?;
            names.retain(|name| pattern.is_match(name));
            names
        }
    };
    let mut tables = Vec::with_capacity(names.len());
    for name in names {
        if let Some(table) = source.table(policy, &name).map_err(QueryError::Read)? {
            tables.push(Input::Table { name, table });
        }
    }
    Ok(tables)
}
