//! What a SELECT reads, judged from its text. An alert rule finds its chart and its series this way.

use std::ops::ControlFlow;

use datafusion::execution::context::SessionContext;
use datafusion::sql::parser::Statement;
use datafusion::sql::sqlparser::ast::{
    BinaryOperator, Expr, GroupByExpr, Ident, Query, Select, SelectItem, SetExpr, TableFactor,
    Visit, Visitor,
};
use tidewire_influxql::statement as influxql;

use super::check::on_parser_stack;
use crate::sql::limits;

/// The first part of a statement that reads a stored table. Names are as they were typed.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Outline {
    pub table: String,
    /// The table as FROM names it, with its alias.
    pub from: String,
    /// The columns whose values matter, which excludes those that are only counted.
    pub used_columns: Vec<String>,
    /// The columns that it returns unchanged.
    pub outputs: Vec<OutputColumn>,
    pub has_wildcard: bool,
    pub is_grouped: bool,
    /// The parts of WHERE that AND joins.
    pub conditions: Vec<OutlineCondition>,
}

#[derive(Clone, Debug, PartialEq)]
pub struct OutputColumn {
    pub column: String,
    pub alias: Option<String>,
}

#[derive(Clone, Debug, PartialEq)]
pub struct OutlineCondition {
    pub text: String,
    pub columns: Vec<String>,
    /// The string, if it has the form `column = 'string'`.
    pub equals: Option<String>,
}

impl Outline {
    pub fn of_sql(sql: &str) -> Option<Self> {
        let outline = on_parser_stack(|| {
            let Ok(Statement::Statement(statement)) =
                limits::parse(&SessionContext::new().state(), sql)
            else {
                return None;
            };
            statement.visit(&mut FirstTable::default()).break_value()
        });
        outline.ok()?
    }

    pub fn of_influxql(text: &str) -> Option<Self> {
        let statements = tidewire_influxql::parse(text).ok()?;
        let influxql::Statement::Select(select) = statements.first()? else { return None };
        outline_influxql(select)
    }
}

#[derive(Default)]
struct FirstTable {
    /// The names that WITH has defined.
    views: Vec<String>,
}

impl Visitor for FirstTable {
    type Break = Outline;

    fn pre_visit_query(&mut self, query: &Query) -> ControlFlow<Outline> {
        let views = query.with.iter().flat_map(|with| &with.cte_tables);
        self.views.extend(views.map(|view| view.alias.name.value.to_lowercase()));
        if let SetExpr::Select(select) = &*query.body
            && let Some(outline) = outline_sql(select)
            && !self.views.contains(&outline.table.to_lowercase())
        {
            return ControlFlow::Break(outline);
        }
        ControlFlow::Continue(())
    }
}

fn outline_sql(select: &Select) -> Option<Outline> {
    let relation = &select.from.first()?.relation;
    let TableFactor::Table { name, args: None, .. } = relation else { return None };
    let parts: Vec<&str> =
        name.0.iter().filter_map(|part| Some(&*part.as_ident()?.value)).collect();
    let has_no_groups =
        matches!(&select.group_by, GroupByExpr::Expressions(keys, _) if keys.is_empty());
    let mut outline = Outline {
        table: parts.join("."),
        from: relation.to_string(),
        used_columns: used_columns(select),
        is_grouped: !has_no_groups || select.distinct.is_some(),
        ..Outline::default()
    };
    for item in &select.projection {
        let (expr, alias) = match item {
            SelectItem::UnnamedExpr(expr) => (expr, None),
            SelectItem::ExprWithAlias { expr, alias } => (expr, Some(alias.value.clone())),
            _ => {
                outline.has_wildcard = true;
                continue;
            }
        };
        outline.outputs.extend(column_name(expr).map(|column| OutputColumn { column, alias }));
    }
    let mut rest = Vec::from_iter(&select.selection);
    while let Some(condition) = rest.pop() {
        match condition {
            Expr::Nested(inner) => rest.push(inner),
            Expr::BinaryOp { left, op: BinaryOperator::And, right } => {
                rest.extend([&**right, &**left])
            }
            other => outline.conditions.push(OutlineCondition {
                text: other.to_string(),
                columns: used_columns(other),
                equals: compared_string(other),
            }),
        }
    }
    Some(outline)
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

fn compared_string(condition: &Expr) -> Option<String> {
    let Expr::BinaryOp { left, op: BinaryOperator::Eq, right } = condition else { return None };
    let Expr::Value(value) = &**right else { return None };
    column_name(left).and(value.clone().into_string())
}

fn used_columns(part: &impl Visit) -> Vec<String> {
    let mut used = UsedColumns::default();
    let _ = part.visit(&mut used);
    used.names
}

#[derive(Default)]
struct UsedColumns {
    names: Vec<String>,
    enclosing_counts: usize,
}

fn is_count(expr: &Expr) -> bool {
    matches!(expr, Expr::Function(call) if call.name.to_string().eq_ignore_ascii_case("count"))
}

impl Visitor for UsedColumns {
    type Break = ();

    fn pre_visit_expr(&mut self, expr: &Expr) -> ControlFlow<()> {
        self.enclosing_counts += usize::from(is_count(expr));
        if self.enclosing_counts == 0 {
            self.names.extend(column_name(expr));
        }
        ControlFlow::Continue(())
    }

    fn post_visit_expr(&mut self, expr: &Expr) -> ControlFlow<()> {
        self.enclosing_counts -= usize::from(is_count(expr));
        ControlFlow::Continue(())
    }
}

fn outline_influxql(select: &influxql::Select) -> Option<Outline> {
    use influxql::{Expr, Op, Origin, Which};
    let measurement = match select.from.first()? {
        Origin::Measurement(measurement) => measurement,
        Origin::Select(inner) => return outline_influxql(inner),
    };
    let Which::Name(name) = &measurement.which else { return None };
    let parts = [measurement.database.as_deref(), measurement.policy.as_deref(), Some(name)];
    // `database..name` leaves the policy out.
    let quoted = parts
        .iter()
        .skip_while(|part| part.is_none())
        .map(|part| part.map(quote_influxql).unwrap_or_default());
    let selected = select.selected.iter().map(|it| &it.expr);
    let tags = select.group.iter().filter_map(Expr::as_name);
    let mut outline = Outline {
        table: Vec::from_iter(parts.into_iter().flatten()).join("."),
        from: Vec::from_iter(quoted).join("."),
        used_columns: selected.chain(&select.condition).flat_map(influxql_columns).collect(),
        outputs: tags.map(|tag| OutputColumn { column: tag.name.clone(), alias: None }).collect(),
        has_wildcard: select.group.iter().any(|key| matches!(key, Expr::Star(_))),
        ..Outline::default()
    };
    let mut rest = Vec::from_iter(&select.condition);
    while let Some(condition) = rest.pop() {
        let equals = match condition {
            Expr::Binary(Op::And, left, right) => {
                rest.extend([&**right, &**left]);
                continue;
            }
            Expr::Binary(Op::Equal, _, right)
                if let Expr::Literal(influxql::Literal::Text(text)) = &**right =>
            {
                Some(text.clone())
            }
            _ => None,
        };
        outline.conditions.push(OutlineCondition {
            text: condition.to_string(),
            columns: influxql_columns(condition),
            equals,
        });
    }
    Some(outline)
}

/// A name as InfluxQL takes it, whatever its characters are.
pub fn quote_influxql(name: &str) -> String {
    format!("\"{}\"", name.replace('\\', "\\\\").replace('"', "\\\""))
}

fn influxql_columns(expr: &influxql::Expr) -> Vec<String> {
    match expr {
        influxql::Expr::Name(name) => vec![name.name.clone()],
        influxql::Expr::Call(function, arguments) if function != "count" => {
            arguments.iter().flat_map(influxql_columns).collect()
        }
        influxql::Expr::Binary(_, left, right) => {
            [influxql_columns(left), influxql_columns(right)].concat()
        }
        _ => Vec::new(),
    }
}
