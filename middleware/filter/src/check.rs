//! Type checking: resolves names to fields, and converts values to their field's type.
//!
//! The result is a [`Program`], whose conditions refer to two tables by index. A field's *slot* is
//! its index among the fields that are read from each sample. A *constant* is a literal or a
//! parameter. Constants are kept apart, so that parameters can change without another check.

use tidewire_idl::TypeDescriptor;
use tidewire_idl::cdr::{FieldStep, FieldType, Fields};

use crate::ast::{Expr, Op, SpannedStep, Term, TermKind};
use crate::constant::{Constant, ExpectedValue, describe, is_text};
use crate::error::{FilterError, Problem};
use crate::parse;

/// A checked expression, ready to evaluate.
pub(crate) struct Program {
    pub root: Condition,
    pub fields: Fields,
    /// Where the constants come from, in the order of their numbers.
    pub sources: Vec<ConstantSource>,
    /// One more than the highest parameter.
    pub parameters: usize,
}

/// A checked condition. Each `field` is a slot.
pub(crate) enum Condition {
    And(Vec<Condition>),
    Or(Vec<Condition>),
    Not(Box<Condition>),
    Compare {
        field: usize,
        op: Op,
        with: Operand,
    },
    /// The pattern is the index of a constant.
    Like {
        field: usize,
        pattern: usize,
    },
    /// The bounds are indexes of constants.
    Between {
        field: usize,
        is_negated: bool,
        low: usize,
        high: usize,
    },
}

#[derive(Clone, Copy)]
pub(crate) enum Operand {
    Field(usize),
    Constant(usize),
}

pub(crate) enum ConstantSource {
    Literal(Constant),
    /// The number of a parameter, and what its value has to fit.
    Parameter(usize, ExpectedValue),
}

impl Program {
    /// Parses an expression, and checks it against a type.
    pub fn new(ty: &TypeDescriptor, expression: &str) -> Result<Self, FilterError> {
        let fields = Fields::new(ty)?;
        let mut checker = Checker { text: expression, fields, sources: Vec::new(), parameters: 0 };
        let root = parse::expression(expression)
            .and_then(|expr| checker.check(&expr))
            .map_err(|problem| problem.in_expression(expression))?;
        let Checker { fields, sources, parameters, .. } = checker;
        Ok(Self { root, fields, sources, parameters })
    }

    /// Builds the table of constants for these values of the parameters.
    pub fn constants(&self, parameters: &[String]) -> Result<Vec<Constant>, FilterError> {
        if parameters.len() != self.parameters {
            return Err(FilterError::Parameters {
                needed: self.parameters,
                given: parameters.len(),
            });
        }

        let constant = |source: &ConstantSource| match source {
            ConstantSource::Literal(constant) => Ok(constant.clone()),
            ConstantSource::Parameter(index, expected) => {
                let text = &parameters[*index];
                expected.convert_parameter(text).map_err(|problem| FilterError::Parameter {
                    index: *index,
                    diagnostic: problem.diagnostic(&format!("parameter %{index}"), text),
                })
            }
        };
        self.sources.iter().map(constant).collect()
    }
}

/// Collects the tables of a [`Program`] while it walks the syntax tree.
struct Checker<'a> {
    text: &'a str,
    fields: Fields,
    sources: Vec<ConstantSource>,
    parameters: usize,
}

/// A term that has turned out to name a field.
struct ResolvedField {
    slot: usize,
    ty: FieldType,
    /// The field as it is written, for errors.
    name: String,
}

/// What one side of a comparison is.
enum ComparisonSide {
    Field(ResolvedField),
    Value,
    /// A single name that is not a member. The problem is reported unless it is an enumerator.
    Unknown(Problem),
}

impl Checker<'_> {
    fn check(&mut self, expr: &Expr) -> Result<Condition, Problem> {
        match expr {
            Expr::And(operands) => Ok(Condition::And(self.check_all(operands)?)),
            Expr::Or(operands) => Ok(Condition::Or(self.check_all(operands)?)),
            Expr::Not(inner) => Ok(Condition::Not(Box::new(self.check(inner)?))),
            Expr::Compare { left, op, right } => self.check_comparison(left, *op, right),
            Expr::Like { text, pattern } => self.check_like(text, pattern),
            Expr::Between { value, is_negated, low, high } => {
                self.check_between(value, *is_negated, low, high)
            }
        }
    }

    fn check_all(&mut self, operands: &[Expr]) -> Result<Vec<Condition>, Problem> {
        operands.iter().map(|expr| self.check(expr)).collect()
    }

    fn check_like(&mut self, text: &Term, pattern: &Term) -> Result<Condition, Problem> {
        let field = self.resolve_field(text)?;
        if !is_text(&field.ty) {
            let message =
                format!("LIKE compares strings, `{}` is {}", field.name, describe(&field.ty));
            let problem = Problem::new(text.span.clone(), message);
            return Err(problem.help("write a comparison with = < or >"));
        }

        let expected = ExpectedValue { is_pattern: true, ..field.expected_value() };
        Ok(Condition::Like { field: field.slot, pattern: self.add_constant(pattern, expected)? })
    }

    fn check_between(
        &mut self,
        value: &Term,
        is_negated: bool,
        low: &Term,
        high: &Term,
    ) -> Result<Condition, Problem> {
        let field = self.resolve_field(value)?;
        let low = self.add_constant(low, field.expected_value())?;
        let high = self.add_constant(high, field.expected_value())?;
        Ok(Condition::Between { field: field.slot, is_negated, low, high })
    }

    /// The checked comparison always has a field on its left, so `3 < x` becomes `x > 3`.
    fn check_comparison(
        &mut self,
        left: &Term,
        op: Op,
        right: &Term,
    ) -> Result<Condition, Problem> {
        use ComparisonSide::{Field, Unknown, Value};

        let span = left.span.start..right.span.end;
        match (self.classify(left)?, self.classify(right)?) {
            (Field(field), Field(other)) if comparable(&field.ty, &other.ty) => {
                Ok(Condition::Compare { field: field.slot, op, with: Operand::Field(other.slot) })
            }
            (Field(field), Field(other)) => {
                let message = format!(
                    "`{}` is {}, `{}` is {}: they cannot be compared",
                    field.name,
                    describe(&field.ty),
                    other.name,
                    describe(&other.ty)
                );
                Err(Problem::new(span, message)
                    .help("compare fields of like types, or a field with a value"))
            }
            (Field(field), side) => self.compare_with_value(&field, op, right, side),
            (side, Field(field)) => self.compare_with_value(&field, op.flipped(), left, side),
            (Unknown(problem), _) | (_, Unknown(problem)) => Err(problem),
            (Value, Value) => {
                let problem = Problem::new(span, "neither side is a field of the type");
                Err(problem.help("compare a field with a value: `speed > 3`"))
            }
        }
    }

    fn compare_with_value(
        &mut self,
        field: &ResolvedField,
        op: Op,
        value: &Term,
        value_side: ComparisonSide,
    ) -> Result<Condition, Problem> {
        // Only an enumeration can be compared with a bare name.
        if let ComparisonSide::Unknown(problem) = value_side
            && !matches!(field.ty, FieldType::Enum { .. })
        {
            if !is_text(&field.ty) {
                return Err(problem);
            }
            let name = self.written(value);
            let help = problem.help.clone().unwrap_or_default();
            return Err(problem.help(format!("{help}; a string needs single quotes: '{name}'")));
        }

        let constant = self.add_constant(value, field.expected_value())?;
        Ok(Condition::Compare { field: field.slot, op, with: Operand::Constant(constant) })
    }

    fn classify(&mut self, term: &Term) -> Result<ComparisonSide, Problem> {
        let TermKind::Path(path) = &term.kind else { return Ok(ComparisonSide::Value) };
        match self.resolve_field(term) {
            Ok(field) => Ok(ComparisonSide::Field(field)),
            Err(problem) if path.len() == 1 && !self.is_compound_member(path) => {
                Ok(ComparisonSide::Unknown(problem))
            }
            Err(problem) => Err(problem),
        }
    }

    /// Whether a single name is a member that has no single value, such as a struct. Resolving it
    /// then fails only after its one step.
    fn is_compound_member(&self, path: &[SpannedStep]) -> bool {
        self.fields.clone().add(&steps(path)).is_err_and(|error| error.step > 0)
    }

    /// Resolves a term that must be a field, and gives that a slot.
    fn resolve_field(&mut self, term: &Term) -> Result<ResolvedField, Problem> {
        let TermKind::Path(path) = &term.kind else {
            return Err(Problem::new(term.span.clone(), "expected a field")
                .help("the field comes first: `speed BETWEEN 1 AND 3`, `name LIKE 'a%'`"));
        };

        let slot = self.fields.add(&steps(path)).map_err(|error| {
            let span = match path.get(error.step) {
                // The preceding dot is left out of the span.
                Some((FieldStep::Member(name), span)) => span.end - name.len()..span.end,
                Some((FieldStep::Index(_), span)) => span.clone(),
                // The path ends too early, so no single step is wrong.
                None => term.span.clone(),
            };
            Problem { span, message: error.message, help: error.help }
        })?;

        // The slot was just added, so the default never applies.
        let ty = self.fields.get(slot).map_or(FieldType::Bool, |field| field.ty.clone());
        Ok(ResolvedField { slot, ty, name: self.written(term) })
    }

    /// Adds a literal or a parameter to the constants, and returns its index.
    fn add_constant(&mut self, value: &Term, expected: ExpectedValue) -> Result<usize, Problem> {
        let source = match value.kind {
            TermKind::Parameter(number) => {
                self.parameters = self.parameters.max(number + 1);
                ConstantSource::Parameter(number, expected)
            }
            _ => ConstantSource::Literal(expected.convert_literal(value)?),
        };
        self.sources.push(source);
        Ok(self.sources.len() - 1)
    }

    /// A term as it stands in the expression.
    fn written(&self, term: &Term) -> String {
        self.text.get(term.span.clone()).unwrap_or_default().to_owned()
    }
}

impl ResolvedField {
    fn expected_value(&self) -> ExpectedValue {
        ExpectedValue { field: self.name.clone(), ty: self.ty.clone(), is_pattern: false }
    }
}

fn steps(path: &[SpannedStep]) -> Vec<FieldStep> {
    path.iter().map(|(step, _)| step.clone()).collect()
}

fn comparable(left: &FieldType, right: &FieldType) -> bool {
    match (left, right) {
        (FieldType::Bool, FieldType::Bool) => true,
        (FieldType::Enum { name, .. }, FieldType::Enum { name: other, .. }) => name == other,
        (FieldType::Enum { .. }, other) | (other, FieldType::Enum { .. }) => is_integer(other),
        _ => (is_number(left) && is_number(right)) || (is_text(left) && is_text(right)),
    }
}

fn is_integer(ty: &FieldType) -> bool {
    matches!(ty, FieldType::I64 | FieldType::U64)
}

fn is_number(ty: &FieldType) -> bool {
    is_integer(ty) || matches!(ty, FieldType::F32 | FieldType::F64)
}
