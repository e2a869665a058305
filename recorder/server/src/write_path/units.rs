//! Keeps the units in the header of posted CSV with its table, and refuses other units later.

use tidewire_csv::unit;
use tidewire_points::Reader;
use tidewire_store::Store;
use tidewire_store::description::{self, Descriptions};

use crate::api_error::ApiError;

/// The units of one request, once its header has been checked.
#[derive(Default)]
pub(super) struct PostedUnits(Option<(String, Vec<(String, String)>)>);

impl PostedUnits {
    /// Fails if the table has a field in another unit.
    pub fn check(
        &mut self,
        reader: &Reader<'_>,
        store: &Store,
        database: &str,
    ) -> Result<(), ApiError> {
        if self.0.is_some() {
            return Ok(());
        }
        let Some((table, units)) = reader.units() else { return Ok(()) };
        let (_, units) = self.0.insert((table.to_owned(), units));
        if units.is_empty() {
            return Ok(());
        }

        let stored = Descriptions::read(store.dir())?.of(database, table).units;
        for (field, posted) in units {
            if let Some(kept) = stored.get(field)
                && kept != posted
                && !unit::conversion(posted, kept).is_ok_and(|conversion| conversion.is_identity())
            {
                let text = format!("`{field}` is in {posted} here, and in {kept} in the table");
                let hint = "send the file to /api/v1/import, which converts units";
                return Err(ApiError::new(400, text).hint(hint));
            }
        }
        Ok(())
    }

    /// Call this once rows are stored. They stay even if their units cannot be kept.
    pub fn save(self, store: &Store, database: &str) {
        let Some((table, units)) = self.0.filter(|(_, units)| !units.is_empty()) else { return };
        let saved = description::change(store.dir(), database, &table, |description| {
            for (field, unit) in units {
                description.units.entry(field).or_insert(unit);
            }
        });
        if let Err(error) = saved {
            tracing::warn!(table, %error, "the units of a table are not kept");
        }
    }
}
