//! A Python function as a node. The package's `_node.py` does the work; this is the way there.

use std::ffi::OsString;
use std::os::unix::process::CommandExt;
use std::path::PathBuf;
use std::process::Command;
use std::sync::OnceLock;

use anyhow::Context;
use serde::Deserialize;
use serde_json::Value;
use tidewire_graph::{KindSchema, ParamSpec, ParamType, TopicHint};

use crate::base::node::{Counts, Stop};
use crate::base::error::Remedy;
use crate::base::spec::NodeSpec;

/// Runs such a node in the interpreter that this process is.
pub type Interpreter = fn(&NodeSpec, &Stop, &Counts) -> anyhow::Result<()>;

static INTERPRETER: OnceLock<Option<Interpreter>> = OnceLock::new();

/// Runs a command line in the package. Nothing is imported from the folder that it is started in.
const ENTER: &str = "\
import sys
sys.path[:] = filter(None, sys.path)
try:
    from tidewire.__main__ import main
except ImportError as error:
    sys.exit(f'error: {sys.executable} has no package tidewire ({error})\\n  try: pip install tidewire, or name another interpreter in the parameter `python`')
sys.exit(main())";

/// What a launch file may say of it.
pub fn schema() -> KindSchema {
    let (required, optional) = (ParamSpec::required, ParamSpec::optional);
    let (text, float) = (ParamType::String, ParamType::Float);
    KindSchema {
        name: "python",
        help: "calls a Python function for each sample, as a detector or an enrichment",
        params: vec![
            required("file", ParamType::InputFile, "the Python file"),
            required("function", text, "a function in it, or a class whose objects are called"),
            required("topics", ParamType::List(&ParamType::String), "names or patterns to read"),
            optional("args", ParamType::Map(&ParamType::Any), "keywords for the function or class"),
            optional("output", text, "topic that what it returns goes to"),
            optional("threshold", float, "scores above it are anomalies; 0 if left out"),
            optional("calm_s", float, "seconds without such a score that end one; 1 if left out"),
            optional("python", ParamType::Path, "the interpreter, which has the package tidewire"),
            optional("types", ParamType::List(&ParamType::InputFile), "folders with IDL"),
        ],
        reads: vec![TopicHint::Param("topics")],
        writes: vec![TopicHint::ParamOr("output", "anomaly")],
    }
}

/// Those whose values the schema cannot judge.
#[derive(Deserialize)]
struct Params {
    file: PathBuf,
    topics: Vec<String>,
    calm_s: Option<f64>,
    python: Option<PathBuf>,
}

/// Whether the parameters make sense.
pub fn check(params: &Value) -> Result<(), String> {
    let params = Params::deserialize(params).map_err(|error| error.to_string())?;
    // One with a whole path may be on the node's host alone.
    if params.file.is_relative() && !params.file.is_file() {
        return Err(format!("there is no file {} beside the launch file", params.file.display()));
    }
    let wrong = match params {
        _ if params.topics.is_empty() => "`topics` has to name one at least",
        Params { calm_s: Some(..0.0), .. } => "`calm_s` is seconds from 0 on",
        _ => return Ok(()),
    };
    Err(wrong.to_owned())
}

/// Says whether this process is an interpreter.
pub fn runs_by(interpreter: Option<Interpreter>) {
    INTERPRETER.get_or_init(|| interpreter);
}

/// The one that this process is, or else that of the `PATH`.
pub fn interpreter() -> OsString {
    crate::base::process::interpreter().cloned().unwrap_or_else(|| "python3".into())
}

/// Becomes the node's interpreter, and begins anew there, unless this process is that already.
pub fn enter(spec: &NodeSpec) -> anyhow::Result<()> {
    let named = Params::deserialize(&spec.params)?.python;
    if named.is_none() && matches!(INTERPRETER.get(), Some(Some(_))) {
        return Ok(());
    }
    let python = named.map_or_else(interpreter, Into::into);
    let mut spec = spec.clone();
    spec.params.as_object_mut().and_then(|params| params.remove("python"));
    let words = ["-c", ENTER, "node", "run", &serde_json::to_string(&spec)?];
    Err(Command::new(&python).args(words).exec())
        .with_context(|| format!("cannot run {}", python.display()))
        .remedy("name an interpreter that has the package tidewire in the parameter `python`")
}

/// Calls the function until stopped.
pub fn run(spec: &NodeSpec, stop: &Stop, counts: &Counts) -> anyhow::Result<()> {
    let interpreter = INTERPRETER.get().copied().flatten();
    interpreter.context("this process is no Python interpreter")?(spec, stop, counts)
}
