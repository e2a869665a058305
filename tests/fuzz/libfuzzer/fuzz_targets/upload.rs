#![no_main]

use libfuzzer_sys::fuzz_target;

fuzz_target!(init: tidewire_fuzz::begin("upload"), |data: &[u8]| tidewire_fuzz::run("upload", data));
