//! The last stage of the IDL parser: the checks that need the whole text. Every declared type must
//! be defined, none may contain itself or nest too deeply, and each must be within the codec's
//! limits.

use std::collections::BTreeSet;

use super::ParsedSource;
use super::cursor::Parser;
use super::nesting::{NestingCheck, NestingError};
use super::references::collect_descriptor;
use super::scope::Symbol;
use crate::cdr::Codec;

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
        let mut nesting = NestingCheck::new(&self.parsed.types);
        self.parsed.types.keys().try_for_each(|name| nesting.check(name))
    }

    fn report_nesting(&mut self, error: &NestingError) {
        let (NestingError::Recursive(culprit) | NestingError::Deep(culprit)) = error;
        let span = self.definition_spans.get(culprit).copied().unwrap_or_default();
        self.problems.add(span, error.to_string(), Some(error.help().into()));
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
}
