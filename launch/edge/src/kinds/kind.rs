//! [`NodeKind`]: all that the launcher and the command line know about a built-in kind of node.
//!
//! Each kind's module has one static value of it. A "key" is a parameter as a launch file writes
//! it, under a node's `params`.

use std::path::Path;

use serde_json::{Map, Value};
use tidewire_graph::{Class, Graph, KindSchema, Node, ParamSpec, ParamType, Problem, TopicHint};

use super::params::ParamKey;
use crate::base::{Counts, NodeSpec, Stop};

/// The `params` of a node in a launch file.
pub type ParamMap = Map<String, Value>;

/// A built-in kind of node.
#[derive(Debug)]
pub struct NodeKind {
    /// The value of `kind:` in a launch file.
    pub name: &'static str,
    pub summary: &'static str,
    /// The subcommand that runs it, such as `sim pump`.
    pub command: Option<&'static str>,
    /// Lists the kind's own keys. This is `Params::keys` of a struct that
    /// [`params::declare!`](super::params) declares.
    pub params: fn() -> Vec<ParamKey>,
    /// Whether it takes the key `types`, which the launcher moves to [`NodeSpec::types`].
    pub takes_types: bool,
    /// Validates what the types of the keys cannot express, without starting anything. The user
    /// sees the error's message without its causes.
    pub check: fn(&Value) -> anyhow::Result<()>,
    /// Runs until the work is done or the flag is set.
    pub run: fn(&NodeSpec, &Stop, &Counts) -> anyhow::Result<()>,
    pub stop_phase: StopPhase,
    pub resources: ResourceProfile,
    pub placement: Placement,
    /// The topics that a node reads, as far as a launch file tells them without running.
    pub reads: &'static [TopicHint],
    /// The topics that a node writes, likewise.
    pub writes: &'static [TopicHint],
    pub hooks: KindHooks,
}

impl NodeKind {
    /// All keys that a launch file may give such a node.
    pub fn keys(&self) -> Vec<ParamKey> {
        let mut keys = (self.params)();
        if self.takes_types {
            let help = "Folders with IDL or ROS 2 types";
            keys.push(ParamKey {
                spec: ParamSpec::optional(TYPES, ParamType::List(&ParamType::InputFile), help),
                group: None,
                option: self.command.is_some().then(|| clap::Arg::new(TYPES).long(TYPES)),
            });
        }
        keys
    }

    /// What the parser of launch files needs.
    pub fn schema(&self) -> KindSchema {
        KindSchema {
            name: self.name,
            help: self.summary,
            params: self.keys().into_iter().map(|key| key.spec).collect(),
            reads: self.reads.to_vec(),
            writes: self.writes.to_vec(),
        }
    }

    /// The topics that a launch file's `remap` and `namespace` rename for the running node.
    pub fn remapped_topics(&self, params: &ParamMap) -> Vec<String> {
        let names = self.writes.iter().filter_map(|hint| match *hint {
            TopicHint::Named(name) => Some(name),
            TopicHint::ParamOr(key @ "output", default) => {
                Some(params.get(key).and_then(Value::as_str).unwrap_or(default))
            }
            _ => None,
        });
        names.map(str::to_owned).chain((self.hooks.remapped_topics)(params)).collect()
    }

    /// Where a user finds its parameters.
    pub fn help_hint(&self) -> String {
        match self.command {
            Some(command) => {
                format!("`tidewire {command} --help` lists what a {} node takes", self.name)
            }
            None => format!("docs/reference/node-kinds.md lists what a {} node takes", self.name),
        }
    }
}

/// The key with a node's IDL search paths.
pub const TYPES: &str = "types";

/// When a node stops in a shutdown. Each phase waits for the one before, so the last samples still
/// reach the recorders.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum StopPhase {
    /// Writes samples of its own. External programs stop in this phase.
    Source,
    /// Writes samples in response to those it reads.
    Detector,
    /// Forwards samples to other sites.
    Bridge,
    /// Writes a recording, in the folder that the launcher passes as `dir`.
    Recorder,
    /// Displays samples. It is asked to stop first and awaited last, since no node depends on it.
    Viewer,
}

impl StopPhase {
    /// The phases that stop one after the other.
    pub const SEQUENCE: [Self; 4] = [Self::Source, Self::Detector, Self::Bridge, Self::Recorder];
}

/// What the resource manager assumes about a kind.
#[derive(Debug)]
pub struct ResourceProfile {
    /// The resource class, unless the launch file names one.
    pub class: Class,
    pub urgent_thread: UrgentThread,
    /// The manager never limits the node to fewer bytes.
    pub min_memory: u64,
    /// The manager may choose how its readers wait.
    pub tunes_waiting: bool,
    /// The manager may have it display only every nth sample.
    pub tunes_thinning: bool,
}

impl ResourceProfile {
    pub const fn new(class: Class, urgent_thread: UrgentThread) -> Self {
        Self {
            class,
            urgent_thread,
            min_memory: 32 << 20,
            tunes_waiting: false,
            tunes_thinning: false,
        }
    }

    /// The profile of a node that computes on the samples it reads.
    pub const ANALYSIS: Self =
        Self { tunes_waiting: true, ..Self::new(Class::Compute, UrgentThread::Main) };
}

/// The thread whose scheduling delay matters.
#[derive(Debug)]
pub enum UrgentThread {
    Unknown,
    Main,
    Named(&'static str),
}

/// Where a node runs if its launch file names no `host`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Placement {
    /// The node runs on any host: it keeps no files and listens on no address.
    AnyHost,
    /// The node runs on the launcher's host.
    Local,
    /// The node runs on the host of the recorder whose recording it reads; locally if it names a
    /// `dir`.
    WithRecorder,
}

/// What only a few kinds need. Write `KindHooks::NONE`, or `KindHooks { …, ..KindHooks::NONE }`.
#[derive(Debug)]
pub struct KindHooks {
    /// Adds the parameters whose defaults depend on the launch file.
    pub defaults: fn(&LaunchContext, &mut ParamMap),
    /// Validates the files that the parameters name.
    pub check_files: fn(&LaunchContext, &ParamMap) -> Vec<Problem>,
    /// Names the topics that [`NodeKind::remapped_topics`] cannot derive from [`NodeKind::writes`].
    pub remapped_topics: fn(&ParamMap) -> Vec<String>,
    /// Replaces the node's process with the interpreter that runs it.
    pub exec: Option<fn(&NodeSpec) -> anyhow::Result<()>>,
    pub role: NodeRole,
}

impl KindHooks {
    pub const NONE: Self = Self {
        defaults: |_, _| {},
        check_files: |_, _| Vec::new(),
        remapped_topics: |_| Vec::new(),
        exec: None,
        role: NodeRole::Other,
    };
}

/// How `tidewire up` treats the reports of a kind.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NodeRole {
    /// Records the topics of its site: sources wait for it, and its recording is counted at the
    /// end.
    RecordsTopics,
    /// Stores rows: the summary prints its last note.
    StoresRows,
    /// Writes anomalies, which the status table counts.
    WritesAnomalies,
    /// Writes rows that carry the time of their window, so their age is not a latency.
    WritesWindows,
    /// Runs the user's code: the summary prints its last note as a warning.
    RunsUserCode,
    Other,
}

/// A node's surroundings in its launch file.
pub struct LaunchContext<'a> {
    pub graph: &'a Graph,
    pub node: &'a Node,
    /// The folder of the run's recordings and logs.
    pub output: &'a Path,
    /// The recording of a recorder that the node needs, else of the first recorder of its site.
    pub recording: Option<&'a Path>,
}

impl LaunchContext<'_> {
    /// Defaults `point` to the node's full name.
    pub fn default_point(&self, params: &mut ParamMap) {
        params.entry("point").or_insert_with(|| self.node.participant_name().into());
    }

    /// Defaults `dir` to [`LaunchContext::recording`].
    pub fn default_dir(&self, params: &mut ParamMap) {
        if let Some(dir) = self.recording {
            params.entry("dir").or_insert_with(|| dir.display().to_string().into());
        }
    }

    /// Defaults `state` to a path in the run's folder that is named after the node.
    pub fn default_state(&self, params: &mut ParamMap, extension: &str) {
        let name = self.node.participant_name().replace('/', "-");
        let path = self.output.join(format!("{name}.{extension}"));
        params.entry("state").or_insert(path.display().to_string().into());
    }

    /// A problem at the node's place in the file.
    pub fn problem(&self, what: String, remedy: &str) -> Problem {
        Problem { span: self.node.origin.clone(), what, remedy: remedy.to_owned() }
    }
}
