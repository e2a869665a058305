//! Generates the type of the example `oven`, which is built here so that it shares the workspace's dependencies.

fn main() -> Result<(), Box<dyn std::error::Error>> {
    Ok(tidewire_idl::codegen::Builder::new().file("../examples/own-type/oven.idl").compile()?)
}
