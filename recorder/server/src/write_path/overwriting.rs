//! Tells a client that points of its request overwrite each other.
//!
//! Unless a table is an event table, it keeps one value for each field, tags and time. A client
//! that repeats a timestamp would otherwise lose data without noticing.

use tidewire_store::Batch;

/// Every write route reports the number of such points in this response header.
pub const OVERWRITTEN_HEADER: &str = "tidewire-overwritten";

/// Points that overwrite a value of an earlier point of their request.
#[derive(Debug, Default)]
pub struct Overwriting {
    pub points: u64,
    /// The first table that has such points.
    table: Option<String>,
}

impl Overwriting {
    pub fn count(&mut self, batch: &mut Batch) {
        for rows in batch.finished_tables() {
            let points = rows.overwriting();
            self.points += points;
            if points > 0 {
                self.table.get_or_insert_with(|| rows.table().name.to_string());
            }
        }
    }

    pub fn warning(&self) -> Option<String> {
        let table = self.table.as_ref()?;
        let points = match self.points {
            1 => "1 point overwrites".to_owned(),
            points => format!("{points} points overwrite"),
        };
        Some(format!(
            "{points} values of the same request, with the same tags and time in {table:?}: \
             to keep every point, add events=true to the URL, or name the table in --events"
        ))
    }
}
