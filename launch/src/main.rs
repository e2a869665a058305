//! The binary `tidewire`.

use tidewire::embed::{self, Host};
// It only selects the features of dependencies.
use tidewire_unify as _;

fn main() -> std::process::ExitCode {
    let host = Host { again: Vec::new(), python: None, benches: Some(embed::benches()) };
    embed::run(host, std::env::args_os().collect()).into()
}
