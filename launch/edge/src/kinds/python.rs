//! The `python` kind: calls a Python function for each sample. The package's `_node.py` does the
//! work; this file starts it.
//!
//! The node's process begins as `tidewire node run`. [`exec`] replaces it with an interpreter that
//! runs the same command through the Python package. The package has registered an [`Interpreter`]
//! by then, which [`run`] calls.

use std::ffi::OsString;
use std::os::unix::process::CommandExt;
use std::path::PathBuf;
use std::process::Command;
use std::sync::OnceLock;

use anyhow::{Context, bail};
use serde::Deserialize;
use serde_json::Value;
use tidewire_graph::TopicHint;

use super::kind::{KindHooks, NodeKind, NodeRole, ParamMap, Placement, ResourceProfile, StopPhase};
use super::params::{self, Declared};
use crate::base::{Counts, NodeSpec, Remedy, Stop};

pub static KIND: NodeKind = NodeKind {
    name: "python",
    summary: "Calls a Python function for each sample, to detect or to enrich",
    command: None,
    params: Params::keys,
    takes_types: true,
    check,
    run,
    stop_phase: StopPhase::Detector,
    resources: ResourceProfile::ANALYSIS,
    placement: Placement::Local,
    reads: &[TopicHint::Param("topics")],
    writes: &[TopicHint::ParamOr("output", "anomaly")],
    hooks: KindHooks { exec: Some(exec), role: NodeRole::RunsUserCode, ..KindHooks::NONE },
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
const BOOTSTRAP: &str = include_str!("python_bootstrap.py");

fn check(params: &Value) -> anyhow::Result<()> {
    let params: Params = params::from_json(params)?;
    // A file with an absolute path may exist only on the node's host.
    if params.file.is_relative() && !params.file.is_file() {
        bail!("there is no file {} beside the launch file", params.file.display());
    }
    if params.topics.is_empty() {
        bail!("`topics` must name at least one topic");
    }
    if params.calm_s.is_some_and(|seconds| seconds < 0.0) {
        bail!("`calm_s` must be 0 or more seconds");
    }
    Ok(())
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
    let is_embedded = matches!(INTERPRETER.get(), Some(Some(_)));
    if named.is_none() && is_embedded {
        return Ok(());
    }
    let python = named.map_or_else(interpreter, Into::into);

    // The new process comes here too, and would replace itself again if `python` were still set.
    let mut spec = spec.clone();
    if let Some(params) = spec.params.as_object_mut() {
        params.remove("python");
    }

    let args = ["-c", BOOTSTRAP, "node", "run", &serde_json::to_string(&spec)?];
    // `exec` returns only if it fails.
    let error = Command::new(&python).args(args).exec();
    Err(error)
        .with_context(|| format!("cannot run {}", python.display()))
        .remedy("name an interpreter that has the package tidewire in the parameter `python`")
}

fn run(spec: &NodeSpec, stop: &Stop, counts: &Counts) -> anyhow::Result<()> {
    let Some(Some(run_in_python)) = INTERPRETER.get() else {
        bail!("this process is not a Python interpreter");
    };
    run_in_python(spec, stop, counts)
}
