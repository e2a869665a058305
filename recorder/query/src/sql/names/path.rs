//! Reads and compares the names in the syntax tree.
//!
//! A *path* is an expression of names and constant subscripts, such as `a.b[0].c`. The parser gives
//! it one of three forms, which [`path`] turns into one list of steps.

use datafusion::sql::sqlparser::ast::{
    AccessExpr, Expr, Ident, ObjectName, ObjectNamePart, Subscript, Value,
};

/// One part of a path.
pub(super) struct PathStep {
    /// A name without its quotes, or a subscript with its brackets.
    pub text: String,
    pub quoted: bool,
    is_subscript: bool,
}

impl PathStep {
    pub fn ident(ident: &Ident) -> Self {
        Self { text: ident.value.clone(), quoted: ident.quote_style.is_some(), is_subscript: false }
    }

    /// The step as a node of the syntax tree, in the form that [`split_at_subscript`] leaves.
    pub fn access(&self) -> AccessExpr {
        if self.is_subscript {
            let number = Value::Number(self.text.trim_matches(['[', ']']).into(), false);
            AccessExpr::Subscript(Subscript::Index { index: Expr::value(number) })
        } else {
            AccessExpr::Dot(Expr::value(Value::SingleQuotedString(self.text.clone())))
        }
    }
}

/// The expression as a path of names and constant subscripts, if it is nothing else.
pub(super) fn path(expr: &Expr) -> Option<Vec<PathStep>> {
    match expr {
        Expr::Identifier(ident) => Some(vec![PathStep::ident(ident)]),
        Expr::CompoundIdentifier(idents) => Some(idents.iter().map(PathStep::ident).collect()),
        Expr::CompoundFieldAccess { root, access_chain } => {
            let mut steps = path(root)?;
            for access in access_chain {
                match access {
                    AccessExpr::Dot(inner) => steps.extend(path(inner)?),
                    AccessExpr::Subscript(Subscript::Index { index: Expr::Value(value) }) => {
                        let Value::Number(number, _) = &value.value else { return None };
                        let text = format!("[{number}]");
                        steps.push(PathStep { text, quoted: false, is_subscript: true });
                    }
                    AccessExpr::Subscript(_) => return None,
                }
            }
            Some(steps)
        }
        _ => None,
    }
}

/// A path as the name of a column.
pub(super) fn written(path: &[PathStep]) -> String {
    let mut written = String::new();
    for (index, step) in path.iter().enumerate() {
        if index > 0 && !step.is_subscript {
            written.push('.');
        }
        written.push_str(&step.text);
    }
    written
}

/// Makes `a.b` the root of `a.b[0].c`, and `c` a string. Then only the root is taken for a column,
/// and DataFusion accepts the rest.
pub(super) fn split_at_subscript(expr: &mut Expr) {
    let Expr::CompoundFieldAccess { root, access_chain } = expr else { return };
    if let Expr::Identifier(first) = &**root {
        let names = names_before_subscript(first, access_chain);
        if names.len() > 1 {
            access_chain.drain(..names.len() - 1);
            **root = Expr::CompoundIdentifier(names);
        }
    }
    for access in access_chain {
        if let AccessExpr::Dot(member) = access
            && let Expr::Identifier(name) = member
        {
            *member = Expr::value(Value::SingleQuotedString(name.value.clone()));
        }
    }
}

/// `a` and `b` for `a.b[0].c`.
pub(super) fn names_before_subscript(first: &Ident, access_chain: &[AccessExpr]) -> Vec<Ident> {
    let rest = access_chain.iter().map_while(|access| match access {
        AccessExpr::Dot(Expr::Identifier(name)) => Some(name),
        _ => None,
    });
    std::iter::once(first).chain(rest).cloned().collect()
}

pub(super) fn idents(name: &ObjectName) -> Vec<Ident> {
    name.0.iter().filter_map(ObjectNamePart::as_ident).cloned().collect()
}

/// The parts of a name with dots between them, and without quotes.
pub(super) fn joined(name: &[Ident]) -> String {
    Vec::from_iter(name.iter().map(|part| part.value.as_str())).join(".")
}

/// A name that the planner takes exactly as it is.
pub(super) fn quoted(name: &str) -> Ident {
    Ident::with_quote('"', name)
}

/// Whether two names are equal but for their case, in any script.
pub(super) fn alike(one: &str, other: &str) -> bool {
    if one.is_ascii() && other.is_ascii() {
        return one.eq_ignore_ascii_case(other);
    }
    one.to_lowercase() == other.to_lowercase()
}
