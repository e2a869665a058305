//! `tidewire init plant`: the alert rules that go with its launch file.

use std::path::{Path, PathBuf};

use super::companions::{file_of, with_alerts_file};
use super::write;

pub const NAME: &str = "plant";

pub const TEMPLATE: &str = include_str!("plant.yaml");
const ALERTS: &str = include_str!("plant-alerts.yaml");

/// The launch file for standard output, which has no folder for a second file.
pub fn without_alerts() -> String {
    TEMPLATE.replace("      alerts: ", "      # alerts: ")
}

/// Writes the launch file and its rules, and returns the file of those.
pub fn write_with_alerts(file: &Path, force: bool) -> anyhow::Result<PathBuf> {
    let alerts_file = file_of(file, "alerts");
    write(file, &with_alerts_file(TEMPLATE, NAME, &alerts_file), force)?;
    // Rules that exist are the user's own, and --force is about the launch file.
    if !alerts_file.exists() {
        write(&alerts_file, ALERTS, false)?;
    }
    Ok(alerts_file)
}
