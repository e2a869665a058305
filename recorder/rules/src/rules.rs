//! [`Rules`], a loaded and validated rules file. It has no state: a `RuleEngine` applies it to
//! data.

use std::path::Path;
use std::sync::Arc;

use tidewire_yaml::{Source, Unreadable};

use crate::bundle::FileResolver;
use crate::error::RulesError;
use crate::parse;
use crate::rule::Rule;

/// The rules of a file, in order.
///
/// ```
/// use tidewire_rules::Rules;
///
/// let wrong = Rules::parse("rules.yaml", "rules:\n- {table: pump, rnage: {max: 9}}\n", ".".as_ref());
/// assert!(wrong.unwrap_err().to_string().starts_with("rules.yaml:2:17: a rule has no key `rnage`"));
/// ```
#[derive(Clone, Debug)]
pub struct Rules(pub(crate) Arc<[Rule]>);

impl Rules {
    /// Reads a file. The files that it references are resolved in its folder.
    ///
    /// # Errors
    /// [`RulesError::Read`], or [`RulesError::Invalid`] with every problem found.
    pub fn load(path: impl AsRef<Path>) -> Result<Self, RulesError> {
        let path = path.as_ref();
        let files = FileResolver::in_folder(path.parent().unwrap_or(path));
        Self::from_source(&Self::read_source(path)?, &files)
    }

    pub(crate) fn read_source(path: &Path) -> Result<Arc<Source>, RulesError> {
        Source::read(path).map_err(|error| match error {
            Unreadable::System(source) => RulesError::Read { path: path.to_owned(), source },
            Unreadable::Text(problem) => RulesError::Invalid { problems: vec![*problem] },
        })
    }

    /// Parses the text of a file. `name` is used in errors, and referenced files are resolved in
    /// `folder`.
    ///
    /// # Errors
    /// [`RulesError::Invalid`] with every problem found.
    pub fn parse(name: &str, text: &str, folder: &Path) -> Result<Self, RulesError> {
        Self::from_source(&Source::new(name, text), &FileResolver::in_folder(folder))
    }

    /// Whether a file is a rules file, valid or not, rather than a launch file.
    pub fn are_in(path: impl AsRef<Path>) -> bool {
        Source::read(path.as_ref()).is_ok_and(|source| parse::has_rules(&source))
    }

    /// The number of rules.
    pub fn count(&self) -> usize {
        self.0.len()
    }

    pub(crate) fn from_source(
        source: &Arc<Source>,
        files: &FileResolver<'_>,
    ) -> Result<Self, RulesError> {
        let rules = parse::parse_file(source, files).map_err(|mut problems| {
            problems.sort_by_key(|problem| (problem.span.line, problem.span.column));
            RulesError::Invalid { problems }
        })?;
        Ok(Self(rules.into()))
    }
}
