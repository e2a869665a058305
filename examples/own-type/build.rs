//! Makes Rust types of oven.idl.

fn main() -> Result<(), Box<dyn std::error::Error>> {
    Ok(tidewire_idl::codegen::Builder::new().file("oven.idl").compile()?)
}
