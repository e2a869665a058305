//! The variable `memo`: a map that a script keeps from one row of a series to the next.
//!
//! The caller moves the memo into the script's scope before each run, and gets it back here.

use rhai::{Dynamic, Map, Scope};
use tidewire_table::Table;

use super::MEMO;
use super::program::{Program, ScriptStop};

/// There is a memo for each series, so each must stay small.
const MAX_MEMO_VALUES: usize = 256;

/// A string counts as one more value for each this many bytes.
const STRING_BYTES_PER_VALUE: usize = 16;

/// A map with any entry has a whole node of its tree.
const MAP_BYTES: usize = 512;
const VALUE_BYTES: usize = 32;

/// The memo of one series of a table.
#[derive(Clone, Debug, Default)]
pub(super) struct SeriesMemo {
    pub values: Map,
    /// The most that it has taken so far.
    charged_bytes: usize,
}

impl SeriesMemo {
    /// Keeps the values, and charges their table for them: they take far more than the series' tags.
    pub fn save(&mut self, values: Map, table: &Table) {
        let bytes = MAP_BYTES + VALUE_BYTES * values.values().map(count_values).sum::<usize>();
        if !values.is_empty() && bytes > self.charged_bytes {
            table.charge_series(bytes - self.charged_bytes);
            self.charged_bytes = bytes;
        }
        self.values = values;
    }
}

/// Runs a script, and passes its memo to `save` however the run has ended. An invalid memo is
/// discarded, and is the error of a run that has no other.
pub(super) fn run_with_memo(
    program: &Program,
    scope: &mut Scope<'_>,
    save: impl FnOnce(Map),
) -> Result<(), ScriptStop> {
    let outcome = program.run(scope);
    let Some(variable) = scope.get_mut(MEMO) else { return outcome };
    match validate(std::mem::take(variable)) {
        Ok(memo) => save(memo),
        Err(invalid) if outcome.is_ok() => return Err(invalid),
        Err(_) => {}
    }
    outcome
}

fn validate(memo: Dynamic) -> Result<Map, ScriptStop> {
    let Some(memo) = memo.try_cast::<Map>() else {
        let reason = format!("`{MEMO}` is a map: write `{MEMO}.level = level`");
        return Err(ScriptStop::Broken(reason));
    };
    if memo.values().map(count_values).sum::<usize>() > MAX_MEMO_VALUES {
        let reason = format!("the script keeps more than {MAX_MEMO_VALUES} values in `{MEMO}`");
        return Err(ScriptStop::Limit(reason));
    }
    Ok(memo)
}

/// Counts a value and all that it contains.
fn count_values(value: &Dynamic) -> usize {
    if let Ok(list) = value.as_array_ref() {
        return 1 + list.iter().map(count_values).sum::<usize>();
    }
    if let Ok(map) = value.as_map_ref() {
        return 1 + map.values().map(count_values).sum::<usize>();
    }
    1 + value.as_immutable_string_ref().map_or(0, |text| text.len() / STRING_BYTES_PER_VALUE)
}
