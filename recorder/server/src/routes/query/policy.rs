//! Applies the parameter `rp` of `/query`: the retention policy for InfluxQL statements that name
//! none.

use tidewire_influxql::Statement;
use tidewire_influxql::statement::Measurement;

/// Sets the policy in each measurement that names neither a database nor a policy.
///
/// A `DELETE` is left alone, because one that names a policy keeps the rollups. It gets the policy
/// through its read scope.
pub fn set_default(statement: &mut Statement, policy: &str) {
    let set_if_missing = |measurement: &mut Measurement| {
        if measurement.database.is_none() {
            measurement.policy.get_or_insert_with(|| policy.to_owned());
        }
    };
    match statement {
        Statement::Select(select) => select.change_measurements(&set_if_missing),
        Statement::Show(show) => show.from.iter_mut().for_each(set_if_missing),
        _ => {}
    }
}
