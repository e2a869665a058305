//! Expressions such as `a.b[0].c`.

use datafusion::sql::sqlparser::ast::{AccessExpr, Expr, Ident, Subscript, Value};

/// One part of a path.
pub(super) struct Step {
    pub text: String,
    pub quoted: bool,
    subscript: bool,
}

impl Step {
    pub fn ident(ident: &Ident) -> Self {
        Self { text: ident.value.clone(), quoted: ident.quote_style.is_some(), subscript: false }
    }

    /// As a part of an expression, after [`split_at_subscript`].
    pub fn access(&self) -> AccessExpr {
        match self.subscript {
            true => {
                let number = Value::Number(self.text.trim_matches(['[', ']']).into(), false);
                AccessExpr::Subscript(Subscript::Index { index: Expr::value(number) })
            }
            false => AccessExpr::Dot(Expr::value(Value::SingleQuotedString(self.text.clone()))),
        }
    }
}

/// The expression as a path of names and constant subscripts, if it is nothing else.
pub(super) fn path(expr: &Expr) -> Option<Vec<Step>> {
    match expr {
        Expr::Identifier(ident) => Some(vec![Step::ident(ident)]),
        Expr::CompoundIdentifier(idents) => Some(idents.iter().map(Step::ident).collect()),
        Expr::CompoundFieldAccess { root, access_chain } => {
            let mut steps = path(root)?;
            for access in access_chain {
                match access {
                    AccessExpr::Dot(inner) => steps.extend(path(inner)?),
                    AccessExpr::Subscript(Subscript::Index { index: Expr::Value(value) }) => {
                        let Value::Number(number, _) = &value.value else { return None };
                        let text = format!("[{number}]");
                        steps.push(Step { text, quoted: false, subscript: true });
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
pub(super) fn written(path: &[Step]) -> String {
    let mut written = String::new();
    for (at, step) in path.iter().enumerate() {
        if at > 0 && !step.subscript {
            written.push('.');
        }
        written.push_str(&step.text);
    }
    written
}

/// Makes `a.b` the root of `a.b[0].c`, and `c` a string. Then only the root is taken for a column, and DataFusion accepts the rest.
pub(super) fn split_at_subscript(expr: &mut Expr) {
    let Expr::CompoundFieldAccess { root, access_chain } = expr else { return };
    if let Expr::Identifier(first) = &**root {
        let names = access_chain.iter().map_while(|access| match access {
            AccessExpr::Dot(Expr::Identifier(name)) => Some(name),
            _ => None,
        });
        let names: Vec<Ident> = std::iter::once(first).chain(names).cloned().collect();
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
