//! The files that a template writes beside its launch file, such as its alert rules.

use std::path::{Path, PathBuf};

use serde_json::json;

/// `farm.yaml` and the role `office` give `farm-office.yaml`.
pub fn file_of(base: &Path, role: &str) -> PathBuf {
    let mut name = base.file_stem().unwrap_or("tidewire".as_ref()).to_owned();
    name.push(format!("-{role}.yaml"));
    base.with_file_name(name)
}

/// Makes the template of this name refer to the rules in `file`.
pub fn with_alerts_file(template: &str, name: &str, file: &Path) -> String {
    let file_name = file.file_name().unwrap_or_default().to_string_lossy();
    let quoted = json!(format!("${{launch_dir}}/{file_name}")).to_string();
    template.replace(&format!("\"${{launch_dir}}/{name}-alerts.yaml\""), &quoted)
}
