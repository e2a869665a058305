//! Prints a message when the user interrupts a command.

use std::path::PathBuf;

use signal_hook::consts::{SIGINT, SIGTERM};
use signal_hook::iterator::Signals;
use signal_hook::low_level::emulate_default_handler;

use crate::base::output;

/// Prints `what` on SIGINT or SIGTERM, then lets the signal end the process.
pub fn on_interrupt(what: &'static str) -> anyhow::Result<()> {
    clean_up_on_interrupt(what, None)
}

/// The same, and removes a temporary folder.
pub fn clean_up_on_interrupt(what: &'static str, temporary: Option<PathBuf>) -> anyhow::Result<()> {
    let mut signals = Signals::new([SIGINT, SIGTERM])?;
    std::thread::spawn(move || {
        for signal in signals.forever() {
            output::note(&format!("\n{what}"));
            if let Some(folder) = &temporary {
                // The command may still be writing into it, and after the rename it finds no path.
                let doomed = folder.with_extension("removed");
                let _ =
                    std::fs::rename(folder, &doomed).and_then(|()| std::fs::remove_dir_all(doomed));
            }
            let _ = emulate_default_handler(signal);
        }
    });
    Ok(())
}
