//! Tells a user who interrupts a long import or restore what has become of the data so far.

use std::path::PathBuf;

use signal_hook::consts::{SIGINT, SIGTERM};
use signal_hook::iterator::Signals;
use signal_hook::low_level::emulate_default_handler;
use tidewire_edge::base::output;

/// Prints `message` on SIGINT or SIGTERM, then lets the signal end the process.
pub fn on_interrupt(message: &'static str) -> anyhow::Result<()> {
    clean_up_on_interrupt(message, None)
}

/// Does what [`on_interrupt`] does, and also removes a temporary folder, because no destructor runs
/// when a signal ends the process.
pub fn clean_up_on_interrupt(
    message: &'static str,
    temporary: Option<PathBuf>,
) -> anyhow::Result<()> {
    let mut signals = Signals::new([SIGINT, SIGTERM])?;
    std::thread::spawn(move || {
        for signal in signals.forever() {
            output::note(&format!("\n{message}"));
            if let Some(folder) = &temporary {
                // The command may still be creating files in the folder. The rename stops that.
                let renamed = folder.with_extension("removed");
                let _ = std::fs::rename(folder, &renamed)
                    .and_then(|()| std::fs::remove_dir_all(renamed));
            }
            let _ = emulate_default_handler(signal);
        }
    });
    Ok(())
}
