//! The program `tidewire-fuzzer`, apart from libFuzzer itself. The environment tells it what to do:
//!
//! | variables | effect |
//! |---|---|
//! | none | lists the targets |
//! | `TIDEWIRE_FUZZ_TARGET` | fuzzes that target |
//! | also `TIDEWIRE_FUZZ_SEEDS` | writes its seeds and its dictionary, `words`, to that folder |

use std::path::Path;
use std::sync::LazyLock;
use std::{env, fs, io, process};

use crate::{TARGETS, Target};

static SELECTED: LazyLock<&Target> = LazyLock::new(select_or_exit);

/// Returns if a target is to be fuzzed. Otherwise it does what is asked, and ends the process.
pub fn start() {
    let target = *SELECTED;
    if let Some(folder) = env::var_os("TIDEWIRE_FUZZ_SEEDS") {
        write_seeds(target, folder.as_ref()).expect("the folder can be written");
        process::exit(0);
    }
}

/// Runs the selected target on one input.
pub fn run(data: &[u8]) {
    (SELECTED.run)(data);
}

fn select_or_exit() -> &'static Target {
    let Ok(name) = env::var("TIDEWIRE_FUZZ_TARGET") else {
        for target in TARGETS {
            println!("{}", target.name);
        }
        process::exit(0);
    };
    crate::target(&name).unwrap_or_else(|| {
        eprintln!("there is no fuzz target {name}");
        process::exit(2)
    })
}

fn write_seeds(target: &Target, folder: &Path) -> io::Result<()> {
    fs::create_dir_all(folder)?;
    for (number, seed) in (target.seeds)().iter().enumerate() {
        fs::write(folder.join(format!("seed-{number:02}")), seed)?;
    }
    let dictionary: String = target.words.iter().copied().map(dictionary_line).collect();
    fs::write(folder.join("words"), dictionary)
}

/// Quotes a word for libFuzzer, with every byte escaped.
fn dictionary_line(word: &str) -> String {
    let escaped: String = word.bytes().map(|byte| format!("\\x{byte:02x}")).collect();
    format!("\"{escaped}\"\n")
}
