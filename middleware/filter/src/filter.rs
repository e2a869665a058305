//! The public [`Filter`]: an expression that is checked against a type, with its current
//! parameters.
//!
//! To test a sample, it reads the fields that the expression names into a buffer, and evaluates the
//! expression on those.

use std::fmt;
use std::sync::Arc;

use tidewire_idl::cdr::FieldValue;
use tidewire_idl::{CdrError, InstanceState, TypeDescriptor};

use crate::check::Program;
use crate::constant::Constant;
use crate::error::FilterError;
use crate::eval::Evaluator;
use crate::parse;

/// Up to this many fields are evaluated without allocating.
const INLINE_FIELDS: usize = 6;

/// A filter expression (DDS 1.4, annex B) on samples of one type, for content-filtered topics and
/// query conditions.
///
/// It is cheap to clone. The [crate documentation](crate) gives the grammar and its semantics.
///
/// ```
/// use tidewire_filter::Filter;
/// use tidewire_idl::{Encoding, TypeSupport};
/// use tidewire_types::sensor::Imu;
///
/// let hard = Filter::new(&Imu::descriptor(), "linear_acceleration[2] NOT BETWEEN -20 AND 20", &[])?;
/// let mut payload = Vec::new();
/// Imu { linear_acceleration: [0.0, 0.0, 31.5], ..Default::default() }
///     .encode(Encoding::default(), &mut payload);
/// assert!(hard.matches(&payload)?);
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
#[derive(Clone)]
pub struct Filter {
    expression: Arc<str>,
    parameters: Arc<[String]>,
    program: Arc<Program>,
    /// The literals and the parameters, converted to the types of their fields.
    constants: Arc<[Constant]>,
    /// Whether the expression names a field of the key. Otherwise a key alone decides nothing.
    uses_key: bool,
}

impl fmt::Debug for Filter {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Filter")
            .field("expression", &self.expression)
            .field("parameters", &self.parameters)
            .finish_non_exhaustive()
    }
}

impl Filter {
    /// Reads an expression and checks it and its parameters (the values of `%0`, `%1`…) against a
    /// type.
    ///
    /// Parameters are written as values are in the expression; for a string the quotes may be left
    /// out.
    ///
    /// # Errors
    /// An invalid expression or parameter, or the wrong number of parameters.
    pub fn new(
        ty: &TypeDescriptor,
        expression: &str,
        parameters: &[&str],
    ) -> Result<Self, FilterError> {
        let program = Program::new(ty, expression)?;
        let parameters = owned(parameters);
        let constants = program.constants(&parameters)?.into();

        let fields = &program.fields;
        let uses_key =
            (0..fields.len()).any(|slot| fields.get(slot).is_some_and(|field| field.key));
        Ok(Self {
            expression: expression.into(),
            parameters,
            program: Arc::new(program),
            constants,
            uses_key,
        })
    }

    /// Checks the syntax of an expression, without a type.
    ///
    /// # Errors
    /// An invalid expression.
    pub fn check_grammar(expression: &str) -> Result<(), FilterError> {
        parse::expression(expression).map_err(|problem| problem.in_expression(expression))?;
        Ok(())
    }

    /// Checks the syntax of an expression, and that it uses only these member names.
    ///
    /// # Errors
    /// An invalid expression or an unknown name.
    pub fn check_names(expression: &str, names: &[&str]) -> Result<(), FilterError> {
        parse::expression(expression)
            .and_then(|expr| expr.check_names(names))
            .map_err(|problem| problem.in_expression(expression))
    }

    /// The expression.
    pub fn expression(&self) -> &str {
        &self.expression
    }

    /// The current parameters.
    pub fn parameters(&self) -> &[String] {
        &self.parameters
    }

    /// Changes all parameters at once (`set_expression_parameters`, DDS 1.4, 2.2.2.3.3.2).
    ///
    /// # Errors
    /// An invalid parameter, or the wrong number of them. The old ones then stay.
    pub fn set_parameters(&mut self, parameters: &[&str]) -> Result<(), FilterError> {
        let parameters = owned(parameters);
        self.constants = self.program.constants(&parameters)?.into();
        self.parameters = parameters;
        Ok(())
    }

    /// Whether a sample passes: a payload with its encapsulation header, in any encoding.
    ///
    /// # Errors
    /// The bytes that were read are not a valid sample of the type.
    pub fn matches(&self, payload: &[u8]) -> Result<bool, CdrError> {
        match self.program.fields.len() {
            0..=1 => self.matches_in(payload, &mut [const { FieldValue::Null }; 1]),
            2..=INLINE_FIELDS => {
                self.matches_in(payload, &mut [const { FieldValue::Null }; INLINE_FIELDS])
            }
            count => self.matches_in(payload, &mut vec![FieldValue::Null; count]),
        }
    }

    /// Whether the samples of an instance can pass, from its serialised key as a dispose carries
    /// it; `None` where other fields than the key decide.
    ///
    /// # Errors
    /// The bytes are not a valid key of the type.
    pub fn matches_key(&self, key_payload: &[u8]) -> Result<Option<bool>, CdrError> {
        if !self.uses_key {
            return Ok(None);
        }
        let mut values = vec![FieldValue::Null; self.program.fields.len()];
        self.program.fields.read_key(key_payload, &mut values)?;
        Ok(self.evaluate::<true>(&values))
    }

    /// Whether a reader keeps a sample. An undecodable one passes, so that decoding reports the
    /// error. A dispose or unregister is filtered out only if its key alone excludes the instance.
    pub fn passes(&self, state: InstanceState, payload: &[u8]) -> bool {
        match state {
            InstanceState::Alive => self.matches(payload).unwrap_or(true),
            _ => !matches!(self.matches_key(payload), Ok(Some(false))),
        }
    }

    /// Tests a sample with `values` as the buffer, which has at least one element per field.
    fn matches_in<'p>(
        &self,
        payload: &'p [u8],
        values: &mut [FieldValue<'p>],
    ) -> Result<bool, CdrError> {
        self.program.fields.read(payload, values)?;
        Ok(self.evaluate::<false>(values).unwrap_or(false))
    }

    fn evaluate<const KEY_ONLY: bool>(&self, values: &[FieldValue<'_>]) -> Option<bool> {
        let Self { program, constants, .. } = self;
        Evaluator::<KEY_ONLY> { program, constants, values }.evaluate(&program.root)
    }
}

fn owned(parameters: &[&str]) -> Arc<[String]> {
    parameters.iter().map(|parameter| (*parameter).to_owned()).collect()
}
