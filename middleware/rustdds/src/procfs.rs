//! Lists the threads and descriptors of this process. RustDDS exposes neither its threads nor its
//! sockets, so they are found in `/proc`.

use std::fs;
use std::str::FromStr;

/// The numbers that name the entries of a folder, such as `/proc/self/fd`. What cannot be read is
/// left out, so the list is empty without `/proc`.
pub(crate) fn numbered_entries<N: FromStr>(folder: &str) -> Vec<N> {
    let Ok(entries) = fs::read_dir(folder) else { return Vec::new() };
    entries.flatten().filter_map(|entry| entry.file_name().to_str()?.parse().ok()).collect()
}
