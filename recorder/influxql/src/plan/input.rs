//! Opens what a `SELECT` reads, measurements and subqueries, and resolves names in these inputs.

use std::collections::BTreeMap;

use crate::error::QueryError;
use crate::plan::SelectPlan;
use crate::source::{Source, Table};
use crate::statement::{Measurement, Name, Type, Which};
use crate::value::FieldType;

/// What a name refers to. If the inputs disagree, the least kind wins: a field before a tag, and a
/// float before an integer.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) enum ColumnKind {
    Field(FieldType),
    Tag,
}

impl ColumnKind {
    pub fn field_type(self) -> FieldType {
        match self {
            Self::Field(kind) => kind,
            Self::Tag => FieldType::String,
        }
    }
}

/// One measurement or subquery of FROM.
pub(crate) enum Input<'s> {
    Table { name: String, table: Box<dyn Table + 's> },
    Subquery(Box<SelectPlan<'s>>),
}

impl Input<'_> {
    /// Resolves a name. A field takes precedence over a tag.
    fn kind_of(&self, name: &str) -> Option<ColumnKind> {
        if let Some(kind) = self.kind_of_field(name) {
            return Some(kind);
        }
        self.tags().iter().any(|tag| tag == name).then_some(ColumnKind::Tag)
    }

    /// The fields of a subquery are its columns, including those that select a tag.
    fn kind_of_field(&self, name: &str) -> Option<ColumnKind> {
        match self {
            Self::Table { table, .. } => {
                let fields = table.fields();
                let index = fields.binary_search_by(|field| field.name.as_str().cmp(name)).ok()?;
                Some(ColumnKind::Field(fields[index].kind))
            }
            Self::Subquery(plan) => plan.columns.iter().find(|column| column.name == name)?.kind,
        }
    }

    fn visit_fields(&self, visit: &mut impl FnMut(&str, ColumnKind)) {
        match self {
            Self::Table { table, .. } => {
                for field in table.fields() {
                    visit(&field.name, ColumnKind::Field(field.kind));
                }
            }
            Self::Subquery(plan) => {
                for column in &plan.columns {
                    visit(&column.name, column.kind.unwrap_or(ColumnKind::Tag));
                }
            }
        }
    }

    /// Adds the tags that an outer query can group by: those of stored rows, through all
    /// subqueries.
    pub fn collect_stored_tags(&self, tags: &mut Vec<String>) {
        match self {
            Self::Table { table, .. } => tags.extend_from_slice(table.tags()),
            Self::Subquery(plan) => {
                for input in &plan.inputs {
                    input.collect_stored_tags(tags);
                }
            }
        }
    }

    fn tags(&self) -> &[String] {
        match self {
            Self::Table { table, .. } => table.tags(),
            Self::Subquery(plan) => &plan.group_tags,
        }
    }
}

/// Resolves a name in some inputs; `None` if none has it.
pub(crate) fn resolve_name(inputs: &[Input<'_>], name: &Name) -> Option<ColumnKind> {
    match name.kind {
        Some(Type::Tag) => Some(ColumnKind::Tag),
        Some(Type::As(kind)) => Some(ColumnKind::Field(kind)),
        Some(Type::Field) => {
            prevailing_kind(inputs, &name.name).filter(|kind| *kind != ColumnKind::Tag)
        }
        None => prevailing_kind(inputs, &name.name),
    }
}

fn prevailing_kind(inputs: &[Input<'_>], name: &str) -> Option<ColumnKind> {
    inputs.iter().filter_map(|input| input.kind_of(name)).min()
}

/// All fields of some inputs, by name.
pub(crate) fn all_fields(inputs: &[Input<'_>]) -> BTreeMap<String, ColumnKind> {
    let mut fields = BTreeMap::new();
    for input in inputs {
        input.visit_fields(&mut |name, kind| {
            fields
                .entry(name.to_owned())
                .and_modify(|known: &mut ColumnKind| *known = kind.min(*known))
                .or_insert(kind);
        });
    }
    fields
}

/// All tags of some inputs, ascending.
pub(crate) fn all_tags(inputs: &[Input<'_>]) -> Vec<String> {
    let mut tags: Vec<String> = inputs.iter().flat_map(Input::tags).cloned().collect();
    tags.sort_unstable();
    tags.dedup();
    tags
}

/// Opens the measurements that a name or pattern selects. An unknown name selects none.
pub(crate) fn open_measurements<'s>(
    source: &'s dyn Source,
    wanted: &Measurement,
) -> Result<Vec<Input<'s>>, QueryError> {
    let policy = wanted.policy.as_deref();
    if let Some(policy) = policy {
        require_policy(source, policy)?;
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

fn require_policy(source: &dyn Source, name: &str) -> Result<(), QueryError> {
    let policies = source.policies().map_err(QueryError::Read)?;
    if policies.iter().any(|policy| policy.name == name) {
        return Ok(());
    }
    let names: Vec<&str> = policies.iter().map(|policy| policy.name.as_str()).collect();
    Err(QueryError::new(
        format!("there is no retention policy `{name}`"),
        format!("there are: {}", names.join(", ")),
    ))
}
