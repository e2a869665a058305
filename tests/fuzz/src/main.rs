//! Runs the target that `TIDEWIRE_FUZZ_TARGET` names under libFuzzer, which takes the command line.
//! `.ci/fuzz.sh` builds and starts this program.

#![no_main]

use tidewire_fuzz::fuzzer;

libfuzzer_sys::fuzz_target!(init: fuzzer::start(), |data: &[u8]| fuzzer::run(data));
