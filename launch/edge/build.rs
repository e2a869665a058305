//! Sets `TIDEWIRE_COMMIT`, which tells apart two builds of the same version.

use std::path::Path;
use std::process::Command;

fn main() {
    println!("cargo::rerun-if-changed=build.rs");
    let commit = checked_out_commit().unwrap_or_else(|| "unknown".to_owned());
    println!("cargo::rustc-env=TIDEWIRE_COMMIT={commit}");
}

fn checked_out_commit() -> Option<String> {
    // An unpacked source archive may lie within the repository of another project.
    if !Path::new("../../.git").exists() {
        return None;
    }
    // A commit changes only the log of HEAD, since HEAD itself names the branch.
    for name in ["HEAD", "logs/HEAD"] {
        let path = rev_parse(&["--git-path", name])?;
        // Cargo would take a missing file for a changed one, on every build.
        if Path::new(&path).exists() {
            println!("cargo::rerun-if-changed={path}");
        }
    }
    rev_parse(&["--short=8", "HEAD"])
}

fn rev_parse(arguments: &[&str]) -> Option<String> {
    let output = Command::new("git").arg("rev-parse").args(arguments).output().ok()?;
    if !output.status.success() {
        return None;
    }
    Some(String::from_utf8_lossy(&output.stdout).trim().to_owned())
}
