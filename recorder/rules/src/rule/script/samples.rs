//! Runs a script on each sample of a topic.
//!
//! The members of the sample are constants, so the script can only pass, fail or drop it. Its one
//! variable is `memo`, a map that is kept for each instance of the topic.

use std::sync::Arc;

use rhai::{Array, Dynamic, Map, Scope};
use tidewire_idl::Value;

use super::memo::run_with_memo;
use super::program::{Program, ScriptStop};
use super::{CircuitBreaker, FIELDS, MEMO, TABLE, TIME};
use crate::decoded::{DecodedSample, PerInstance};
use crate::rule::{Rejection, SampleCheck};

/// The variable with the sample's collection point, unless the type has a member of this name.
const POINT: &str = "point";

#[derive(Debug)]
pub(super) struct SampleScript {
    program: Arc<Program>,
    memos: PerInstance<Map>,
    breaker: CircuitBreaker,
}

impl SampleScript {
    pub fn new(program: Arc<Program>) -> Self {
        Self { program, memos: PerInstance::default(), breaker: CircuitBreaker::default() }
    }
}

impl SampleCheck for SampleScript {
    fn check(&mut self, sample: &DecodedSample<'_>) -> Result<(), Rejection> {
        let Self { program, memos, breaker } = self;
        if let Some(reason) = breaker.skip_reason() {
            return Err(Rejection::Invalid(reason));
        }

        let mut scope = Scope::new();
        for name in &program.variables {
            if name == MEMO {
                scope.push(MEMO, std::mem::take(memos.state_for(sample)));
            } else {
                scope.push_constant_dynamic(name.as_str(), constant_value(name, sample));
            }
        }

        let outcome = run_with_memo(program, &mut scope, |memo| *memos.state_for(sample) = memo);
        breaker.record(&outcome, sample.topic);
        outcome.map_err(|stop| match stop {
            ScriptStop::Drop => Rejection::Drop,
            ScriptStop::Fail(reason) | ScriptStop::Broken(reason) | ScriptStop::Limit(reason) => {
                Rejection::Invalid(reason)
            }
        })
    }

    fn member_names(&self) -> Vec<&str> {
        let names = self.program.variables.iter().map(String::as_str);
        names.filter(|name| !matches!(*name, TIME | TABLE | FIELDS | MEMO | POINT)).collect()
    }

    fn fresh_copy(&self) -> Box<dyn SampleCheck> {
        Box::new(Self::new(self.program.clone()))
    }
}

/// The value of a name in a script. A missing member is Rhai's `()`.
fn constant_value(name: &str, sample: &DecodedSample<'_>) -> Dynamic {
    match name {
        TIME => sample.info.source_time.into(),
        TABLE => sample.topic.into(),
        FIELDS => to_dynamic(sample.value),
        _ => match sample.value.get(name) {
            Some(member) => to_dynamic(member),
            None if name == POINT => (&*sample.info.point).into(),
            None => Dynamic::UNIT,
        },
    }
}

fn to_dynamic(value: &Value) -> Dynamic {
    match value {
        Value::Null => Dynamic::UNIT,
        Value::Bool(value) => (*value).into(),
        Value::F32(value) => f64::from(*value).into(),
        Value::F64(value) => (*value).into(),
        Value::Char(value) => (*value).into(),
        Value::String(text) | Value::Enum { name: text, .. } => text.as_str().into(),
        Value::Bytes(bytes) => {
            bytes.iter().map(|byte| i64::from(*byte).into()).collect::<Array>().into()
        }
        Value::Sequence(items) => items.iter().map(to_dynamic).collect::<Array>().into(),
        Value::Struct(members) if value.as_decimal().is_none() => {
            let member =
                |(name, value): &(String, Value)| (name.as_str().into(), to_dynamic(value));
            members.iter().map(member).collect::<Map>().into()
        }
        Value::Union { member, .. } => {
            let member =
                member.iter().map(|(name, value)| (name.as_str().into(), to_dynamic(value)));
            member.collect::<Map>().into()
        }
        // Integers beyond `i64` and decimals are rounded to floats.
        value => match value.as_i64() {
            Some(value) => value.into(),
            None => value.as_f64().map_or(Dynamic::UNIT, Dynamic::from),
        },
    }
}
