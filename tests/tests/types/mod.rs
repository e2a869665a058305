//! Type discovery (XTypes) on the Cyclone backend, without IDL files: types that a peer announces are echoed, recorded and
//! queried, and a peer reads Tidewire's types from discovery.

mod ours;
mod replayed;
mod theirs;

use tidewire_idl::{TypeHandle, TypeRegistry};
use tidewire_tests::root;

const COUNT: usize = 60;

/// The description of a type that the peers have, too.
fn twin(word: &str) -> TypeHandle {
    let mut types = TypeRegistry::new();
    types.add_file(root().join("tests/interop/machine.idl")).expect("the IDL is right");
    types.get(&format!("works::{word}")).expect("a type of the IDL")
}
