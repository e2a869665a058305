//! Lets the dashboard open a recording in Rerun. The HTTP server knows this only as the trait
//! [`WebViewer`], which supplies the viewer's own files and the data that it shows.

use std::ops::RangeInclusive;
use std::path::Path;

use tidewire_server::WebViewer;
use tidewire_store::StoreReader;
use tidewire_tiers::TIERS;
use tidewire_viewer::{Recorded, ViewError, page};

/// More points per curve add no visible detail, and slow browsers down.
const MAX_CURVE_POINTS: f64 = 50_000.0;

/// Rerun's web viewer, embedded in the binary.
#[derive(Debug)]
pub struct Rerun;

impl WebViewer for Rerun {
    fn file(&self, name: &str) -> Option<(&'static str, &'static [u8])> {
        page::file(name)
    }

    /// Exports the topics and tables that the user `sees`. Returns `None` if `goes_on` cancels the
    /// export.
    fn recording(
        &self,
        folder: &Path,
        times: RangeInclusive<i64>,
        sees: &(dyn Fn(&str) -> bool + Sync),
        goes_on: &(dyn Fn(usize) -> bool + Sync),
    ) -> Result<Option<Vec<u8>>, String> {
        let recording =
            StoreReader::open_tiered(folder, TIERS).map_err(|error| error.to_string())?;
        let types = tidewire_types::registry();
        let name = name(folder);
        let shown = Recorded {
            times,
            sees,
            types,
            max_points: MAX_CURVE_POINTS,
            goes_on,
            ..Recorded::all(&name)
        };
        match shown.to_bytes(&recording) {
            Ok(bytes) => Ok(Some(bytes)),
            Err(ViewError::Unwanted) => Ok(None),
            Err(error) => Err(error.to_string()),
        }
    }
}

/// What a recording is called in Rerun: the name of its folder, without special characters.
pub fn name(folder: &Path) -> String {
    // A path such as `.` has a name only once it is resolved.
    let absolute = folder.canonicalize().unwrap_or_else(|_| folder.to_owned());
    let name =
        absolute.file_name().map_or_else(|| "recording".into(), |name| name.to_string_lossy());
    name.replace(|c: char| !(c.is_alphanumeric() || c == '-' || c == '_'), "_")
}
