//! The binary `tidewire-edge`.

fn main() -> std::process::ExitCode {
    tidewire_edge::small::run(std::env::args_os().collect()).into()
}
