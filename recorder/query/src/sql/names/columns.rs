//! Resolves paths to columns.

use std::collections::{HashMap, HashSet};
use std::ops::ControlFlow;

use datafusion::arrow::datatypes::Schema;
use datafusion::sql::sqlparser::ast::{
    AccessExpr, Expr, Ident, Query, Select, SelectItem, SetExpr, Statement, VisitMut, VisitorMut,
    visit_expressions,
};
use tidewire_qos::names::is_called;

use super::path::{Step, path, split_at_subscript, written};
use super::{TableColumns, Tables, alike, contains, members};
use crate::source::lists::list_type;
use crate::sql::macros::{name_among, plain_arguments};

/// Columns that one statement may get from [`members::whole`].
const MAX_EXPANDED_COLUMNS: usize = 50_000;

/// Longer paths are not searched for a member that a subquery has selected.
const MAX_PATH_STEPS: usize = 32;

/// Resolves the paths of a statement, and returns the hidden columns that it names.
pub(super) fn resolve(statement: &mut Statement, tables: &Tables<'_>) -> HashSet<String> {
    let mut columns = Columns::new(tables);
    let _ = statement.visit(&mut NameItems(&mut columns));
    let _ = statement.visit(&mut columns);
    columns.hidden
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Kind {
    Plain,
    /// JSON text that can be a list.
    List,
    Hidden,
}

struct Columns<'a> {
    tables: &'a Tables<'a>,
    columns: HashMap<&'a str, Kind>,
    /// The structs and arrays that are spread over columns, by their paths in lower case.
    members: HashMap<String, &'a str>,
    /// The select items that are named as they were written, so that outer queries find them by the same path. Each has the number of the
    /// first `SELECT` that has it.
    named: HashMap<String, usize>,
    /// Numbers each `SELECT`, the inner ones first. The addresses are only compared.
    selects: HashMap<*const Select, usize>,
    /// The aliases of unnested lists, in lower case.
    elements: HashSet<String>,
    /// One for each open query and `SELECT`.
    frames: Vec<Frame>,
    /// The expressions in `GROUP BY`, `HAVING` and `QUALIFY`, where aliases are in scope. They are only compared.
    after_grouping: HashSet<*const Expr>,
    hidden: HashSet<String>,
    expanded: usize,
}

#[derive(Clone, Copy, Default)]
struct Frame {
    /// It reads only tables.
    is_direct: bool,
    /// Aliases of columns are in scope.
    has_aliases: bool,
    select: usize,
}

/// What a path refers to, and its qualifier.
enum Target<'a> {
    Column(Option<Ident>, String),
    Member(Option<Ident>, &'a str, &'a Schema),
    /// A part of a whole member that a subquery has selected.
    Part(Option<Ident>, String, Vec<AccessExpr>),
}

impl<'a> Columns<'a> {
    fn new(tables: &'a Tables<'a>) -> Self {
        let (mut columns, mut members) = (HashMap::new(), HashMap::new());
        for (_, TableColumns { visible, all }) in &tables.columns {
            for field in &all.fields()[visible.fields().len()..] {
                columns.entry(field.name().as_str()).or_insert(Kind::Hidden);
            }
            for field in visible.fields() {
                let name = field.name().as_str();
                let kind = columns.entry(name).or_insert(Kind::Plain);
                if list_type(field).is_some() {
                    *kind = Kind::List;
                }
                let outer = name.match_indices(['.', '[']).map(|(at, _)| &name[..at]);
                members.extend(outer.map(|member| (member.to_lowercase(), member)));
            }
        }
        Self {
            tables,
            columns,
            members,
            named: HashMap::new(),
            selects: HashMap::new(),
            elements: HashSet::new(),
            frames: Vec::new(),
            after_grouping: HashSet::new(),
            hidden: HashSet::new(),
            expanded: 0,
        }
    }

    fn frame(&self, select: &Select) -> Frame {
        let is_direct = self.tables.is_direct(select);
        let select = self.selects.get(&std::ptr::from_ref(select)).copied().unwrap_or(usize::MAX);
        Frame { is_direct, has_aliases: !is_direct, select }
    }

    fn target(&self, expr: &Expr) -> Option<Target<'a>> {
        let path = path(expr)?;
        let Frame { is_direct, has_aliases, select } =
            self.frames.last().copied().unwrap_or_default();
        let is_named =
            |name: &String| !is_direct && self.named.get(name).is_some_and(|it| *it < select);
        let has_aliases = has_aliases || self.after_grouping.contains(&std::ptr::from_ref(expr));
        let find = |qualifier: Option<Ident>, table: Option<&'a TableColumns>, path: &[Step]| {
            let name = written(path);
            let is_exact = path.iter().any(|step| step.quoted);
            if !is_named(&name) {
                let mut outer = (1..path.len().min(MAX_PATH_STEPS))
                    .map(|end| (written(&path[..end]), &path[end..]));
                if let Some((member, rest)) = outer.rfind(|(member, _)| is_named(member)) {
                    return Some(Target::Part(
                        qualifier,
                        member,
                        rest.iter().map(Step::access).collect(),
                    ));
                }
            }
            if let Some(column) = self.column(&name, is_exact) {
                return Some(Target::Column(qualifier, column.to_owned()));
            }
            if is_named(&name) {
                return Some(Target::Column(qualifier, name));
            }
            let folded = name.to_lowercase();
            if has_aliases && self.tables.scope.columns.contains(&folded) {
                return None;
            }
            let member =
                *self.members.get(&folded).filter(|member| !is_exact || **member == name)?;
            let mut candidates =
                table.into_iter().chain(self.tables.columns.iter().map(|it| &it.1));
            let table = candidates.find(|table| members::has(&table.visible, member))?;
            Some(Target::Member(qualifier, member, &table.visible))
        };
        let [first, rest @ ..] = &path[..] else { return None };
        let scope = self.tables.scope;
        if rest.is_empty() {
            find(None, None, &path)
        } else if contains(&scope.aliases, first) || contains(&scope.common_tables, first) {
            let qualifier =
                if first.quoted { quoted(&first.text) } else { Ident::new(&first.text) };
            let table = scope.aliased.get(&first.text.to_lowercase()).and_then(|it| self.table(it));
            find(Some(qualifier), table.map(|it| &it.1), rest)
        } else {
            let table = self.table(&first.text);
            let qualified =
                table.and_then(|(name, table)| find(Some(quoted(name)), Some(table), rest));
            qualified.or_else(|| find(None, None, &path))
        }
    }

    fn table(&self, name: &str) -> Option<&'a (String, TableColumns)> {
        let all = &self.tables.columns;
        let exact = all.iter().find(|(own, _)| own == name);
        exact
            .or_else(|| all.iter().find(|(own, _)| is_called(own, name)))
            .or_else(|| all.iter().find(|(own, _)| alike(own, name)))
    }

    /// The column of this name, or else the only one that differs in case alone.
    fn column(&self, name: &str, is_exact: bool) -> Option<&'a str> {
        if let Some((column, _)) = self.columns.get_key_value(name) {
            return Some(column);
        }
        let mut found = self.columns.keys().filter(|column| !is_exact && alike(column, name));
        found.next().filter(|_| found.next().is_none()).copied()
    }

    /// Whether a path is a sequence, or a whole member.
    fn is_list(&self, expr: &Expr) -> bool {
        match self.target(expr) {
            Some(Target::Column(_, name)) => self.columns.get(&*name) == Some(&Kind::List),
            other => other.is_some(),
        }
    }

    /// Whether an expression becomes a call that was not written: a whole member, or an element of a list.
    fn is_rewritten(&self, expr: &Expr) -> bool {
        match (self.target(expr), expr) {
            (Some(Target::Member(..) | Target::Part(..)), _) => true,
            (None, Expr::CompoundFieldAccess { .. }) => {
                let mut expr = expr.clone();
                split_at_subscript(&mut expr);
                matches!(&expr, Expr::CompoundFieldAccess { root, .. } if self.is_list(root))
            }
            _ => false,
        }
    }

    /// Names the select items that would be rewritten as they were written. Returns the new names.
    fn name_items(&self, select: &mut Select) -> Vec<String> {
        let mut names = Vec::new();
        let own_name = |item: &SelectItem| match item {
            SelectItem::ExprWithAlias { alias, .. } => Some(alias.value.clone()),
            SelectItem::UnnamedExpr(expr) => path(expr).map(|path| written(&path)),
            _ => None,
        };
        let mut taken: HashSet<String> = select.projection.iter().filter_map(own_name).collect();
        for item in &mut select.projection {
            let SelectItem::UnnamedExpr(expr) = &*item else { continue };
            // A member of an element is named as a member of a topic is.
            if let Some([element, member @ ..]) = path(expr).as_deref()
                && !member.is_empty()
                && self.elements.contains(&element.text.to_lowercase())
            {
                let short = written(member);
                let name = if short.starts_with('[') || taken.contains(&short) {
                    expr.to_string()
                } else {
                    short
                };
                *item = SelectItem::ExprWithAlias { expr: expr.clone(), alias: quoted(&name) };
                taken.insert(name.clone());
                names.push(name);
                continue;
            }
            // The parts of a path are no paths of their own.
            let mut parts = HashSet::new();
            let search = visit_expressions(expr, |expr| {
                let is_part = parts.contains(&std::ptr::from_ref(expr));
                if !is_part && self.is_rewritten(expr) {
                    return ControlFlow::Break(());
                }
                if !is_part && path(expr).is_some() {
                    parts.extend(addresses(expr));
                }
                ControlFlow::Continue(())
            });
            // The `unnest` of a struct has several columns.
            if search.is_break() && !expr.to_string().to_lowercase().starts_with("unnest(") {
                let name = path(expr).map_or_else(|| expr.to_string(), |path| written(&path));
                *item = SelectItem::ExprWithAlias { expr: expr.clone(), alias: quoted(&name) };
                names.push(name);
            }
        }
        names
    }
}

fn quoted(name: &str) -> Ident {
    Ident::with_quote('"', name)
}

fn addresses(node: &impl datafusion::sql::sqlparser::ast::Visit) -> Vec<*const Expr> {
    let mut all = Vec::new();
    let _ = visit_expressions(node, |expr| {
        all.push(std::ptr::from_ref(expr));
        ControlFlow::<()>::Continue(())
    });
    all
}

/// Names select items, from the innermost query outwards, before their paths are resolved.
struct NameItems<'c, 'a>(&'c mut Columns<'a>);

impl VisitorMut for NameItems<'_, '_> {
    type Break = ();

    fn post_visit_select(&mut self, select: &mut Select) -> ControlFlow<()> {
        let columns = &mut *self.0;
        let number = columns.selects.len();
        columns.selects.insert(select, number);
        columns.frames = vec![columns.frame(select)];
        for name in columns.name_items(select) {
            columns.named.entry(name).or_insert(number);
        }
        for item in &select.projection {
            if let SelectItem::ExprWithAlias { expr: Expr::Function(call), alias } = item
                && name_among(call, &["unnest"]).is_some()
                && let Some([list]) = plain_arguments(call).as_deref()
                && (columns.is_list(list)
                    || path(list)
                        .is_some_and(|it| columns.elements.contains(&it[0].text.to_lowercase())))
            {
                columns.elements.insert(alias.value.to_lowercase());
            }
        }
        columns.frames.clear();
        ControlFlow::Continue(())
    }
}

impl VisitorMut for Columns<'_> {
    type Break = ();

    fn pre_visit_query(&mut self, query: &mut Query) -> ControlFlow<()> {
        let frame = match &*query.body {
            SetExpr::Select(select) => self.frame(select),
            _ => Frame { select: usize::MAX, ..Frame::default() },
        };
        self.frames.push(Frame { has_aliases: true, ..frame });
        ControlFlow::Continue(())
    }

    fn post_visit_query(&mut self, _: &mut Query) -> ControlFlow<()> {
        self.frames.pop();
        ControlFlow::Continue(())
    }

    fn pre_visit_select(&mut self, select: &mut Select) -> ControlFlow<()> {
        let frame = self.frame(select);
        self.frames.push(frame);
        if frame.is_direct {
            self.after_grouping.extend(addresses(&select.group_by));
            self.after_grouping.extend(addresses(&select.having));
            self.after_grouping.extend(addresses(&select.qualify));
            self.after_grouping.extend(addresses(&select.distinct));
        }
        ControlFlow::Continue(())
    }

    fn post_visit_select(&mut self, _: &mut Select) -> ControlFlow<()> {
        self.frames.pop();
        ControlFlow::Continue(())
    }

    fn pre_visit_expr(&mut self, expr: &mut Expr) -> ControlFlow<()> {
        let column = |qualifier: &Option<Ident>, name: &str| match qualifier {
            Some(qualifier) => Expr::CompoundIdentifier(vec![qualifier.clone(), quoted(name)]),
            None => Expr::Identifier(quoted(name)),
        };
        match self.target(expr) {
            Some(Target::Column(qualifier, name)) => {
                *expr = column(&qualifier, &name);
                if self.columns.get(&*name) == Some(&Kind::Hidden) {
                    self.hidden.insert(name);
                }
            }
            Some(Target::Member(qualifier, member, schema))
                if self.expanded < MAX_EXPANDED_COLUMNS =>
            {
                *expr = members::whole(schema, member, &mut |name| {
                    self.expanded += 1;
                    column(&qualifier, name)
                });
            }
            Some(Target::Part(qualifier, member, access_chain)) => {
                *expr = Expr::CompoundFieldAccess {
                    root: column(&qualifier, &member).into(),
                    access_chain,
                };
            }
            _ => split_at_subscript(expr),
        }
        ControlFlow::Continue(())
    }
}
