//! Finds shell syntax in a node's `run`, so that the user can be warned of it.
//!
//! No shell runs the command, so the program would get a pipe or a `$NAME` as a plain argument.
//! `run` is written either as one *line* of text, or as a list with one *item* per argument.

/// In a list, only a whole item counts as an operator, since SQL or a script may contain the same
/// characters.
const OPERATORS: [&str; 10] = ["|", "||", "&", "&&", "<", ">", ">>", "2>", "&>", "2>&1"];

/// These programs hand an argument to a shell, which expands its variables.
const SHELLS: [&str; 8] = ["sh", "bash", "dash", "zsh", "ksh", "fish", "ssh", "su"];

/// Text that a shell would interpret.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum ShellSyntax {
    /// A pipe, a redirection, a separator, a wildcard, a comment or a command substitution.
    Operator(String),
    Variable(String),
    HomeFolder,
    SecondLine,
}

impl ShellSyntax {
    /// Finds the first shell syntax in a command that is written as text and splits into `words`.
    pub fn in_line(line: &str, words: &[String]) -> Option<Self> {
        let line = line.trim();
        let expands_variables = calls_shell(words);

        let mut open_quote = None;
        let mut starts_word = true;
        let mut chars = line.char_indices();
        while let Some((offset, c)) = chars.next() {
            let rest = &line[offset..];
            let mut found = None;
            match (open_quote, c) {
                (Some(open), _) if c == open => open_quote = None,
                // A shell interprets nothing between single quotes, and no escaped character.
                (Some('\''), _) => {}
                (_, '\\') => {
                    chars.next();
                }
                // Text between double quotes may be meant for the shell that the command calls.
                (Some(_), _) if expands_variables => {}
                (Some(_), _) => found = Self::substitution(rest),
                (None, '\'' | '"') => open_quote = Some(c),
                (None, _) => found = Self::unquoted(rest, starts_word),
            }
            if found.is_some() {
                return found;
            }
            starts_word = c.is_whitespace();
        }
        None
    }

    /// Checks one item of a command that is written as the list `words`.
    pub fn in_item(item: &str, words: &[String]) -> Option<Self> {
        if OPERATORS.contains(&item) {
            Some(Self::Operator(item.to_owned()))
        } else if calls_shell(words) {
            None
        } else if is_home_path(item) {
            Some(Self::HomeFolder)
        } else {
            Self::substitution(item)
        }
    }

    /// Recognises shell syntax at the start of `text`, which is outside of any quotes.
    fn unquoted(text: &str, starts_word: bool) -> Option<Self> {
        let operator: String = text.chars().take_while(|c| "|&;<>*".contains(*c)).collect();
        if !operator.is_empty() {
            return Some(Self::Operator(operator));
        }
        match text.chars().next()? {
            // An option on the next line continues the command, as its author means it to.
            '\n' if !text.trim_start().starts_with('-') => Some(Self::SecondLine),
            '#' if starts_word => Some(Self::Operator("#".to_owned())),
            '~' if starts_word && is_home_path(text) => Some(Self::HomeFolder),
            _ => Self::substitution(text),
        }
    }

    /// Recognises a variable or a command substitution at the start of `text`.
    fn substitution(text: &str) -> Option<Self> {
        if let Some(opening) = ["$(", "`"].into_iter().find(|opening| text.starts_with(opening)) {
            return Some(Self::Operator(opening.to_owned()));
        }
        let rest = text.strip_prefix('$')?.trim_start_matches('{');
        let name = rest.split(|c: char| !c.is_ascii_alphanumeric() && c != '_').next()?;
        let is_name = name.starts_with(|c: char| !c.is_ascii_digit());
        is_name.then(|| Self::Variable(name.to_owned()))
    }

    pub fn describe(&self) -> String {
        let consequence = match self {
            Self::Operator(operator) => format!("the program gets `{operator}` as plain text"),
            Self::Variable(name) => format!("`${name}` is not replaced by its value"),
            Self::HomeFolder => "`~` is not replaced by the home folder".to_owned(),
            Self::SecondLine => "its further lines are arguments of the first program".to_owned(),
        };
        format!("`run` does not use a shell, so {consequence}")
    }

    pub fn remedy(&self) -> String {
        let shell = "`run: [sh, -c, 'COMMAND']`";
        let fix = match self {
            Self::SecondLine => return format!("write {shell}, or put the command on one line"),
            Self::Operator(_) => shell.to_owned(),
            Self::Variable(name) => format!("`${{env:{name}}}` or {shell}"),
            Self::HomeFolder => "`${env:HOME}`".to_owned(),
        };
        format!("write {fix}; if the text is meant as it is, quote it: `run: program 'TEXT'`")
    }
}

fn calls_shell(words: &[String]) -> bool {
    words.iter().filter_map(|word| word.rsplit('/').next()).any(|name| SHELLS.contains(&name))
}

/// ROS 2 remaps a node's private topic with `~/name:=other`, which is no path.
fn is_home_path(text: &str) -> bool {
    let word = text.split_whitespace().next().unwrap_or_default();
    word == "~" || (word.starts_with("~/") && !word.contains(":="))
}
