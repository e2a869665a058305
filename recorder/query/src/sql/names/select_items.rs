//! Gives select items their written text as an alias, before they are rewritten.
//!
//! A path to a whole *member* (a struct or array that is spread over columns), such as
//! `pose.position`, becomes a long expression. So does a subscript of a list. With the alias, the
//! result has the name that the user wrote, and an outer query finds the item by the same path.
//!
//! An *element* here is the `e` of `unnest(list) AS e`.

use std::collections::HashSet;
use std::ops::ControlFlow;

use datafusion::sql::sqlparser::ast::{Expr, Select, SelectItem, Statement, Value, VisitorMut};

use super::lookup::{ColumnKind, PathContext, PathLookup, PathTarget, addresses};
use super::path::{path, quoted, split_at_subscript, written};
use crate::sql::syntax::nodes::{name_among, plain_arguments};
use crate::sql::walk::{self, visit_expressions};

/// Adds the aliases from the innermost query outwards, and tells `lookup` of them.
pub(super) fn name_as_written(statement: &mut Statement, lookup: &mut PathLookup<'_>) {
    let mut namer = ItemNamer { lookup, context: PathContext::default(), elements: HashSet::new() };
    let _ = walk::visit_mut(statement, &mut namer);
}

struct ItemNamer<'l, 'a> {
    lookup: &'l mut PathLookup<'a>,
    /// The context of the `SELECT` whose items are being named.
    context: PathContext,
    /// The aliases of unnested lists so far, in lower case.
    elements: HashSet<String>,
}

impl VisitorMut for ItemNamer<'_, '_> {
    type Break = ();

    fn post_visit_select(&mut self, select: &mut Select) -> ControlFlow<()> {
        self.lookup.add_select(select);
        self.context = self.lookup.context_of(select);
        for name in self.name_items(&mut select.projection) {
            self.lookup.add_named_item(name, self.context.select_number);
        }

        for item in &select.projection {
            if let SelectItem::ExprWithAlias { expr: Expr::Function(call), alias } = item
                && name_among(call, &["unnest"]).is_some()
                && let Some([list]) = plain_arguments(call).as_deref()
                && (self.is_list(list) || self.starts_with_element(list))
            {
                self.elements.insert(alias.value.to_lowercase());
            }
        }
        ControlFlow::Continue(())
    }
}

impl ItemNamer<'_, '_> {
    /// Adds the aliases to one select list, and returns them.
    fn name_items(&self, items: &mut [SelectItem]) -> Vec<String> {
        let mut names = Vec::new();
        let mut taken: HashSet<String> = items.iter().filter_map(name_of).collect();
        for item in items {
            let SelectItem::UnnamedExpr(expr) = item else { continue };
            let name = if let Some(name) = self.name_within_element(expr, &taken) {
                taken.insert(name.clone());
                name
            } else if self.has_rewritten_part(expr) && !may_have_several_columns(expr) {
                path(expr).map_or_else(|| expr.to_string(), |path| written(&path))
            } else {
                continue;
            };
            // The lookup knows each subquery by its address, so the expression must not be cloned.
            let expr = std::mem::replace(expr, Expr::value(Value::Null));
            *item = SelectItem::ExprWithAlias { expr, alias: quoted(&name) };
            names.push(name);
        }
        names
    }

    /// A member of an element is named as a member of a topic is: `e.pose.x` as `pose.x`. It keeps
    /// the element's name before a subscript, or if the short name is taken.
    fn name_within_element(&self, expr: &Expr, taken: &HashSet<String>) -> Option<String> {
        let path = path(expr)?;
        let (element, member) = path.split_first()?;
        if member.is_empty() || !self.elements.contains(&element.text.to_lowercase()) {
            return None;
        }
        let short = written(member);
        Some(if short.starts_with('[') || taken.contains(&short) {
            expr.to_string()
        } else {
            short
        })
    }

    fn starts_with_element(&self, expr: &Expr) -> bool {
        path(expr).is_some_and(|path| self.elements.contains(&path[0].text.to_lowercase()))
    }

    fn has_rewritten_part(&self, item: &Expr) -> bool {
        // The steps of a path are expressions too, but no paths of their own.
        let mut within_paths = HashSet::new();
        let search = visit_expressions(item, |expr| {
            if within_paths.contains(&std::ptr::from_ref(expr)) {
                return ControlFlow::Continue(());
            }
            if self.is_rewritten(expr) {
                return ControlFlow::Break(());
            }
            if path(expr).is_some() {
                within_paths.extend(addresses(expr));
            }
            ControlFlow::Continue(())
        });
        search.is_break()
    }

    /// Whether an expression becomes a call that was not written: a whole member, or an element of
    /// a list.
    fn is_rewritten(&self, expr: &Expr) -> bool {
        if let Some(path) = self.lookup.resolve(expr, self.context) {
            return matches!(path.target, PathTarget::Member { .. } | PathTarget::Part { .. });
        }
        if !matches!(expr, Expr::CompoundFieldAccess { .. }) {
            return false;
        }
        let mut split = expr.clone();
        split_at_subscript(&mut split);
        matches!(&split, Expr::CompoundFieldAccess { root, .. } if self.is_list(root))
    }

    /// Whether a path is a sequence, or a member, which may be an array.
    fn is_list(&self, expr: &Expr) -> bool {
        let Some(path) = self.lookup.resolve(expr, self.context) else { return false };
        match path.target {
            PathTarget::Column(name) => self.lookup.kind_of(&name) == Some(ColumnKind::List),
            PathTarget::Member { .. } | PathTarget::Part { .. } => true,
        }
    }
}

fn name_of(item: &SelectItem) -> Option<String> {
    match item {
        SelectItem::ExprWithAlias { alias, .. } => Some(alias.value.clone()),
        SelectItem::UnnamedExpr(expr) => path(expr).map(|path| written(&path)),
        _ => None,
    }
}

/// The `unnest` of a struct has a column for each member, so one alias does not fit it.
fn may_have_several_columns(expr: &Expr) -> bool {
    expr.to_string().to_lowercase().starts_with("unnest(")
}
