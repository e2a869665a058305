//! Reads and builds small nodes of the syntax tree, for all passes that rewrite it.

use datafusion::sql::planner::IdentNormalizer;
use datafusion::sql::sqlparser::ast::helpers::attached_token::AttachedToken;
use datafusion::sql::sqlparser::ast::{
    BinaryOperator, CaseWhen, CastKind, DataType, ExactNumberInfo, Expr, Function, FunctionArg,
    FunctionArgExpr, FunctionArgumentClause, FunctionArgumentList, FunctionArguments, Ident,
    ObjectName, Value,
};

/// The value of an expression, if it is a literal.
pub fn literal(expr: &Expr) -> Option<&Value> {
    if let Expr::Value(literal) = expr { Some(&literal.value) } else { None }
}

pub fn number(value: u64) -> Expr {
    Expr::value(Value::Number(value.to_string(), false))
}

pub fn string(text: &str) -> Expr {
    Expr::value(Value::SingleQuotedString(text.to_owned()))
}

/// Moves an expression out of a node that is about to be replaced.
pub fn take(expr: &mut Expr) -> Expr {
    std::mem::replace(expr, Expr::value(Value::Null))
}

/// A name as the planner compares it: in lower case, unless it is quoted.
pub fn folded(name: &Ident) -> String {
    IdentNormalizer::new(true).normalize(name.clone())
}

/// A call without any clause.
pub fn call(name: &str, args: impl IntoIterator<Item = Expr>) -> Function {
    Function {
        name: ObjectName::from(vec![Ident::new(name)]),
        uses_odbc_syntax: false,
        parameters: FunctionArguments::None,
        args: arguments(args, Vec::new()),
        filter: None,
        null_treatment: None,
        over: None,
        within_group: Vec::new(),
    }
}

/// The entry of `names` that a call has as its unqualified name, ignoring case.
pub fn name_among(call: &Function, names: &[&'static str]) -> Option<&'static str> {
    let [part] = &call.name.0[..] else { return None };
    let written = &part.as_ident()?.value;
    names.iter().copied().find(|name| written.eq_ignore_ascii_case(name))
}

/// The arguments of a call. `None` if its brackets hold anything but unnamed expressions.
pub fn plain_arguments(call: &Function) -> Option<Vec<&Expr>> {
    let FunctionArguments::List(list) = &call.args else { return None };
    if !list.clauses.is_empty() || list.duplicate_treatment.is_some() {
        return None;
    }
    let args = list.args.iter().map(|arg| match arg {
        FunctionArg::Unnamed(FunctionArgExpr::Expr(expr)) => Some(expr),
        _ => None,
    });
    args.collect()
}

pub fn arguments(
    args: impl IntoIterator<Item = Expr>,
    clauses: Vec<FunctionArgumentClause>,
) -> FunctionArguments {
    let args =
        args.into_iter().map(|arg| FunctionArg::Unnamed(FunctionArgExpr::Expr(arg))).collect();
    FunctionArguments::List(FunctionArgumentList { duplicate_treatment: None, args, clauses })
}

/// `CASE WHEN condition THEN result END`.
pub fn only_if(condition: Expr, result: Expr) -> Expr {
    Expr::Case {
        case_token: AttachedToken::empty(),
        end_token: AttachedToken::empty(),
        operand: None,
        conditions: vec![CaseWhen { condition, result }],
        else_result: None,
    }
}

/// `CAST(expr AS DOUBLE)`.
pub fn double(expr: Expr) -> Expr {
    cast(expr, DataType::Double(ExactNumberInfo::None))
}

pub fn cast(expr: Expr, data_type: DataType) -> Expr {
    Expr::Cast { kind: CastKind::Cast, expr: expr.into(), data_type, array: false, format: None }
}

/// `(left) op (right)`.
pub fn binary(left: Expr, op: BinaryOperator, right: Expr) -> Expr {
    let nested = |expr: Expr| Box::new(Expr::Nested(expr.into()));
    Expr::BinaryOp { left: nested(left), op, right: nested(right) }
}
