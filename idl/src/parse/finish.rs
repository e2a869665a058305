//! The last stage of the IDL parser: the checks that need the whole text. Every declared type must
//! be defined, none may contain itself or nest too deeply, and each must be within the codec's
//! limits.

use std::collections::{BTreeSet, HashMap};

use super::ParsedSource;
use super::cursor::Parser;
use super::references::{collect_descriptor, referenced_types};
use super::scope::Symbol;
use crate::cdr::Codec;
use crate::cdr::plan::MAX_DEPTH;

impl Parser<'_> {
    /// Ends parsing. The result is valid only if no problem was reported.
    pub fn finish(mut self) -> ParsedSource {
        self.check_forward_declarations();
        self.apply_key_lists();
        if self.problems.is_full() {
            return self.parsed;
        }

        match self.check_nesting() {
            Ok(()) => self.check_codec_limits(),
            Err(error) => self.report_nesting(&error),
        }
        self.parsed
    }

    fn check_nesting(&self) -> Result<(), NestingError> {
        let mut heights = HashMap::new();
        for name in self.parsed.types.keys() {
            self.height(name, &mut heights, 0)?;
        }
        Ok(())
    }

    fn report_nesting(&mut self, error: &NestingError) {
        let (culprit, help) = match error {
            NestingError::Recursive(name) => {
                (name, "recursive types are not supported; refer to it by an id instead")
            }
            NestingError::Deep(name) => (name, "flatten them"),
        };
        let span = self.definition_spans.get(culprit).copied().unwrap_or_default();
        self.problems.add(span, error.to_string(), Some(help.into()));
    }

    /// Compiles each complete type, so that one that is too large is reported at its definition.
    fn check_codec_limits(&mut self) {
        let no_inexact_types = BTreeSet::new();
        for name in self.parsed.types.keys() {
            let descriptor =
                collect_descriptor(name, &self.parsed.types, self.known, &no_inexact_types);
            if let Some(descriptor) = descriptor
                && let Err(error) = Codec::new(&descriptor)
            {
                let span = self.definition_spans.get(name).copied().unwrap_or_default();
                self.problems.add(span, error.to_string(), None);
            }
        }
    }

    fn check_forward_declarations(&mut self) {
        let mut undefined: Vec<_> = self
            .symbols
            .iter()
            .filter_map(|(name, symbol)| match symbol {
                Symbol::Forward(span) if !self.known.contains_key(name) => Some((name, *span)),
                _ => None,
            })
            .collect();

        // The order of the errors must not depend on that of the hash map.
        undefined.sort_by_key(|(name, _)| *name);
        for (name, span) in undefined {
            let help = Some("define it in this file or an include".to_owned());
            self.problems.add(span, format!("`{name}` is declared but never defined"), help);
        }
    }

    /// How many levels of named types lie below a type. `heights` remembers the results, and holds
    /// `None` for a type that is still being measured: meeting that again is recursion.
    fn height(
        &self,
        name: &str,
        heights: &mut HashMap<String, Option<usize>>,
        depth: usize,
    ) -> Result<usize, NestingError> {
        match heights.get(name) {
            Some(Some(height)) => return Ok(*height),
            Some(None) => return Err(NestingError::Recursive(name.to_owned())),
            None => {}
        }

        // This is checked on the way down, before a long chain of types overflows the stack.
        if depth >= MAX_DEPTH {
            return Err(NestingError::Deep(name.to_owned()));
        }

        heights.insert(name.to_owned(), None);
        let mut height = 0;
        if let Some(definition) = self.parsed.types.get(name) {
            for part in referenced_types(definition) {
                height = height.max(1 + self.height(part, heights, depth + 1)?);
            }
        }

        if height >= MAX_DEPTH {
            return Err(NestingError::Deep(name.to_owned()));
        }
        heights.insert(name.to_owned(), Some(height));
        Ok(height)
    }
}

#[derive(Debug, thiserror::Error)]
enum NestingError {
    #[error("`{0}` contains itself")]
    Recursive(String),
    #[error("types nest deeper than {MAX_DEPTH} at `{0}`")]
    Deep(String),
}
