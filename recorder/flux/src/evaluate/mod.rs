//! The evaluator: runs the statements of a query, before any data is read.
//!
//! Each expression evaluates to a [`Term`]. `from(…) |> mean()` gives a [`Stream`], which is a plan
//! for reading and transforming tables. A function such as `(r) => r.host == "a"` is called once,
//! with a symbolic row that stands for any row, and gives a [`Formula`]. The outcome of a query is
//! a list of named streams.

mod arguments;
mod builtins;
mod location;
mod schema;
mod term;
mod transforms;

use std::sync::Arc;

use jiff::tz::TimeZone;
use tidewire_influxql::Value;
use tidewire_influxql::statement::Op;

use crate::error::{Failure, QueryOffset, Result};
use crate::formula::{Formula, UsedAs};
use crate::syntax::{Expr, ExprKind, Function, Statement};
use crate::time::Duration;
use crate::value::{failure_at, is_true};
use arguments::{Argument, Arguments, take_argument};
use term::{find_member, set_member};

pub(crate) use term::{Bucket, Scope, Stream, StreamSource, Term};

/// The work that a query may cause. A few functions that each call the next one twice would
/// otherwise take exponential time.
const MAX_EVALUATIONS: usize = 200_000;
/// The evaluator recurses for nested calls and expressions, so this protects the stack.
const MAX_DEPTH: usize = 150;
/// The formula of a variable is copied wherever it is used, so it could grow exponentially.
const MAX_FORMULA_NODES: usize = 50_000;
/// Formulas are traversed recursively, too.
const MAX_FORMULA_DEPTH: usize = 150;

/// The name of a result that the query does not name.
const DEFAULT_RESULT: &str = "_result";

/// A named result of a query.
#[derive(Debug)]
pub(crate) struct Yield {
    pub name: Arc<str>,
    pub stream: Stream,
}

/// Evaluates the request's external variables and then the query, and returns the query's results.
pub(crate) fn evaluate(
    externs: Vec<Statement>,
    statements: &[Statement],
    now: i64,
) -> Result<Vec<Yield>> {
    let mut evaluator =
        Evaluator { now, zone: TimeZone::UTC, work: 0, depth: 0, yields: Vec::new() };
    let mut scope = Scope::default();
    for statement in externs.iter().chain(statements) {
        scope = evaluator.run_statement(statement, scope)?;
    }
    if evaluator.yields.is_empty() {
        let failure = Failure::new(QueryOffset::new(0), "this query returns no tables");
        return Err(failure.help("end it with a query: from(bucket: \"…\") |> range(start: -1h)"));
    }
    Ok(evaluator.yields)
}

struct Evaluator {
    /// The time of `now()`, which the query may redefine.
    now: i64,
    /// The zone that `option location` has set.
    zone: TimeZone,
    /// How many expressions were evaluated, plus how many nodes of formulas were copied.
    work: usize,
    depth: usize,
    yields: Vec<Yield>,
}

impl Evaluator {
    /// Runs a top-level statement, and returns the scope for the next one.
    fn run_statement(&mut self, statement: &Statement, scope: Scope) -> Result<Scope> {
        match statement {
            Statement::Import { path, name } => {
                Ok(scope.with(name.clone(), Term::Package(path.clone())))
            }
            Statement::Assign(name, expr) => {
                let term = self.eval(expr, &scope)?;
                if **name == *"now" && matches!(term, Term::Function(..)) {
                    // With `option now = () => …`, relative durations count from that time, too.
                    let now = self.call(term.clone(), expr.position, None, Vec::new())?;
                    if let Term::Value(Value::Time(now)) = now {
                        self.now = now;
                    }
                }
                Ok(scope.with(name.clone(), term))
            }
            Statement::Expression(expr) | Statement::Return(expr) => {
                // A stream at the top level is a result even without `yield()`.
                if let Term::Stream(stream) = self.eval(expr, &scope)?
                    && !stream.is_yielded
                {
                    self.add_result(DEFAULT_RESULT.into(), stream, expr.position)?;
                }
                Ok(scope)
            }
            Statement::Location(expr) => {
                let term = self.eval(expr, &scope)?;
                self.zone = location::to_zone(&term, expr.position)?;
                Ok(scope.with("location".into(), term))
            }
            Statement::Ignored => Ok(scope),
        }
    }

    fn add_result(&mut self, name: Arc<str>, stream: Stream, position: QueryOffset) -> Result<()> {
        if self.yields.iter().any(|result| result.name == name) {
            let message = format!("there are two results called `{name}`");
            return Err(Failure::new(position, message).help("name them: |> yield(name: \"…\")"));
        }
        self.yields.push(Yield { name, stream });
        Ok(())
    }

    /// Evaluates an expression within the limits on work and depth. All recursion goes through
    /// here.
    fn eval(&mut self, expr: &Expr, scope: &Scope) -> Result<Term> {
        self.work += 1;
        if self.depth == MAX_DEPTH || self.work > MAX_EVALUATIONS {
            return Err(Failure::new(expr.position, "the query is too complex to evaluate")
                .help("nest fewer function calls"));
        }
        self.depth += 1;
        let term = self.eval_unchecked(expr, scope);
        self.depth -= 1;
        term
    }

    fn eval_unchecked(&mut self, expr: &Expr, scope: &Scope) -> Result<Term> {
        let position = expr.position;
        Ok(match &expr.kind {
            ExprKind::Literal(literal) => literal.clone().into(),
            ExprKind::Name(name) => self.eval_name(name, position, scope)?,
            ExprKind::Member(object, name) => member(self.eval(object, scope)?, name, position)?,
            ExprKind::Call(function, arguments) => {
                self.eval_call(function, arguments, None, scope)?
            }
            ExprKind::Pipe(first, calls) => {
                let mut term = self.eval(first, scope)?;
                for call in calls {
                    // The parser allows nothing but calls after `|>`.
                    let ExprKind::Call(function, arguments) = &call.kind else { continue };
                    term = self.eval_call(function, arguments, Some(term), scope)?;
                }
                term
            }
            ExprKind::Negate(inner) => match self.eval(inner, scope)? {
                Term::Duration(duration) => Term::Duration(duration.negated()),
                other => {
                    let value = Box::new(other.into_formula(inner.position)?);
                    fold_constants(Formula::Negate(value), position)?
                }
            },
            ExprKind::Not(inner) => {
                let inner = self.eval_formula(inner, scope)?;
                fold_constants(Formula::Not(Box::new(inner)), position)?
            }
            ExprKind::Exists(inner) => {
                let inner = self.eval_formula(inner, scope)?;
                fold_constants(Formula::Exists(Box::new(inner)), position)?
            }
            ExprKind::And(parts) => {
                fold_constants(Formula::And(self.eval_formulas(parts, scope)?), position)?
            }
            ExprKind::Or(parts) => {
                fold_constants(Formula::Or(self.eval_formulas(parts, scope)?), position)?
            }
            ExprKind::Binary(op @ (Op::Matches | Op::NotMatches), left, right) => {
                let text = Box::new(self.eval_formula(left, scope)?);
                let Term::Pattern(pattern) = self.eval(right, scope)? else {
                    let failure =
                        Failure::new(right.position, "a regular expression is expected here");
                    return Err(failure.help("write it between slashes: /^a.*/"));
                };
                let is_negated = *op == Op::NotMatches;
                fold_constants(Formula::Matches { text, pattern, is_negated }, position)?
            }
            ExprKind::Binary(op, left, right) => {
                let left = Box::new(self.eval_formula(left, scope)?);
                let right = Box::new(self.eval_formula(right, scope)?);
                fold_constants(Formula::Binary(*op, left, right), position)?
            }
            ExprKind::If(parts) => self.eval_if(parts, scope)?,
            ExprKind::Array(items) => {
                let terms = items.iter().map(|item| self.eval(item, scope));
                Term::Array(terms.collect::<Result<Vec<Term>>>()?.into())
            }
            ExprKind::Record { base, members } => {
                self.eval_record(base.as_deref(), members, scope)?
            }
            ExprKind::Function(function) => Term::Function(function.clone(), scope.clone()),
        })
    }

    /// A constant condition selects a branch now, which may be any term. One that depends on the
    /// row makes a formula of both branches.
    fn eval_if(&mut self, [test, then, otherwise]: &[Expr; 3], scope: &Scope) -> Result<Term> {
        let condition = self.eval(test, scope)?;
        if let Term::Value(value) = &condition {
            return self.eval(if is_true(value) { then } else { otherwise }, scope);
        }
        let condition = condition.into_formula(test.position)?;
        let then = self.eval_formula(then, scope)?;
        let otherwise = self.eval_formula(otherwise, scope)?;
        Ok(Term::Formula(Formula::If(Box::new([condition, then, otherwise]))))
    }

    fn eval_formula(&mut self, expr: &Expr, scope: &Scope) -> Result<Formula> {
        self.eval(expr, scope)?.into_formula(expr.position)
    }

    fn eval_formulas(&mut self, parts: &[Expr], scope: &Scope) -> Result<Vec<Formula>> {
        parts.iter().map(|part| self.eval_formula(part, scope)).collect()
    }

    /// Looks up a variable, or else a built-in constant or function.
    fn eval_name(&mut self, name: &str, position: QueryOffset, scope: &Scope) -> Result<Term> {
        if let Some(term) = scope.find(name) {
            if let Term::Formula(formula) = term {
                let size = formula.size();
                self.work += size.nodes;
                if size.nodes > MAX_FORMULA_NODES || size.depth > MAX_FORMULA_DEPTH {
                    return Err(Failure::new(
                        position,
                        format!("`{name}` is too complex to evaluate"),
                    ));
                }
            }
            return Ok(term.clone());
        }
        match name {
            "inf" => Ok(Term::Duration(Duration::FOREVER)),
            "true" => Ok(Term::Value(Value::Boolean(true))),
            "false" => Ok(Term::Value(Value::Boolean(false))),
            _ => builtins::find("", name)
                .map(Term::Builtin)
                .ok_or_else(|| unknown_name(name, position)),
        }
    }

    /// Evaluates `{name: value}` or `{base with name: value}`.
    fn eval_record(
        &mut self,
        base: Option<&Expr>,
        members: &[(Arc<str>, Expr)],
        scope: &Scope,
    ) -> Result<Term> {
        let mut record = match base {
            None => Vec::new(),
            Some(base) => match self.eval(base, scope)? {
                Term::Record(inherited) => inherited.to_vec(),
                Term::Row(changes) => {
                    return self.eval_row_changes(changes.to_vec(), members, scope);
                }
                other => {
                    let message = format!("`with` expects an object, not {}", other.describe());
                    return Err(Failure::new(base.position, message));
                }
            },
        };
        for (name, expr) in members {
            set_member(&mut record, name, self.eval(expr, scope)?);
        }
        Ok(Term::Record(record.into()))
    }

    /// Evaluates `{r with name: value}`. The columns of `r` are not known yet, so only the changes
    /// are recorded.
    fn eval_row_changes(
        &mut self,
        mut changes: Vec<(Arc<str>, Formula)>,
        members: &[(Arc<str>, Expr)],
        scope: &Scope,
    ) -> Result<Term> {
        for (name, expr) in members {
            set_member(&mut changes, name, self.eval_formula(expr, scope)?);
        }
        Ok(Term::Row(changes.into()))
    }

    fn eval_call(
        &mut self,
        function: &Expr,
        arguments: &[(Arc<str>, Expr)],
        piped: Option<Term>,
        scope: &Scope,
    ) -> Result<Term> {
        let mut named = Vec::with_capacity(arguments.len());
        for (name, value) in arguments {
            let term = self.eval(value, scope)?;
            named.push(Argument { name: name.clone(), position: value.position, term });
        }
        let callee = self.eval(function, scope)?;
        self.call(callee, function.position, piped, named)
    }

    fn call(
        &mut self,
        function: Term,
        position: QueryOffset,
        piped: Option<Term>,
        named: Vec<Argument>,
    ) -> Result<Term> {
        match function {
            Term::Builtin(name) => {
                builtins::call(self, Arguments { function: name, position, piped, named })
            }
            Term::Function(function, scope) => {
                self.call_user_function(&function, scope, position, piped, named)
            }
            other => Err(Failure::new(position, format!("{} cannot be called", other.describe()))),
        }
    }

    /// Calls a function that the query defines. `captured` is the scope of its definition.
    fn call_user_function(
        &mut self,
        function: &Function,
        captured: Scope,
        position: QueryOffset,
        mut piped: Option<Term>,
        mut named: Vec<Argument>,
    ) -> Result<Term> {
        let mut scope = captured.clone();
        for parameter in &function.parameters {
            let term = if let Some(argument) = take_argument(&mut named, &parameter.name) {
                argument.term
            } else if parameter.is_piped
                && let Some(input) = piped.take()
            {
                input
            } else if let Some(default) = &parameter.default {
                self.eval(default, &captured)?
            } else {
                let message = format!("the argument `{}` is missing", parameter.name);
                return Err(Failure::new(position, message));
            };
            scope = scope.with(parameter.name.clone(), term);
        }

        if let Some(Argument { name, position, .. }) = named.first() {
            return Err(Failure::new(
                *position,
                format!("this function has no parameter `{name}`"),
            ));
        }
        if piped.is_some() {
            let failure = Failure::new(position, "this function takes nothing from `|>`");
            return Err(failure.help("give it a parameter for that: (tables=<-) => …"));
        }

        for statement in &function.body {
            match statement {
                Statement::Assign(name, value) => {
                    let term = self.eval(value, &scope)?;
                    scope = scope.with(name.clone(), term);
                }
                Statement::Return(value) => return self.eval(value, &scope),
                Statement::Expression(value) => {
                    // The value is discarded, but a `yield()` in it takes effect.
                    self.eval(value, &scope)?;
                }
                Statement::Import { .. } | Statement::Location(_) | Statement::Ignored => {}
            }
        }
        Err(Failure::new(position, "this function returns nothing"))
    }
}

fn unknown_name(name: &str, position: QueryOffset) -> Failure {
    Failure::new(position, format!("`{name}` is not known here"))
        .help("for what is missing there are InfluxQL at /query and SQL at /api/v1/sql")
}

/// Folds what does not depend on the row.
fn fold_constants(formula: Formula, position: QueryOffset) -> Result<Term> {
    formula.specialize(&|_| None, UsedAs::Value).map(Term::from).map_err(failure_at(position))
}

/// Evaluates `object.name`.
fn member(object: Term, name: &Arc<str>, position: QueryOffset) -> Result<Term> {
    match object {
        Term::Row(changes) => match find_member(&changes, name) {
            Some(formula) => Ok(formula.clone().into()),
            None => Ok(Term::Formula(Formula::Column(name.clone()))),
        },
        Term::Record(members) => find_member(&members, name).cloned().ok_or_else(|| {
            let names: Vec<&str> = members.iter().map(|(name, _)| &**name).collect();
            Failure::new(position, format!("there is no member `{name}`"))
                .help(format!("there are: {}", names.join(", ")))
        }),
        Term::Package(path) if *path == *location::PACKAGE && **name == *"utc" => {
            Ok(location::utc())
        }
        Term::Package(path) => {
            let function = builtins::find(&path, name).map(Term::Builtin);
            let package = path.rsplit('/').next().unwrap_or_default();
            function.ok_or_else(|| unknown_name(&format!("{package}.{name}"), position))
        }
        other => Err(Failure::new(position, format!("{} has no members", other.describe()))),
    }
}
