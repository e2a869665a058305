//! Opens recordings in Rerun from the dashboard.

use std::ops::RangeInclusive;
use std::path::Path;

use tidewire_server::WebViewer;
use tidewire_store::StoreReader;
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

    fn recording(
        &self,
        folder: &Path,
        times: RangeInclusive<i64>,
        sees: &(dyn Fn(&str) -> bool + Sync),
        goes_on: &(dyn Fn(usize) -> bool + Sync),
    ) -> Result<Option<Vec<u8>>, String> {
        let recording = StoreReader::open(folder).map_err(|error| error.to_string())?;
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

/// What a recording is called in Rerun: its folder.
pub fn name(folder: &Path) -> String {
    let whole = folder.canonicalize().unwrap_or_else(|_| folder.to_owned());
    let name = whole.file_name().map_or_else(|| "recording".into(), |name| name.to_string_lossy());
    name.replace(|c: char| !(c.is_alphanumeric() || c == '-' || c == '_'), "_")
}
