//! The evaluator: turns the AST into streams, before any data is read.
//!
//! A function such as `(r) => r.host == "a"` is called once, with a symbolic row. The result is a [`Formula`].

mod arguments;
mod builtins;
mod location;
mod schema;
mod term;

use std::sync::Arc;

use jiff::tz::TimeZone;
use tidewire_influxql::Value;
use tidewire_influxql::statement::Op;

use crate::error::{Failure, Offset, Result};
use crate::formula::{Formula, invalid};
use crate::syntax::{Expr, Function, Kind, Statement};
use crate::time::Duration;
use arguments::Arguments;

pub(crate) use term::{Bucket, Scope, Source, Stream, Term};

/// Per query.
const MAX_EVALUATIONS: usize = 200_000;
/// Of nested calls and expressions.
const MAX_DEPTH: usize = 150;
/// The number of nodes and the depth.
const MAX_FORMULA_SIZE: (usize, usize) = (50_000, 150);

/// A named result of a query.
#[derive(Debug)]
pub(crate) struct Yield {
    pub name: Arc<str>,
    pub stream: Stream,
}

/// Evaluates a query to its results.
pub(crate) fn evaluate(
    given: Vec<Statement>,
    statements: &[Statement],
    now: i64,
) -> Result<Vec<Yield>> {
    let mut evaluator =
        Evaluator { now, zone: TimeZone::UTC, work: 0, depth: 0, yields: Vec::new() };
    let mut scope = Scope::default();
    for statement in given.iter().chain(statements) {
        match statement {
            Statement::Import { path, name, .. } => {
                scope = scope.with(name.clone(), Term::Package(path.clone()));
            }
            Statement::Assign(name, value) => {
                let term = evaluator.term(value, &scope)?;
                if **name == *"now" && matches!(term, Term::Function(..)) {
                    // Relative durations count from this time, too.
                    let now = evaluator.call(term.clone(), value.at, None, Vec::new())?;
                    if let Term::Value(Value::Time(now)) = now {
                        evaluator.now = now;
                    }
                }
                scope = scope.with(name.clone(), term);
            }
            Statement::Expression(value) | Statement::Return(value) => {
                if let Term::Stream(stream) = evaluator.term(value, &scope)?
                    && !stream.yielded
                {
                    evaluator.give("_result".into(), stream, value.at)?;
                }
            }
            Statement::Location(value) => {
                let term = evaluator.term(value, &scope)?;
                evaluator.zone = location::zone(&term, value.at)?;
                scope = scope.with("location".into(), term);
            }
            Statement::Setting => {}
        }
    }
    if evaluator.yields.is_empty() {
        let invalid = Failure::new(Offset::new(0), "this query returns no tables");
        return Err(invalid.help("end it with a query: from(bucket: \"…\") |> range(start: -1h)"));
    }
    Ok(evaluator.yields)
}

struct Evaluator {
    now: i64,
    /// Of `option location`.
    zone: TimeZone,
    work: usize,
    depth: usize,
    yields: Vec<Yield>,
}

impl Evaluator {
    fn give(&mut self, name: Arc<str>, stream: Stream, at: Offset) -> Result<()> {
        if self.yields.iter().any(|known| known.name == name) {
            let message = format!("there are two results called `{name}`");
            return Err(Failure::new(at, message).help("name them: |> yield(name: \"…\")"));
        }
        self.yields.push(Yield { name, stream });
        Ok(())
    }

    fn term(&mut self, expr: &Expr, scope: &Scope) -> Result<Term> {
        self.work += 1;
        if self.depth == MAX_DEPTH || self.work > MAX_EVALUATIONS {
            return Err(Failure::new(expr.at, "the query is too complex to evaluate")
                .help("nest fewer function calls"));
        }
        self.depth += 1;
        let term = self.kind(expr, scope);
        self.depth -= 1;
        term
    }

    fn kind(&mut self, expr: &Expr, scope: &Scope) -> Result<Term> {
        let at = expr.at;
        Ok(match &expr.kind {
            Kind::Literal(literal) => literal.clone().into(),
            Kind::Name(name) => self.name(name, at, scope)?,
            Kind::Member(of, name) => member(self.term(of, scope)?, name, at)?,
            Kind::Call(function, arguments) => self.called(function, arguments, None, scope)?,
            Kind::Pipe(first, calls) => {
                let mut term = self.term(first, scope)?;
                for call in calls {
                    let Kind::Call(function, arguments) = &call.kind else { continue };
                    term = self.called(function, arguments, Some(term), scope)?;
                }
                term
            }
            Kind::Negate(inner) => match self.term(inner, scope)? {
                Term::Duration(duration) => Term::Duration(duration.negated()),
                other => {
                    let value = Box::new(other.formula(inner.at)?);
                    fold_constants(Formula::Negate(value), at)?
                }
            },
            Kind::Not(inner) => {
                let inner = self.formula(inner, scope)?;
                fold_constants(Formula::Not(Box::new(inner)), at)?
            }
            Kind::Exists(inner) => {
                let inner = self.formula(inner, scope)?;
                fold_constants(Formula::Exists(Box::new(inner)), at)?
            }
            Kind::All(parts) => fold_constants(Formula::All(self.formulas(parts, scope)?), at)?,
            Kind::Any(parts) => fold_constants(Formula::Any(self.formulas(parts, scope)?), at)?,
            Kind::Binary(op @ (Op::Matches | Op::NotMatches), left, right) => {
                let text = Box::new(self.formula(left, scope)?);
                let Term::Pattern(pattern) = self.term(right, scope)? else {
                    let invalid = Failure::new(right.at, "a regular expression is expected here");
                    return Err(invalid.help("write it between slashes: /^a.*/"));
                };
                fold_constants(Formula::Matches(text, pattern, *op == Op::Matches), at)?
            }
            Kind::Binary(op, left, right) => {
                let left = Box::new(self.formula(left, scope)?);
                let right = Box::new(self.formula(right, scope)?);
                fold_constants(Formula::Binary(*op, left, right), at)?
            }
            Kind::If(parts) => match self.term(&parts[0], scope)? {
                Term::Value(test) => {
                    let part = if crate::formula::is_true(&test) { &parts[1] } else { &parts[2] };
                    self.term(part, scope)?
                }
                test => {
                    let test = test.formula(parts[0].at)?;
                    let then = self.formula(&parts[1], scope)?;
                    let other = self.formula(&parts[2], scope)?;
                    Term::Formula(Formula::If(Box::new([test, then, other])))
                }
            },
            Kind::Array(items) => {
                let items: Result<Vec<Term>> = items.iter().map(|i| self.term(i, scope)).collect();
                Term::Array(items?.into())
            }
            Kind::Record { with, members } => {
                let base = match with {
                    Some(base) => Some((base.at, self.term(base, scope)?)),
                    None => None,
                };
                self.record(base, members, scope)?
            }
            Kind::Function(function) => Term::Function(function.clone(), scope.clone()),
        })
    }

    fn formula(&mut self, expr: &Expr, scope: &Scope) -> Result<Formula> {
        self.term(expr, scope)?.formula(expr.at)
    }

    fn formulas(&mut self, parts: &[Expr], scope: &Scope) -> Result<Vec<Formula>> {
        parts.iter().map(|part| self.formula(part, scope)).collect()
    }

    fn name(&mut self, name: &str, at: Offset, scope: &Scope) -> Result<Term> {
        if let Some(term) = scope.find(name) {
            if let Term::Formula(formula) = term {
                let (size, height) = formula.size();
                self.work += size;
                if size > MAX_FORMULA_SIZE.0 || height > MAX_FORMULA_SIZE.1 {
                    return Err(Failure::new(at, format!("`{name}` is too complex to evaluate")));
                }
            }
            return Ok(term.clone());
        }
        match name {
            "inf" => Ok(Term::Duration(Duration::FOREVER)),
            "true" => Ok(Term::Value(Value::Boolean(true))),
            "false" => Ok(Term::Value(Value::Boolean(false))),
            _ => builtins::find("", name).map(Term::Builtin).ok_or_else(|| unknown(name, at)),
        }
    }

    fn record(
        &mut self,
        base: Option<(Offset, Term)>,
        members: &[(Arc<str>, Expr)],
        scope: &Scope,
    ) -> Result<Term> {
        match base {
            Some((_, Term::Row(changed))) => {
                let mut all = changed.to_vec();
                for (name, value) in members {
                    let value = self.formula(value, scope)?;
                    all.retain(|(known, _)| known != name);
                    all.push((name.clone(), value));
                }
                Ok(Term::Row(all.into()))
            }
            Some((at, base)) if !matches!(base, Term::Record(_)) => {
                let message = format!("`with` expects an object, not {}", base.describe());
                Err(Failure::new(at, message))
            }
            base => {
                let mut all = match base {
                    Some((_, Term::Record(members))) => members.to_vec(),
                    _ => Vec::new(),
                };
                for (name, value) in members {
                    let value = self.term(value, scope)?;
                    all.retain(|(known, _)| known != name);
                    all.push((name.clone(), value));
                }
                Ok(Term::Record(all.into()))
            }
        }
    }

    fn called(
        &mut self,
        function: &Expr,
        arguments: &[(Arc<str>, Expr)],
        piped: Option<Term>,
        scope: &Scope,
    ) -> Result<Term> {
        let mut named = Vec::with_capacity(arguments.len());
        for (name, value) in arguments {
            named.push((name.clone(), value.at, self.term(value, scope)?));
        }
        let called = self.term(function, scope)?;
        self.call(called, function.at, piped, named)
    }

    fn call(
        &mut self,
        function: Term,
        at: Offset,
        piped: Option<Term>,
        named: Vec<(Arc<str>, Offset, Term)>,
    ) -> Result<Term> {
        match function {
            Term::Builtin(name) => builtins::call(self, Arguments { name, at, piped, named }),
            Term::Function(function, scope) => {
                self.call_user_function(&function, scope, at, piped, named)
            }
            other => Err(Failure::new(at, format!("{} cannot be called", other.describe()))),
        }
    }

    /// Calls a function that the query defines.
    fn call_user_function(
        &mut self,
        function: &Function,
        defined: Scope,
        at: Offset,
        mut piped: Option<Term>,
        mut named: Vec<(Arc<str>, Offset, Term)>,
    ) -> Result<Term> {
        let mut scope = defined.clone();
        for parameter in &function.parameters {
            let given = named.iter().position(|(name, ..)| *name == parameter.name);
            let given = given.map(|index| named.swap_remove(index).2);
            let given = given.or_else(|| if parameter.piped { piped.take() } else { None });
            let term = match (given, &parameter.default) {
                (Some(term), _) => term,
                (None, Some(default)) => self.term(default, &defined)?,
                (None, None) => {
                    let message = format!("the argument `{}` is missing", parameter.name);
                    return Err(Failure::new(at, message));
                }
            };
            scope = scope.with(parameter.name.clone(), term);
        }
        if let Some((name, at, _)) = named.first() {
            return Err(Failure::new(*at, format!("this function has no parameter `{name}`")));
        }
        if piped.is_some() {
            let invalid = Failure::new(at, "this function takes nothing from `|>`");
            return Err(invalid.help("give it a parameter for that: (tables=<-) => …"));
        }
        for statement in &function.body {
            match statement {
                Statement::Assign(name, value) => {
                    let term = self.term(value, &scope)?;
                    scope = scope.with(name.clone(), term);
                }
                Statement::Return(value) => return self.term(value, &scope),
                Statement::Expression(value) => drop(self.term(value, &scope)?),
                Statement::Import { .. } | Statement::Location(_) | Statement::Setting => {}
            }
        }
        Err(Failure::new(at, "this function returns nothing"))
    }
}

fn unknown(name: &str, at: Offset) -> Failure {
    Failure::new(at, format!("`{name}` is not known here"))
        .help("for what is missing there are InfluxQL at /query and SQL at /api/v1/sql")
}

/// Folds what does not depend on the row.
fn fold_constants(formula: Formula, at: Offset) -> Result<Term> {
    formula.specialize(&|_| None, false).map(Term::from).map_err(invalid(at))
}

fn member(of: Term, name: &Arc<str>, at: Offset) -> Result<Term> {
    match of {
        Term::Row(changed) => {
            let changed = changed.iter().find(|(known, _)| known == name);
            let column = || Formula::Column(name.clone());
            Ok(changed.map_or_else(column, |(_, formula)| formula.clone()).into())
        }
        Term::Record(members) => {
            let found = members.iter().find(|(known, _)| known == name);
            found.map(|(_, term)| term.clone()).ok_or_else(|| {
                let known: Vec<&str> = members.iter().map(|(name, _)| &**name).collect();
                Failure::new(at, format!("there is no member `{name}`"))
                    .help(format!("there are: {}", known.join(", ")))
            })
        }
        Term::Package(path) if *path == *location::PACKAGE && **name == *"utc" => {
            Ok(location::utc())
        }
        Term::Package(path) => {
            let function = builtins::find(&path, name).map(Term::Builtin);
            let short = path.rsplit('/').next().unwrap_or_default();
            function.ok_or_else(|| unknown(&format!("{short}.{name}"), at))
        }
        other => Err(Failure::new(at, format!("{} has no members", other.describe()))),
    }
}
