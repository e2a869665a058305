//! Builds the [`Outline`]s of a SQL statement from its syntax tree: one for each stored table that
//! one of its SELECTs reads, in joins, unions and subqueries too.

use std::ops::ControlFlow;

use datafusion::execution::context::SessionContext;
use datafusion::sql::parser::Statement;
use datafusion::sql::sqlparser::ast::{
    BinaryOperator, Distinct, Expr, GroupByExpr, Ident, JoinConstraint, JoinOperator, Query,
    Select, SelectItem, SetExpr, TableFactor, Visit, Visitor,
};

use super::{
    ACCUMULATING_FUNCTIONS, DetailColumn, Outline, OutlineCondition, OutputColumn,
    PICKING_FUNCTIONS,
};
use crate::engine::check::on_parser_stack;
use crate::sql::limits;
use crate::sql::walk::{self, visit_expressions};

impl Outline {
    /// Returns an outline for each place where the statement names a table, and none if it is
    /// invalid.
    pub fn of_sql(sql: &str) -> Vec<Self> {
        let outlines = on_parser_stack(|| {
            let mut collector = OutlineCollector::default();
            if let Ok(Statement::Statement(statement)) =
                limits::parse(&SessionContext::new().state(), sql)
            {
                let _ = walk::visit(&statement, &mut collector);
            }
            collector.finish()
        });
        outlines.unwrap_or_default()
    }

    /// Forgets the columns of a joined table, whose names begin with `qualifier`.
    fn forget_joined_table(&mut self, qualifier: &str) {
        let is_kept = |column: &String| {
            column.split_once('.').is_none_or(|(first, _)| !first.eq_ignore_ascii_case(qualifier))
        };
        self.used_columns.retain(is_kept);
        self.shaping_columns.retain(is_kept);
        self.outputs.retain(|output| is_kept(&output.column));
        self.conditions.retain(|condition| condition.columns.iter().all(is_kept));
    }
}

/// Visits each query of a statement, and outlines the stored tables in its FROM.
#[derive(Default)]
struct OutlineCollector {
    /// The names that WITH has defined, in lower case. They are no stored tables.
    views: Vec<String>,
    outlines: Vec<Outline>,
    /// The columns that any SELECT groups by or makes distinct.
    key_columns: Vec<String>,
}

impl Visitor for OutlineCollector {
    type Break = ();

    fn pre_visit_query(&mut self, query: &Query) -> ControlFlow<()> {
        let views = query.with.iter().flat_map(|with| &with.cte_tables);
        self.views.extend(views.map(|view| view.alias.name.value.to_lowercase()));
        self.add_body(&query.body, None);
        ControlFlow::Continue(())
    }
}

impl OutlineCollector {
    fn finish(mut self) -> Vec<Outline> {
        for outline in &mut self.outlines {
            // An outer SELECT may group by what is a detail to an inner one.
            outline.details.retain(|detail| !self.key_columns.contains(&detail.name));
            outline.key_columns.clone_from(&self.key_columns);
        }
        self.outlines
    }

    /// Adds a SELECT, or all SELECTs of a union. The first of a union names the columns of the
    /// others: it is passed as `first` once it is known, and returned.
    fn add_body<'a>(&mut self, body: &'a SetExpr, first: Option<&'a Select>) -> Option<&'a Select> {
        match body {
            SetExpr::Select(select) => {
                self.add_select(select, first.unwrap_or(select));
                first.or(Some(select))
            }
            SetExpr::SetOperation { left, right, .. } => {
                let first = self.add_body(left, first);
                self.add_body(right, first)
            }
            _ => first,
        }
    }

    /// The columns of the result have the names that `naming_select` gives them.
    fn add_select(&mut self, select: &Select, naming_select: &Select) {
        self.key_columns.extend(keys(select).into_iter().flat_map(used_columns));
        let mut relations = Vec::new();
        for from in &select.from {
            relations.push(&from.relation);
            relations.extend(from.joins.iter().map(|join| &join.relation));
        }

        for relation in &relations {
            let Some(mut outline) = outline_of_table(select, naming_select, relation) else {
                continue;
            };
            for other in relations.iter().filter(|other| *other != relation) {
                outline.forget_joined_table(qualifier(other).unwrap_or_default());
            }
            if !self.views.contains(&outline.table.to_lowercase()) {
                self.outlines.push(outline);
            }
        }
    }
}

/// What stands before the dot in the columns of a relation: its alias, or else its name.
fn qualifier(relation: &TableFactor) -> Option<&str> {
    match relation {
        TableFactor::Table { alias: Some(alias), .. }
        | TableFactor::Derived { alias: Some(alias), .. } => Some(&alias.name.value),
        TableFactor::Table { name, .. } => Some(&name.0.last()?.as_ident()?.value),
        _ => None,
    }
}

/// Returns `None` for a relation that is no plain table, such as a subquery or a table function.
fn outline_of_table(
    select: &Select,
    naming_select: &Select,
    relation: &TableFactor,
) -> Option<Outline> {
    let TableFactor::Table { name, args: None, .. } = relation else { return None };
    let parts: Vec<&str> =
        name.0.iter().filter_map(|part| Some(&*part.as_ident()?.value)).collect();
    let has_no_groups =
        matches!(&select.group_by, GroupByExpr::Expressions(keys, _) if keys.is_empty());
    let mut outline = Outline {
        table: parts.join("."),
        from: relation.to_string(),
        used_columns: used_columns(select),
        shaping_columns: used_columns(&Select { selection: None, ..select.clone() }),
        is_grouped: !has_no_groups || select.distinct.is_some(),
        accumulates: contains(select, |expr| {
            ACCUMULATING_FUNCTIONS.iter().any(|name| is_call(expr, name))
        }),
        conditions: conditions(select),
        ..Outline::default()
    };

    let keys = keys(select);
    for (item, naming_item) in select.projection.iter().zip(&naming_select.projection) {
        let (SelectItem::UnnamedExpr(expr) | SelectItem::ExprWithAlias { expr, .. }) = item else {
            outline.has_wildcard = true;
            continue;
        };
        let alias = match naming_item {
            SelectItem::ExprWithAlias { alias, .. } => Some(alias.value.clone()),
            SelectItem::UnnamedExpr(other) if other != expr => column_name(other),
            _ => None,
        };
        if !keys.contains(&expr) {
            outline.details.push(detail(expr, alias.clone()));
        }
        outline.outputs.extend(column_name(expr).map(|column| OutputColumn { column, alias }));
    }
    Some(outline)
}

fn detail(expr: &Expr, alias: Option<String>) -> DetailColumn {
    let own_name = match expr {
        Expr::Identifier(name) => name.value.clone(),
        Expr::CompoundIdentifier(parts) if let Some(name) = parts.last() => name.value.clone(),
        other => other.to_string(),
    };
    DetailColumn {
        name: alias.unwrap_or(own_name),
        columns: used_columns(expr),
        is_picked: is_picked(expr),
    }
}

fn is_picked(expr: &Expr) -> bool {
    contains(expr, |inner| PICKING_FUNCTIONS.iter().any(|name| is_call(inner, name)))
}

/// The expressions that a SELECT groups by or makes distinct.
fn keys(select: &Select) -> Vec<&Expr> {
    let selected = select.projection.iter().filter_map(selected_expr);
    let written = match (&select.distinct, &select.group_by) {
        (Some(Distinct::On(keys)), _) => keys,
        (Some(Distinct::Distinct), _) | (_, GroupByExpr::All(_)) => {
            return selected.filter(|expr| !is_picked(expr)).collect();
        }
        (_, GroupByExpr::Expressions(keys, _)) => keys,
    };
    written.iter().map(|key| selected_by(key, select).unwrap_or(key)).collect()
}

/// The selected expression that a key names by its position or its alias.
fn selected_by<'a>(key: &Expr, select: &'a Select) -> Option<&'a Expr> {
    let text = key.to_string();
    if let Ok(position) = text.parse::<usize>() {
        return selected_expr(select.projection.get(position.checked_sub(1)?)?);
    }
    select.projection.iter().find_map(|item| match item {
        SelectItem::ExprWithAlias { expr, alias } if alias.to_string() == text => Some(expr),
        _ => None,
    })
}

fn selected_expr(item: &SelectItem) -> Option<&Expr> {
    match item {
        SelectItem::UnnamedExpr(expr) | SelectItem::ExprWithAlias { expr, .. } => Some(expr),
        _ => None,
    }
}

/// Splits WHERE and the ON of joins at their ANDs.
fn conditions(select: &Select) -> Vec<OutlineCondition> {
    let mut conditions = Vec::new();
    let mut pending = Vec::from_iter(&select.selection);
    for join in select.from.iter().flat_map(|from| &from.joins) {
        use JoinOperator::{Inner, Join, Left, LeftOuter, Right, RightOuter};
        if let Join(constraint)
        | Inner(constraint)
        | Left(constraint)
        | LeftOuter(constraint)
        | Right(constraint)
        | RightOuter(constraint) = &join.join_operator
            && let JoinConstraint::On(condition) = constraint
        {
            pending.push(condition);
        }
    }

    while let Some(condition) = pending.pop() {
        match condition {
            Expr::Nested(inner) => pending.push(inner),
            Expr::BinaryOp { left, op: BinaryOperator::And, right } => {
                pending.extend([&**right, &**left])
            }
            other => conditions.push(OutlineCondition {
                text: other.to_string(),
                columns: used_columns(other),
                equals: compared_string(other),
            }),
        }
    }
    conditions
}

/// A name with dots is a member of a struct, or has its table in front.
fn column_name(expr: &Expr) -> Option<String> {
    let parts: &[Ident] = match expr {
        Expr::Identifier(name) => std::slice::from_ref(name),
        Expr::CompoundIdentifier(parts) => parts,
        _ => return None,
    };
    Some(Vec::from_iter(parts.iter().map(|part| &*part.value)).join("."))
}

/// The string in a condition of the form `column = 'string'`.
fn compared_string(condition: &Expr) -> Option<String> {
    let Expr::BinaryOp { left, op: BinaryOperator::Eq, right } = condition else { return None };
    let Expr::Value(value) = &**right else { return None };
    if column_name(left).is_some() { value.clone().into_string() } else { None }
}

fn is_call(expr: &Expr, function: &str) -> bool {
    matches!(expr, Expr::Function(call) if call.name.to_string().eq_ignore_ascii_case(function))
}

fn contains(part: &impl Visit, is_wanted: impl Fn(&Expr) -> bool) -> bool {
    visit_expressions(part, |expr| {
        if is_wanted(expr) { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
    })
    .is_break()
}

/// Whether this is a count that depends on no value, unlike `count(*) FILTER (WHERE celsius > 90)`.
fn is_plain_count(expr: &Expr) -> bool {
    is_call(expr, "count")
        && !contains(expr, |inner| matches!(inner, Expr::BinaryOp { .. } | Expr::Between { .. }))
}

fn used_columns(part: &impl Visit) -> Vec<String> {
    let mut used = UsedColumns::default();
    let _ = walk::visit(part, &mut used);
    used.names
}

/// Collects the columns whose values matter, which excludes those inside a plain `count()`.
#[derive(Default)]
struct UsedColumns {
    names: Vec<String>,
    /// How many plain counts surround the expression that is being visited.
    enclosing_counts: usize,
}

impl Visitor for UsedColumns {
    type Break = ();

    fn pre_visit_expr(&mut self, expr: &Expr) -> ControlFlow<()> {
        self.enclosing_counts += usize::from(is_plain_count(expr));
        if self.enclosing_counts == 0 {
            self.names.extend(column_name(expr));
        }
        ControlFlow::Continue(())
    }

    fn post_visit_expr(&mut self, expr: &Expr) -> ControlFlow<()> {
        self.enclosing_counts -= usize::from(is_plain_count(expr));
        ControlFlow::Continue(())
    }
}
