//! Applies a request's retention policy to statements that name none.

use tidewire_influxql::Statement;
use tidewire_influxql::statement::Measurement;

/// Sets it in all measurements without one. A `DELETE` that named it would keep the rollups, so there it is not set.
pub fn set(statement: &mut Statement, policy: &str) {
    let set = |measurement: &mut Measurement| {
        if measurement.database.is_none() {
            measurement.policy.get_or_insert_with(|| policy.to_owned());
        }
    };
    match statement {
        Statement::Select(select) => select.change_measurements(&set),
        Statement::Show(show) => show.from.iter_mut().for_each(set),
        _ => {}
    }
}
