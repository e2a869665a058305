//! Builds the [`Outline`]s of an InfluxQL statement from its syntax tree: one for each measurement
//! or pattern that it reads, in subqueries too.

use tidewire_influxql::statement::{
    Expr, Literal, Measurement, Op, Origin, Select, Selected, Statement, Which,
};

use super::{
    ACCUMULATING_FUNCTIONS, DetailColumn, Outline, OutlineCondition, OutputColumn,
    PICKING_FUNCTIONS,
};

impl Outline {
    /// Returns the outlines of the first statement, and none if that is invalid or no SELECT.
    pub fn of_influxql(text: &str) -> Vec<Self> {
        match tidewire_influxql::parse(text).unwrap_or_default().first() {
            Some(Statement::Select(select)) => outlines_of_select(select),
            _ => Vec::new(),
        }
    }
}

fn outlines_of_select(select: &Select) -> Vec<Outline> {
    let outlines = select.from.iter().flat_map(|origin| match origin {
        Origin::Measurement(measurement) => vec![outline_of_measurement(select, measurement)],
        Origin::Select(subquery) => outlines_of_select(subquery),
    });
    outlines.collect()
}

fn outline_of_measurement(select: &Select, measurement: &Measurement) -> Outline {
    let selected = select.selected.iter().map(|column| &column.expr);
    // The result has the tags of GROUP BY without their being selected.
    let tags = select.group.iter().filter_map(Expr::as_name);
    let outline = Outline {
        accumulates: selected.clone().any(accumulates),
        used_columns: selected.chain(&select.condition).flat_map(used_columns).collect(),
        outputs: tags.map(|tag| OutputColumn { column: tag.name.clone(), alias: None }).collect(),
        details: select.selected.iter().filter_map(detail).collect(),
        has_wildcard: select.group.iter().any(|key| matches!(key, Expr::Star(_))),
        conditions: conditions(select),
        ..Outline::default()
    };
    match &measurement.which {
        Which::Name(name) => outline.with_table(measurement, name),
        Which::Pattern(_) => Outline { pattern: Some(measurement.clone()), ..outline },
    }
}

fn detail(selected: &Selected) -> Option<DetailColumn> {
    let (default_name, is_picked) = match &selected.expr {
        Expr::Name(name) => (&name.name, false),
        Expr::Call(function, _) => (function, PICKING_FUNCTIONS.contains(&function.as_str())),
        _ => return None,
    };
    let name = selected.alias.as_ref().unwrap_or(default_name).clone();
    Some(DetailColumn { name, columns: used_columns(&selected.expr), is_picked })
}

/// Splits WHERE at its ANDs, from left to right.
fn conditions(select: &Select) -> Vec<OutlineCondition> {
    let mut conditions = Vec::new();
    let mut pending = Vec::from_iter(&select.condition);
    while let Some(condition) = pending.pop() {
        match condition {
            Expr::Binary(Op::And, left, right) => pending.extend([&**right, &**left]),
            _ => conditions.push(OutlineCondition {
                text: condition.to_string(),
                columns: used_columns(condition),
                equals: compared_string(condition),
            }),
        }
    }
    conditions
}

/// The string in a condition of the form `… = 'string'`.
fn compared_string(condition: &Expr) -> Option<String> {
    let Expr::Binary(Op::Equal, _, right) = condition else { return None };
    let Expr::Literal(Literal::Text(text)) = &**right else { return None };
    Some(text.clone())
}

fn accumulates(expr: &Expr) -> bool {
    match expr {
        Expr::Call(function, _) => ACCUMULATING_FUNCTIONS.contains(&function.as_str()),
        Expr::Binary(_, left, right) => accumulates(left) || accumulates(right),
        _ => false,
    }
}

/// The columns whose values matter, which excludes those inside `count()`.
fn used_columns(expr: &Expr) -> Vec<String> {
    match expr {
        Expr::Name(name) => vec![name.name.clone()],
        Expr::Call(function, arguments) if function != "count" => {
            arguments.iter().flat_map(used_columns).collect()
        }
        Expr::Binary(_, left, right) => [used_columns(left), used_columns(right)].concat(),
        _ => Vec::new(),
    }
}
