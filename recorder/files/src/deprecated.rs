//! Public items of earlier releases, which are kept so that their callers still compile.

use std::path::Path;

use tidewire_store::Store;

use crate::rows::{self, Kind, Rejects, RowsError};
use crate::{Access, FileImport, FilesError, Import};

#[doc(hidden)]
#[deprecated(note = "use `catch_panic`")]
pub use crate::catch_panic as unharmed;

#[doc(hidden)]
#[deprecated(note = "use `import_all`")]
pub fn import_file<E: From<RowsError> + From<FilesError>>(
    file: &Path,
    store: &Store,
    (row_options, message_options): (&rows::Options, &Import),
    access: &Access,
    rejects: Option<&mut Rejects>,
    progress: &mut dyn FnMut(&str, u64),
) -> Result<FileImport, E> {
    Ok(if Kind::of(file)?.is_some() {
        let progress = &mut |read| progress("rows", read);
        FileImport::Rows(rows::import_as(file, store, row_options, access, rejects, progress)?)
    } else {
        let progress = &mut |read| progress("messages", read);
        FileImport::Messages(crate::import_as(file, store, message_options, access, progress)?)
    })
}
