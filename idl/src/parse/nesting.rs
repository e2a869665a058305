//! Finds the types that contain themselves or nest too deeply, whichever language defines them.

use std::collections::{BTreeMap, HashMap};

use super::references::referenced_types;
use crate::cdr::plan::MAX_DEPTH;
use crate::descriptor::Definition;

#[derive(Debug, thiserror::Error)]
pub(crate) enum NestingError {
    #[error("`{0}` contains itself")]
    Recursive(String),
    #[error("types nest deeper than {MAX_DEPTH} at `{0}`")]
    Deep(String),
}

impl NestingError {
    pub fn help(&self) -> &'static str {
        match self {
            Self::Recursive(_) => "recursive types are not supported; refer to it by an id instead",
            Self::Deep(_) => "flatten them",
        }
    }
}

pub(crate) struct NestingCheck<'a> {
    types: &'a BTreeMap<String, Definition>,
    /// A type that is still being measured has `None`: meeting that again is recursion.
    heights: HashMap<&'a str, Option<usize>>,
}

impl<'a> NestingCheck<'a> {
    pub fn new(types: &'a BTreeMap<String, Definition>) -> Self {
        Self { types, heights: HashMap::new() }
    }

    pub fn check(&mut self, name: &str) -> Result<(), NestingError> {
        self.height(name, 0).map(drop)
    }

    /// How many levels of named types lie below a type.
    fn height(&mut self, name: &str, depth: usize) -> Result<usize, NestingError> {
        match self.heights.get(name) {
            Some(Some(height)) => return Ok(*height),
            Some(None) => return Err(NestingError::Recursive(name.to_owned())),
            None => {}
        }
        // This is checked on the way down, before a long chain of types overflows the stack.
        if depth >= MAX_DEPTH {
            return Err(NestingError::Deep(name.to_owned()));
        }
        let Some((name, definition)) = self.types.get_key_value(name) else { return Ok(0) };

        self.heights.insert(name, None);
        let height = self.height_of_parts(definition, depth);
        // After an error, the check of another type must not take this one for recursive.
        self.heights.remove(name.as_str());

        let height = height?;
        if height >= MAX_DEPTH {
            return Err(NestingError::Deep(name.clone()));
        }
        self.heights.insert(name, Some(height));
        Ok(height)
    }

    fn height_of_parts(
        &mut self,
        definition: &Definition,
        depth: usize,
    ) -> Result<usize, NestingError> {
        let mut height = 0;
        for part in referenced_types(definition) {
            height = height.max(1 + self.height(part, depth + 1)?);
        }
        Ok(height)
    }
}
