//! Prints a message when the user interrupts a command.

use signal_hook::consts::{SIGINT, SIGTERM};
use signal_hook::iterator::Signals;
use signal_hook::low_level::emulate_default_handler;

use crate::base::output;

/// Prints `what` on SIGINT or SIGTERM, then lets the signal end the process.
pub fn on_interrupt(what: &'static str) -> anyhow::Result<()> {
    let mut signals = Signals::new([SIGINT, SIGTERM])?;
    std::thread::spawn(move || {
        for signal in signals.forever() {
            output::note(&format!("\n{what}"));
            let _ = emulate_default_handler(signal);
        }
    });
    Ok(())
}
