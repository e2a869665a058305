//! Takes file names apart, looking through the extensions that compression adds.

use std::path::Path;

/// A file's name without the extensions of its compression: `tank.csv` of `logs/tank.csv.gz`. A
/// path without such an extension is returned whole.
pub fn unpacked_name(path: &Path) -> &Path {
    let ending = path.extension().unwrap_or_default().to_string_lossy().to_lowercase();
    match (&*ending, path.file_stem()) {
        ("gz" | "zst" | "zstd" | "zip", Some(stem)) => unpacked_name(Path::new(stem)),
        _ => path,
    }
}

/// A file's name without its extensions: `tank` of `logs/tank.csv.gz`.
pub fn stem(path: &Path) -> String {
    unpacked_name(path).file_stem().unwrap_or_default().to_string_lossy().into_owned()
}

/// A file's extension in lower case: `csv` of `tank.CSV.gz`.
pub fn extension(path: &Path) -> String {
    unpacked_name(path).extension().unwrap_or_default().to_string_lossy().to_lowercase()
}
