//! Chooses the columns of a statement that can be bundled: those of a `*` that it never names, or those that only its select list does.

use std::collections::HashMap;
use std::ops::ControlFlow;
use std::sync::Arc;

use datafusion::arrow::datatypes::Field;
use datafusion::catalog::information_schema::INFORMATION_SCHEMA;
use datafusion::sql::parser::Statement;
use datafusion::sql::sqlparser::ast::{
    self, Distinct, Expr, Ident, OrderBy, OrderByKind, Query, Select, SelectItem, SetExpr, Value,
    Visit, Visitor, visit_expressions,
};
use datafusion::sql::sqlparser::dialect::GenericDialect;
use datafusion::sql::sqlparser::keywords::Keyword;
use datafusion::sql::sqlparser::tokenizer::{Token, Tokenizer};

use super::bundle::Bundle;
use crate::source::lists::list_type;
use crate::source::{Role, TableSource};
use crate::sql::names;
use crate::sql::syntax::nodes::{folded, literal};

/// With fewer columns, the lookups take less than a millisecond.
const MIN_WIDE_COLUMNS: usize = 256;
const MIN_MEMBERS: usize = 2;

/// The bundles of a statement, by the name of their table.
#[derive(Default)]
pub(crate) struct Bundles(HashMap<String, Vec<Bundle>>);

impl Bundles {
    pub fn of(&self, table: &dyn TableSource) -> Vec<Bundle> {
        self.0.get(table.name()).cloned().unwrap_or_default()
    }
}

/// Returns the bundles, and the statement to plan with them. `None` if there are none. The statement's names must be resolved.
pub(crate) fn choose_bundles(
    statement: &Statement,
    tables: &[Arc<dyn TableSource>],
) -> Option<(Bundles, Statement)> {
    let is_wide = |table: &&Arc<dyn TableSource>| table.schema().fields().len() >= MIN_WIDE_COLUMNS;
    let wide_tables: Vec<_> = tables.iter().filter(is_wide).collect();
    if wide_tables.is_empty() {
        return None;
    }
    let mut statement = statement.clone();
    let ast::Statement::Query(query) = names::inner(&mut statement)? else { return None };
    let usage = ColumnUsage::of(query)?;
    let mut by_table = HashMap::new();
    for table in wide_tables {
        let bundles = if usage.has_wildcard {
            bundle_unnamed(&**table, &usage)
        } else {
            bundle_listed(&**table, &usage, query)
        };
        if !bundles.is_empty() {
            by_table.insert(table.name().to_owned(), bundles);
        }
    }
    (!by_table.is_empty()).then_some((Bundles(by_table), statement))
}

/// Bundles the runs of columns that only a `*` can select.
fn bundle_unnamed(table: &dyn TableSource, usage: &ColumnUsage) -> Vec<Bundle> {
    let schema = table.schema();
    let unnamed = (0..schema.fields().len()).filter(|at| {
        let field = schema.field(*at);
        can_be_member(field, table.role_at(*at)) && usage.mentions_of(field.name()) == 0
    });
    let members: Vec<usize> = unnamed.skip(usage.last_position).collect();
    let runs = members.chunk_by(|one, next| one + 1 == *next);
    runs.filter(|run| run.len() >= MIN_MEMBERS).map(|run| Bundle::of(&schema, run)).collect()
}

/// Bundles the runs of columns that only the outermost select list names, and puts the bundles into that list.
fn bundle_listed(table: &dyn TableSource, usage: &ColumnUsage, query: &mut Query) -> Vec<Bundle> {
    let SetExpr::Select(select) = &mut *query.body else { return Vec::new() };
    // The keys of `DISTINCT ON` may be positions too.
    if select.projection.len() < MIN_WIDE_COLUMNS
        || matches!(select.distinct, Some(Distinct::On(_)))
    {
        return Vec::new();
    }
    let schema = table.schema();
    let mut candidates = HashMap::new();
    for (at, field) in schema.fields().iter().enumerate() {
        if can_be_member(field, table.role_at(at)) && usage.mentions_of(field.name()) == 1 {
            candidates.insert(field.name().as_str(), at);
        }
    }
    let items = select.projection.split_off(usage.last_position.min(select.projection.len()));
    let items: Vec<ListedItem> =
        items.into_iter().map(|item| ListedItem::of(item, &candidates)).collect();
    // Without a qualifier, a name may be ambiguous among several tables, which the planner has to see.
    let has_one_relation = matches!(&select.from[..], [from] if from.joins.is_empty());
    let mut bundles = Vec::new();
    for run in items.chunk_by(ListedItem::goes_with) {
        if run.len() < MIN_MEMBERS || (run[0].qualifier.is_empty() && !has_one_relation) {
            select.projection.extend(run.iter().map(|listed| listed.item.clone()));
            continue;
        }
        let members: Vec<usize> = run.iter().filter_map(|listed| listed.member).collect();
        let bundle = Bundle::of(&schema, &members);
        select.projection.push(item_for(&bundle, &run[0].qualifier));
        bundles.push(bundle);
    }
    bundles
}

/// An item of a select list.
struct ListedItem {
    item: SelectItem,
    qualifier: Vec<Ident>,
    /// The index of the column that it is, if that can be bundled.
    member: Option<usize>,
}

impl ListedItem {
    fn of(item: SelectItem, candidates: &HashMap<&str, usize>) -> Self {
        let mut qualifier = match &item {
            SelectItem::UnnamedExpr(Expr::Identifier(name)) => vec![name.clone()],
            SelectItem::UnnamedExpr(Expr::CompoundIdentifier(parts)) => parts.clone(),
            _ => Vec::new(),
        };
        let name = qualifier.pop();
        let member = name.and_then(|name| candidates.get(folded(&name).as_str()).copied());
        Self { item, qualifier, member }
    }

    fn goes_with(&self, next: &Self) -> bool {
        self.member.is_some() && next.member.is_some() && self.qualifier == next.qualifier
    }
}

fn item_for(bundle: &Bundle, qualifier: &[Ident]) -> SelectItem {
    let name = Ident::with_quote('"', bundle.field.name());
    if qualifier.is_empty() {
        return SelectItem::UnnamedExpr(Expr::Identifier(name));
    }
    SelectItem::UnnamedExpr(Expr::CompoundIdentifier([qualifier, &[name]].concat()))
}

/// Later steps of planning look for times, tags and lists, even if the statement does not name them.
fn can_be_member(field: &Field, role: Role) -> bool {
    // A name with these characters may not come back from the statement's text as it is.
    let is_plain_name = !field.name().contains(['"', '\\']);
    matches!(role, Role::Field | Role::Derived) && list_type(field).is_none() && is_plain_name
}

/// How a query may refer to columns.
#[derive(Default)]
struct ColumnUsage {
    /// How often it has each word, in lower case. Not all words are names of columns, which does no harm.
    mentions: HashMap<String, usize>,
    has_wildcard: bool,
    /// The highest position by which it sorts, as in `ORDER BY 3`. No bundle may come before it.
    last_position: usize,
}

impl ColumnUsage {
    /// `None` if the query depends on the names of columns that it does not mention.
    fn of(query: &Query) -> Option<Self> {
        let mut usage = Self::default();
        query.visit(&mut usage).continue_value()?;
        for token in Tokenizer::new(&GenericDialect, &query.to_string()).tokenize().ok()? {
            let Token::Word(word) = token else { continue };
            if word.keyword == Keyword::NATURAL {
                return None;
            }
            *usage.mentions.entry(word.value.to_lowercase()).or_default() += 1;
        }
        (usage.mentions_of(INFORMATION_SCHEMA) == 0).then_some(usage)
    }

    fn mentions_of(&self, name: &str) -> usize {
        self.mentions.get(&name.to_lowercase()).copied().unwrap_or_default()
    }
}

impl Visitor for ColumnUsage {
    type Break = ();

    fn pre_visit_query(&mut self, query: &Query) -> ControlFlow<()> {
        // These have select lists and orders of their own.
        if !query.pipe_operators.is_empty() {
            return ControlFlow::Break(());
        }
        if let Some(OrderBy { kind: OrderByKind::Expressions(keys), .. }) = &query.order_by {
            let positions = keys.iter().filter_map(|key| position_in(&key.expr));
            self.last_position = positions.fold(self.last_position, usize::max);
        }
        ControlFlow::Continue(())
    }

    fn pre_visit_select(&mut self, select: &Select) -> ControlFlow<()> {
        self.has_wildcard |= select.projection.iter().any(|item| {
            matches!(item, SelectItem::Wildcard(_) | SelectItem::QualifiedWildcard(..))
        });
        ControlFlow::Continue(())
    }
}

/// The number in a sort key that names no column.
fn position_in(key: &Expr) -> Option<usize> {
    let mut position = None;
    let search = visit_expressions(key, |part| {
        if matches!(part, Expr::Identifier(_) | Expr::CompoundIdentifier(_)) {
            return ControlFlow::Break(());
        }
        if let Some(Value::Number(digits, _)) = literal(part) {
            position = position.max(digits.parse().ok());
        }
        ControlFlow::Continue(())
    });
    search.continue_value().and(position)
}
