//! Recognises and checks the input of the commands that analyse a file or a recording.

use std::fs::File;
use std::io::Read;
use std::path::Path;

use crate::cli::paths::is_same_file;

/// The first bytes of a model file.
const MODEL_MAGIC: [u8; 8] = *b"TWMODEL\n";

/// Whether a path is that of a table, not of a model. The extension decides, or else the content.
pub fn is_table(path: &Path) -> bool {
    let extension = path.extension().and_then(|extension| extension.to_str()).unwrap_or_default();
    let is_text = ["csv", "tsv", "txt"].iter().any(|known| extension.eq_ignore_ascii_case(known));
    // Reading from a pipe would consume its data.
    let is_pipe = path.metadata().is_ok_and(|metadata| !metadata.is_file() && !metadata.is_dir());
    if is_text || is_pipe {
        return true;
    }
    if extension == "twm" {
        return false;
    }

    let mut head = [0; MODEL_MAGIC.len()];
    let read = File::open(path).and_then(|mut file| file.read(&mut head));
    read.is_ok() && head != MODEL_MAGIC
}

/// Refuses an HTML report that would overwrite its input.
pub fn refuse_overwriting(input: &Path, report: Option<&Path>) -> anyhow::Result<()> {
    if report.is_some_and(|report| is_same_file(report, input)) {
        anyhow::bail!("--html would overwrite {}: give another file", input.display());
    }
    Ok(())
}

/// The folder need not exist yet.
pub fn refuse_file_as_recording(dir: &Path) -> anyhow::Result<()> {
    anyhow::ensure!(!dir.is_file(), "{} is a file, not a recording: leave out -d", dir.display());
    Ok(())
}

/// The column of a CSV file that names the collection point (the machine) of each row: the one
/// called `point`, or that of a historian's tag names.
pub(super) fn point_column(source: &tidewire_csv::Reading) -> Option<usize> {
    let named =
        source.columns().iter().position(|column| column.name.eq_ignore_ascii_case("point"));
    named.or(source.series_column())
}
