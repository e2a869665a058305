//! Type discovery (XTypes) on the Cyclone backend, without IDL files: types that a peer announces
//! are echoed, recorded and queried, and a peer reads Tidewire's types from discovery.

mod ours;
mod replayed;
mod theirs;

use tidewire_idl::{TypeHandle, TypeRegistry};
use tidewire_tests::root;

/// The number of samples that a publisher writes.
const COUNT: usize = 60;

/// Returns the type `works::{type_name}` from the IDL that describes the peers' types.
fn peer_type(type_name: &str) -> TypeHandle {
    let mut types = TypeRegistry::new();
    types.add_file(root().join("tests/interop/machine.idl")).expect("the IDL is right");
    types.get(&format!("works::{type_name}")).expect("a type of the IDL")
}
