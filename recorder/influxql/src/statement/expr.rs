//! Expressions in the syntax tree: names, literals, regular expressions, calls and operators.

use std::cmp::Ordering;

use crate::value::{FieldType, Value};

/// An expression of `SELECT`, `WHERE` or `GROUP BY`.
#[derive(Clone, Debug, PartialEq)]
pub enum Expr {
    /// A field or a tag.
    Name(Name),
    /// `*`, `*::field` or `*::tag`
    Star(Option<Type>),
    Literal(Literal),
    /// `/…/`
    Pattern(Pattern),
    /// `function(…)`, the name in lower case.
    Call(String, Vec<Expr>),
    Binary(Op, Box<Expr>, Box<Expr>),
}

impl Expr {
    /// The name, if it is one and nothing else.
    pub fn as_name(&self) -> Option<&Name> {
        match self {
            Self::Name(name) => Some(name),
            _ => None,
        }
    }

    /// Whether this is the time of a row.
    pub(crate) fn is_time(&self) -> bool {
        self.as_name().is_some_and(|name| name.name.eq_ignore_ascii_case("time"))
    }

    /// Whether this is `*` or a regular expression, which stand for any number of names.
    pub(crate) fn is_wildcard(&self) -> bool {
        matches!(self, Self::Star(_) | Self::Pattern(_))
    }

    /// Visits this expression and all inside it, from the left.
    pub(crate) fn walk<'a>(&'a self, visit: &mut impl FnMut(&'a Expr)) {
        visit(self);
        match self {
            Self::Call(_, args) => args.iter().for_each(|arg| arg.walk(visit)),
            Self::Binary(_, left, right) => {
                left.walk(visit);
                right.walk(visit);
            }
            _ => {}
        }
    }

    /// Whether any subexpression satisfies a test.
    pub(crate) fn any(&self, test: impl Fn(&Expr) -> bool) -> bool {
        let mut found = false;
        self.walk(&mut |expr| found |= test(expr));
        found
    }
}

/// A field or a tag, as it is written.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Name {
    /// The name without its quotes.
    pub name: String,
    /// The annotation after `::`. The planner also records here what it has resolved the name to.
    pub kind: Option<Type>,
}

/// The annotation after `::`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Type {
    /// A tag, not a field of the same name.
    Tag,
    /// A field, not a tag of the same name.
    Field,
    /// A field, as another type.
    As(FieldType),
}

/// A value in a statement.
#[derive(Clone, Debug, PartialEq)]
pub enum Literal {
    /// `42`
    Integer(i64),
    /// An integer beyond the range of `i64`.
    Unsigned(u64),
    /// `4.2`
    Float(f64),
    /// `'text'`
    Text(String),
    /// `true`
    Boolean(bool),
    /// `10s`, in nanoseconds.
    Duration(i64),
    /// Nanoseconds since the Unix epoch: `now()`, or a string where a time is expected.
    Time(i64),
}

impl Literal {
    /// The literal for a value. Null and times have none.
    pub fn of(value: &Value) -> Option<Self> {
        Some(match value {
            Value::Integer(value) => Self::Integer(*value),
            Value::Unsigned(value) => Self::Unsigned(*value),
            Value::Float(value) => Self::Float(*value),
            Value::Boolean(value) => Self::Boolean(*value),
            Value::Text(text) => Self::Text(text.to_string()),
            Value::Null | Value::Time(_) => return None,
        })
    }
}

/// A regular expression, which statements write between slashes in the syntax of Go.
#[derive(Clone, Debug)]
pub struct Pattern {
    text: String,
    regex: regex::Regex,
}

impl Pattern {
    pub(crate) fn new(text: String, regex: regex::Regex) -> Self {
        Self { text, regex }
    }

    /// The pattern as it is written, without the slashes.
    pub fn text(&self) -> &str {
        &self.text
    }

    /// The pattern in the syntax of the crate `regex`.
    pub fn regex(&self) -> &str {
        self.regex.as_str()
    }

    /// The only strings that match, if the pattern lists them: `^(a|b)$`
    ///
    /// Dashboards write the values of a variable like this.
    pub fn texts(&self) -> Option<Vec<String>> {
        let anchored = self.text.strip_prefix('^')?.strip_suffix('$')?;
        let in_brackets =
            anchored.strip_prefix('(').and_then(|anchored| anchored.strip_suffix(')'));

        let mut texts = vec![String::new()];
        let mut chars = in_brackets.unwrap_or(anchored).chars();
        while let Some(c) = chars.next() {
            let c = match c {
                // Without brackets, each anchor would apply to only one of the alternatives.
                '|' if in_brackets.is_some() => {
                    texts.push(String::new());
                    continue;
                }
                // Before a letter or a digit a backslash means something else.
                '\\' => chars.next().filter(char::is_ascii_punctuation)?,
                '.' | '+' | '*' | '?' | '(' | ')' | '[' | ']' | '{' | '}' | '^' | '$' | '|' => {
                    return None;
                }
                c => c,
            };
            texts.last_mut()?.push(c);
        }
        Some(texts)
    }

    /// Whether it is found anywhere in a text.
    pub fn is_match(&self, text: &str) -> bool {
        self.regex.is_match(text)
    }
}

impl PartialEq for Pattern {
    fn eq(&self, other: &Self) -> bool {
        self.text == other.text
    }
}

/// A binary operator.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Op {
    /// `OR`
    Or,
    /// `AND`
    And,
    /// `=`
    Equal,
    /// `!=` or `<>`
    NotEqual,
    /// `=~`
    Matches,
    /// `!~`
    NotMatches,
    /// `<`
    Less,
    /// `<=`
    LessEqual,
    /// `>`
    Greater,
    /// `>=`
    GreaterEqual,
    /// `+`
    Add,
    /// `-`
    Subtract,
    /// `|`
    BitOr,
    /// `^`
    BitXor,
    /// `*`
    Multiply,
    /// `/`
    Divide,
    /// `%`
    Remainder,
    /// `&`
    BitAnd,
}

impl Op {
    /// The operator as statements write it.
    pub fn symbol(self) -> &'static str {
        match self {
            Self::Or => "OR",
            Self::And => "AND",
            Self::Equal => "=",
            Self::NotEqual => "!=",
            Self::Matches => "=~",
            Self::NotMatches => "!~",
            Self::Less => "<",
            Self::LessEqual => "<=",
            Self::Greater => ">",
            Self::GreaterEqual => ">=",
            Self::Add => "+",
            Self::Subtract => "-",
            Self::BitOr => "|",
            Self::BitXor => "^",
            Self::Multiply => "*",
            Self::Divide => "/",
            Self::Remainder => "%",
            Self::BitAnd => "&",
        }
    }

    /// Operators of higher precedence bind first. All operators are left-associative.
    pub(crate) fn precedence(self) -> usize {
        match self {
            Self::Or => 0,
            Self::And => 1,
            Self::Add | Self::Subtract | Self::BitOr | Self::BitXor => 3,
            Self::Multiply | Self::Divide | Self::Remainder | Self::BitAnd => 4,
            _ => 2,
        }
    }

    /// Whether the result is a boolean.
    pub fn is_condition(self) -> bool {
        self.precedence() <= Self::Equal.precedence()
    }

    /// Whether a comparison holds. NaN, which has no order, is unequal to everything.
    #[inline]
    pub fn holds(self, order: Option<Ordering>) -> bool {
        match self {
            Self::Equal => order == Some(Ordering::Equal),
            Self::NotEqual => order != Some(Ordering::Equal),
            Self::Less => order == Some(Ordering::Less),
            Self::LessEqual => matches!(order, Some(Ordering::Less | Ordering::Equal)),
            Self::Greater => order == Some(Ordering::Greater),
            Self::GreaterEqual => matches!(order, Some(Ordering::Greater | Ordering::Equal)),
            _ => false,
        }
    }

    /// The comparison with its sides swapped.
    #[must_use]
    pub fn swapped(self) -> Self {
        match self {
            Self::Less => Self::Greater,
            Self::LessEqual => Self::GreaterEqual,
            Self::Greater => Self::Less,
            Self::GreaterEqual => Self::LessEqual,
            other => other,
        }
    }
}
