//! What a SELECT reads, judged from its text. An alert rule finds its chart and its series this way.

use std::ops::ControlFlow;

use datafusion::execution::context::SessionContext;
use datafusion::sql::parser::Statement;
use datafusion::sql::sqlparser::ast::{
    BinaryOperator, Expr, GroupByExpr, Ident, JoinConstraint, JoinOperator, Query, Select,
    SelectItem, SetExpr, TableFactor, Visit, Visitor, visit_expressions,
};
use tidewire_influxql::statement as influxql;
use tidewire_table::DATABASE;

use super::check::on_parser_stack;
use crate::TableSchema;
use crate::sql::limits;

const ACCUMULATING_FUNCTIONS: [&str; 5] = ["count", "sum", "integral", "increase", "time_in_state"];

/// How one SELECT of a statement reads one stored table. Names are as they were typed.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Outline {
    pub table: String,
    /// The table as FROM names it, with its alias.
    pub from: String,
    /// The columns whose values matter, which excludes those that are only counted.
    pub used_columns: Vec<String>,
    /// Those of them that it uses outside WHERE, and so to tell rows apart or to compute.
    pub shaping_columns: Vec<String>,
    /// The columns that it returns unchanged.
    pub outputs: Vec<OutputColumn>,
    pub has_wildcard: bool,
    pub is_grouped: bool,
    /// It counts or sums rows, so its values fall when rows merely stop coming.
    pub accumulates: bool,
    /// The parts of WHERE and ON that AND joins.
    pub conditions: Vec<OutlineCondition>,
    /// InfluxQL may name its tables with a regular expression.
    pattern: Option<influxql::Measurement>,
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
    /// One for each place where the statement names a table.
    pub fn of_sql(sql: &str) -> Vec<Self> {
        let outlines = on_parser_stack(|| {
            let mut tables = StoredTables::default();
            if let Ok(Statement::Statement(statement)) =
                limits::parse(&SessionContext::new().state(), sql)
            {
                let _ = statement.visit(&mut tables);
            }
            tables.outlines
        });
        outlines.unwrap_or_default()
    }

    pub fn of_influxql(text: &str) -> Vec<Self> {
        match tidewire_influxql::parse(text).unwrap_or_default().first() {
            Some(influxql::Statement::Select(select)) => outlines_influxql(select),
            _ => Vec::new(),
        }
    }

    pub fn has_pattern(&self) -> bool {
        self.pattern.is_some()
    }

    /// The outline for one table, if its pattern matches that.
    pub fn for_match(&self, schema: &TableSchema) -> Option<Self> {
        let pattern = self.pattern.as_ref()?;
        let (database, name) = match &schema.table {
            Some(table) => (&*table.database, &*table.name),
            None => (DATABASE, &*schema.name),
        };
        if database != pattern.database.as_deref().unwrap_or(DATABASE)
            || !pattern.which.matches(name)
        {
            return None;
        }
        Some(self.clone().with_table(pattern, name))
    }

    /// Reads the table of this name, in the database and retention policy of `measurement`.
    fn with_table(self, measurement: &influxql::Measurement, name: &str) -> Self {
        let parts = [measurement.database.as_deref(), measurement.policy.as_deref(), Some(name)];
        // `database..name` leaves the policy out.
        let quoted = parts
            .iter()
            .skip_while(|part| part.is_none())
            .map(|part| part.map(quote_influxql).unwrap_or_default());
        Self {
            table: Vec::from_iter(parts.into_iter().flatten()).join("."),
            from: Vec::from_iter(quoted).join("."),
            pattern: None,
            ..self
        }
    }

    /// Forgets the columns of a joined table, whose names begin with `qualifier`.
    fn leave_out(&mut self, qualifier: &str) {
        let is_own = |column: &String| {
            column.split_once('.').is_none_or(|(first, _)| !first.eq_ignore_ascii_case(qualifier))
        };
        self.used_columns.retain(is_own);
        self.shaping_columns.retain(is_own);
        self.outputs.retain(|output| is_own(&output.column));
        self.conditions.retain(|condition| condition.columns.iter().all(is_own));
    }
}

#[derive(Default)]
struct StoredTables {
    /// The names that WITH has defined.
    views: Vec<String>,
    outlines: Vec<Outline>,
}

impl Visitor for StoredTables {
    type Break = ();

    fn pre_visit_query(&mut self, query: &Query) -> ControlFlow<()> {
        let views = query.with.iter().flat_map(|with| &with.cte_tables);
        self.views.extend(views.map(|view| view.alias.name.value.to_lowercase()));
        self.add_body(&query.body, None);
        ControlFlow::Continue(())
    }
}

impl StoredTables {
    /// Returns the first SELECT of a union, which names the columns of the others.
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

    fn add_select(&mut self, select: &Select, naming: &Select) {
        let mut relations = Vec::new();
        for from in &select.from {
            relations.push(&from.relation);
            relations.extend(from.joins.iter().map(|join| &join.relation));
        }
        for relation in &relations {
            let Some(mut outline) = outline_sql(select, naming, relation) else { continue };
            for other in relations.iter().filter(|other| *other != relation) {
                outline.leave_out(qualifier(other).unwrap_or_default());
            }
            if !self.views.contains(&outline.table.to_lowercase()) {
                self.outlines.push(outline);
            }
        }
    }
}

fn qualifier(relation: &TableFactor) -> Option<&str> {
    match relation {
        TableFactor::Table { alias: Some(alias), .. }
        | TableFactor::Derived { alias: Some(alias), .. } => Some(&alias.name.value),
        TableFactor::Table { name, .. } => Some(&name.0.last()?.as_ident()?.value),
        _ => None,
    }
}

fn outline_sql(select: &Select, naming: &Select, relation: &TableFactor) -> Option<Outline> {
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
    for (item, named) in select.projection.iter().zip(&naming.projection) {
        let (SelectItem::UnnamedExpr(expr) | SelectItem::ExprWithAlias { expr, .. }) = item else {
            outline.has_wildcard = true;
            continue;
        };
        let alias = match named {
            SelectItem::ExprWithAlias { alias, .. } => Some(alias.value.clone()),
            SelectItem::UnnamedExpr(other) if other != expr => column_name(other),
            _ => None,
        };
        outline.outputs.extend(column_name(expr).map(|column| OutputColumn { column, alias }));
    }
    Some(outline)
}

fn conditions(select: &Select) -> Vec<OutlineCondition> {
    let mut conditions = Vec::new();
    let mut rest = Vec::from_iter(&select.selection);
    for join in select.from.iter().flat_map(|from| &from.joins) {
        use JoinOperator::{Inner, Join, Left, LeftOuter, Right, RightOuter};
        if let Join(how) | Inner(how) | Left(how) | LeftOuter(how) | Right(how) | RightOuter(how) =
            &join.join_operator
            && let JoinConstraint::On(condition) = how
        {
            rest.push(condition);
        }
    }
    while let Some(condition) = rest.pop() {
        match condition {
            Expr::Nested(inner) => rest.push(inner),
            Expr::BinaryOp { left, op: BinaryOperator::And, right } => {
                rest.extend([&**right, &**left])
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

fn is_call(expr: &Expr, function: &str) -> bool {
    matches!(expr, Expr::Function(call) if call.name.to_string().eq_ignore_ascii_case(function))
}

fn contains(part: &impl Visit, is_wanted: impl Fn(&Expr) -> bool) -> bool {
    visit_expressions(part, |expr| {
        if is_wanted(expr) { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
    })
    .is_break()
}

/// Unlike `count(*) FILTER (WHERE celsius > 90)`, it does not depend on any value.
fn is_plain_count(expr: &Expr) -> bool {
    is_call(expr, "count")
        && !contains(expr, |inner| matches!(inner, Expr::BinaryOp { .. } | Expr::Between { .. }))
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

fn outlines_influxql(select: &influxql::Select) -> Vec<Outline> {
    let outlines = select.from.iter().flat_map(|origin| match origin {
        influxql::Origin::Measurement(measurement) => {
            vec![outline_influxql(select, measurement)]
        }
        influxql::Origin::Select(inner) => outlines_influxql(inner),
    });
    outlines.collect()
}

fn outline_influxql(select: &influxql::Select, measurement: &influxql::Measurement) -> Outline {
    use influxql::{Expr, Op, Which};
    let selected = select.selected.iter().map(|it| &it.expr);
    let tags = select.group.iter().filter_map(Expr::as_name);
    let mut outline = Outline {
        accumulates: selected.clone().any(accumulates_influxql),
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
    match &measurement.which {
        Which::Name(name) => outline.with_table(measurement, name),
        Which::Pattern(_) => Outline { pattern: Some(measurement.clone()), ..outline },
    }
}

fn accumulates_influxql(expr: &influxql::Expr) -> bool {
    match expr {
        influxql::Expr::Call(function, _) => ACCUMULATING_FUNCTIONS.contains(&function.as_str()),
        influxql::Expr::Binary(_, left, right) => {
            accumulates_influxql(left) || accumulates_influxql(right)
        }
        _ => false,
    }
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
