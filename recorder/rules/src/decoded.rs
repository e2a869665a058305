//! What a rule on a topic works with: a decoded sample, and state for each instance.
//!
//! Rules name the members of a sample by *paths*, such as `accel.x` or `effort[2]`. An *instance*
//! is the samples of a topic that have the same key.

use std::collections::HashMap;
use std::fmt::Write;
use std::sync::Arc;

use tidewire_idl::{KeyHash, SampleInfo, Value};

use crate::rule::NamePatterns;

/// With this many instances, a rule forgets all of them, which bounds its memory.
const MAX_INSTANCES: usize = 1 << 16;

pub(crate) struct DecodedSample<'a> {
    pub topic: &'a str,
    pub info: &'a SampleInfo,
    pub value: &'a Value,
}

impl DecodedSample<'_> {
    /// Visits the numbers that match `fields`, with their paths.
    pub fn visit_numbers(&self, fields: &NamePatterns, visit: &mut dyn FnMut(&str, f64)) {
        // If all names are paths in this sample, there is no need to search it.
        let members: Option<Vec<_>> = fields.iter().map(|path| self.value.get(path)).collect();
        if !fields.is_empty()
            && let Some(members) = members
        {
            for (path, member) in fields.iter().zip(members) {
                if let Some(number) = as_number(member) {
                    visit(path, number);
                }
            }
            return;
        }

        walk(self.value, &mut String::new(), &mut |path, number| {
            if fields.matches(path) {
                visit(path, number);
            }
        });
    }
}

fn as_number(value: &Value) -> Option<f64> {
    match value {
        Value::Bool(_) | Value::Char(_) | Value::Enum { .. } | Value::Bitmask { .. } => None,
        value => value.as_f64(),
    }
}

/// Visits each number within the value at `path`. The path is the same again afterwards.
fn walk(value: &Value, path: &mut String, visit: &mut dyn FnMut(&str, f64)) {
    match value {
        // A decimal is encoded as a struct, but is one number.
        Value::Struct(members) if value.as_decimal().is_none() => {
            for (name, member) in members {
                walk_member(name, member, path, visit);
            }
        }
        Value::Union { member: Some((name, member)), .. } => walk_member(name, member, path, visit),
        Value::Sequence(items) => {
            let parent_len = path.len();
            for (index, item) in items.iter().enumerate() {
                // Writing to a string does not fail.
                let _ = write!(path, "[{index}]");
                walk(item, path, visit);
                path.truncate(parent_len);
            }
        }
        _ => {
            if let Some(number) = as_number(value) {
                visit(path, number);
            }
        }
    }
}

fn walk_member(name: &str, member: &Value, path: &mut String, visit: &mut dyn FnMut(&str, f64)) {
    let parent_len = path.len();
    if parent_len > 0 {
        path.push('.');
    }
    path.push_str(name);
    walk(member, path, visit);
    path.truncate(parent_len);
}

/// A rule's state for each instance of a topic, by key and collection point.
#[derive(Debug, Default)]
pub(crate) struct PerInstance<T>(HashMap<(KeyHash, Arc<str>), T>);

impl<T: Default> PerInstance<T> {
    pub fn state_for(&mut self, sample: &DecodedSample<'_>) -> &mut T {
        if self.0.len() >= MAX_INSTANCES {
            self.0.clear();
        }
        self.0.entry((sample.info.key, sample.info.point.clone())).or_default()
    }
}
