//! Thread dumps of a process that does not exit.

use std::fmt::Write;
use std::path::Path;
use std::process::{Command, Stdio};

/// Writes each thread's kernel state to `path`, and the stack traces if gdb is installed.
pub fn write(pid: u32, path: &Path) -> std::io::Result<()> {
    let mut dump = String::new();
    for thread in std::fs::read_dir(format!("/proc/{pid}/task"))?.flatten() {
        let _ = writeln!(dump, "thread {}", thread.file_name().display());
        for file in ["comm", "stat", "syscall", "wchan"] {
            let text = std::fs::read_to_string(thread.path().join(file)).unwrap_or_default();
            let _ = writeln!(dump, "  {file}: {}", text.trim());
        }
    }
    // gdb can hang too, on a process that cannot be stopped.
    let gdb = Command::new("timeout")
        .args(["30", "gdb", "-p", &pid.to_string(), "-batch", "-ex", "thread apply all bt"])
        .stdin(Stdio::null())
        .output()?;
    dump.push_str(&String::from_utf8_lossy(&gdb.stdout));
    if !gdb.status.success() {
        let stderr = String::from_utf8_lossy(&gdb.stderr);
        let _ = writeln!(dump, "no stacks, as gdb ended with {}: {stderr}", gdb.status);
    }
    std::fs::write(path, dump)
}
