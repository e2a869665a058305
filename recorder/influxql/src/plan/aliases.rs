//! Names the columns of a result: `SELECT mean(a), mean(b), a + b` gives `mean`, `mean_1` and
//! `a_b`.

use std::collections::HashMap;

use crate::statement::{Expr, Selected};

/// A name for each column: its alias, else a derived name, with a number if that is taken.
pub(super) fn column_names(columns: &[Selected]) -> Vec<String> {
    // Aliases never get a number, so derived names also avoid those of later columns.
    let aliases = columns.iter().filter_map(|column| column.alias.clone());
    let mut taken = TakenNames { next_numbers: aliases.map(|alias| (alias, 1)).collect() };

    let mut names = Vec::with_capacity(columns.len());
    for column in columns {
        names.push(match &column.alias {
            Some(alias) => alias.clone(),
            None => taken.claim(derived_name(&column.expr)),
        });
    }
    names
}

struct TakenNames {
    /// For each name that is taken, the number to try first if it is wanted again.
    next_numbers: HashMap<String, usize>,
}

impl TakenNames {
    /// Takes the name `wanted`, or the next free one of `wanted_1`, `wanted_2` and so on.
    fn claim(&mut self, wanted: String) -> String {
        let mut name = wanted.clone();
        if let Some(mut number) = self.next_numbers.get(&wanted).copied() {
            while self.next_numbers.contains_key(&name) {
                name = format!("{wanted}_{number}");
                number += 1;
            }
            self.next_numbers.insert(wanted, number);
        }
        self.next_numbers.insert(name.clone(), 1);
        name
    }
}

/// Joins the names of the outermost functions, fields and tags of an expression.
fn derived_name(expr: &Expr) -> String {
    let mut parts = Vec::new();
    collect_name_parts(expr, &mut parts);
    parts.join("_")
}

fn collect_name_parts<'a>(expr: &'a Expr, parts: &mut Vec<&'a str>) {
    match expr {
        Expr::Name(name) => parts.push(&name.name),
        Expr::Call(name, _) => parts.push(name),
        Expr::Binary(_, left, right) => {
            collect_name_parts(left, parts);
            collect_name_parts(right, parts);
        }
        _ => {}
    }
}
