//! The binary `tidewire-edge`.

// It only selects the features of dependencies.
use tidewire_unify_edge as _;

fn main() -> std::process::ExitCode {
    tidewire_edge::small::run(std::env::args_os().collect()).into()
}
