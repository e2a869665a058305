//! Applies a request's retention policy to statements that name none.

use tidewire_influxql::Statement;
use tidewire_influxql::statement::{Measurement, Origin, Select};

/// Sets it in all measurements without one. A `DELETE` that named it would keep the rollups, so there it is not set.
pub fn set(statement: &mut Statement, policy: &str) {
    let all = |from: &mut Vec<Measurement>| from.iter_mut().for_each(|one| set_one(one, policy));
    match statement {
        Statement::Select(select) => set_select(select, policy),
        Statement::Show(show) => all(&mut show.from),
        _ => {}
    }
}

fn set_select(select: &mut Select, policy: &str) {
    for from in &mut select.from {
        match from {
            Origin::Measurement(measurement) => set_one(measurement, policy),
            Origin::Select(inner) => set_select(inner, policy),
        }
    }
}

fn set_one(measurement: &mut Measurement, policy: &str) {
    if measurement.database.is_none() {
        measurement.policy.get_or_insert_with(|| policy.to_owned());
    }
}
