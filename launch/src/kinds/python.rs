//! The `python` kind: calls a Python function for each sample. The package's `_node.py` does the work; this file starts it.

use std::ffi::OsString;
use std::os::unix::process::CommandExt;
use std::path::PathBuf;
use std::process::Command;
use std::sync::OnceLock;

use anyhow::Context;
use serde::Deserialize;
use serde_json::Value;
use tidewire_graph::TopicHint;

use super::kind::{Hooks, Kind, ParamMap, Phase, Placement, Profile, Role};
use super::params::{self, Declared};
use crate::base::{Counts, NodeSpec, Remedy, Stop};

pub static KIND: Kind = Kind {
    name: "python",
    summary: "Calls a Python function for each sample, to detect or to enrich",
    command: None,
    params: Params::keys,
    takes_types: true,
    check,
    run,
    stop_phase: Phase::Detector,
    resources: Profile::ANALYSIS,
    placement: Placement::Local,
    reads: &[TopicHint::Param("topics")],
    writes: &[TopicHint::ParamOr("output", "anomaly")],
    hooks: Hooks { exec: Some(exec), role: Role::RunsUserCode, ..Hooks::NONE },
};

params::declare! {
    /// Parameters of a `python` node.
    #[derive(Default, Deserialize)]
    #[serde(default)]
    pub struct Params {
        /// The Python file
        #[arg(skip)]
        pub file: PathBuf => required(InputFile),
        /// A function in it, or a class with callable instances
        #[arg(skip)]
        pub function: String => required(Text),
        /// Topic names or patterns to read
        #[arg(skip)]
        pub topics: Vec<String> => required(List(&Text)),
        /// Keyword arguments for the function or class
        #[arg(skip)]
        pub args: ParamMap => optional(Map(&Any)),
        /// Topic for the results [default: anomaly]
        #[arg(skip)]
        pub output: Option<String> => optional(Text),
        /// Scores above it are anomalies [default: 0]
        #[arg(skip)]
        pub threshold: Option<f64> => optional(Float),
        /// Seconds without such a score that end an anomaly [default: 1]
        #[arg(skip)]
        pub calm_s: Option<f64> => optional(Float),
        /// An interpreter that has the package tidewire
        #[arg(skip)]
        pub python: Option<PathBuf> => optional(Path),
    }
}

/// Runs a `python` node in the interpreter that embeds this process.
pub type Interpreter = fn(&NodeSpec, &Stop, &Counts) -> anyhow::Result<()>;

static INTERPRETER: OnceLock<Option<Interpreter>> = OnceLock::new();

/// Runs a command line in the package. Nothing is imported from the folder that it is started in.
const BOOTSTRAP: &str = "\
import sys
sys.path[:] = filter(None, sys.path)
try:
    from tidewire.__main__ import main
except ImportError as error:
    sys.exit(f'error: {sys.executable} has no package tidewire ({error})\\n  try: pip install tidewire, or name another interpreter in the parameter `python`')
sys.exit(main())";

fn check(params: &Value) -> Result<(), String> {
    let params: Params = params::check(params)?;
    // A file with an absolute path may exist only on the node's host.
    if params.file.is_relative() && !params.file.is_file() {
        return Err(format!("there is no file {} beside the launch file", params.file.display()));
    }
    let wrong = match params {
        _ if params.topics.is_empty() => "`topics` must name at least one topic",
        Params { calm_s: Some(..0.0), .. } => "`calm_s` must be 0 or more seconds",
        _ => return Ok(()),
    };
    Err(wrong.to_owned())
}

/// Sets the embedding interpreter, if there is one.
pub fn set_interpreter(interpreter: Option<Interpreter>) {
    INTERPRETER.get_or_init(|| interpreter);
}

/// The embedding interpreter, else `python3` from the `PATH`.
pub fn interpreter() -> OsString {
    crate::base::process::interpreter().cloned().unwrap_or_else(|| "python3".into())
}

/// Replaces this process with the node's interpreter, unless it already is that interpreter.
fn exec(spec: &NodeSpec) -> anyhow::Result<()> {
    let named = Params::deserialize(&spec.params)?.python;
    if named.is_none() && matches!(INTERPRETER.get(), Some(Some(_))) {
        return Ok(());
    }
    let python = named.map_or_else(interpreter, Into::into);
    let mut spec = spec.clone();
    spec.params.as_object_mut().and_then(|params| params.remove("python"));
    let words = ["-c", BOOTSTRAP, "node", "run", &serde_json::to_string(&spec)?];
    Err(Command::new(&python).args(words).exec())
        .with_context(|| format!("cannot run {}", python.display()))
        .remedy("name an interpreter that has the package tidewire in the parameter `python`")
}

fn run(spec: &NodeSpec, stop: &Stop, counts: &Counts) -> anyhow::Result<()> {
    let interpreter = INTERPRETER.get().copied().flatten();
    interpreter.context("this process is not a Python interpreter")?(spec, stop, counts)
}
