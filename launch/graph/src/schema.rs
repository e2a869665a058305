//! Describes the built-in kinds of nodes: their parameters and their topics.
//!
//! A node either runs a program or names a *kind*, a task that is built into Tidewire. This crate
//! knows no kinds itself. The caller passes a [`KindSchema`] for each, and the `params` of a node
//! are checked against it.
//!
//! ```
//! use tidewire_graph::{KindSchema, ParamSpec, ParamType, TopicHint};
//! let pump = KindSchema {
//!     name: "sim.pump",
//!     help: "a pump with three sensors",
//!     params: vec![
//!         ParamSpec::optional("rate", ParamType::Float, "vibration samples per second"),
//!         ParamSpec::required("point", ParamType::String, "collection point"),
//!     ],
//!     reads: vec![],
//!     writes: vec![TopicHint::Named("vibration"), TopicHint::Named("current")],
//! };
//! assert!(pump.param("rate").is_some_and(|param| !param.required));
//! ```

/// A built-in kind: the name nodes call it by and what it takes.
#[derive(Clone, Debug)]
pub struct KindSchema {
    pub name: &'static str,
    pub help: &'static str,
    pub params: Vec<ParamSpec>,
    /// Topics it reads, for diagrams and checks.
    pub reads: Vec<TopicHint>,
    /// Topics it writes.
    pub writes: Vec<TopicHint>,
}

/// The only parameter of a kind whose real ones are not known.
const ANY_PARAM: &str = "*";

impl KindSchema {
    /// A kind of which only the name is known. The parameters of its nodes are not read.
    pub fn unchecked(name: &'static str) -> Self {
        let params = vec![ParamSpec::optional(ANY_PARAM, ParamType::Any, "")];
        Self { name, help: "", params, reads: Vec::new(), writes: Vec::new() }
    }

    pub(crate) fn is_unchecked(&self) -> bool {
        self.param(ANY_PARAM).is_some()
    }

    /// The parameter of this name.
    pub fn param(&self, name: &str) -> Option<&ParamSpec> {
        self.params.iter().find(|param| param.name == name)
    }
}

/// One parameter of a kind.
#[derive(Clone, Debug)]
pub struct ParamSpec {
    pub name: &'static str,
    pub ty: ParamType,
    pub required: bool,
    pub help: &'static str,
}

impl ParamSpec {
    pub const fn required(name: &'static str, ty: ParamType, help: &'static str) -> Self {
        Self { name, ty, required: true, help }
    }

    pub const fn optional(name: &'static str, ty: ParamType, help: &'static str) -> Self {
        Self { name, ty, required: false, help }
    }
}

/// What a parameter's value must be, and the JSON it becomes.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum ParamType {
    /// `true` or `false`.
    Bool,
    /// An integer.
    Int,
    /// Any number.
    Float,
    /// A string; numbers are taken as they are written.
    String,
    /// A number and a unit (`250ms`, `10s`, `1h`); stays text.
    Duration,
    /// A path, left as it is.
    Path,
    /// A file to read: a relative path is taken from the launch file's folder if it exists there.
    InputFile,
    /// One of these words.
    Choice(&'static [&'static str]),
    /// A list; one value alone is a list of one.
    List(&'static ParamType),
    /// A map with values of this type.
    Map(&'static ParamType),
    /// Anything.
    Any,
}

impl ParamType {
    /// Describes the type for an error message, such as "an integer".
    pub fn expected(&self) -> String {
        match self {
            Self::Bool => "true or false".to_owned(),
            Self::Int => "an integer".to_owned(),
            Self::Float => "a number".to_owned(),
            Self::String => "a string".to_owned(),
            Self::Duration => "a duration such as 250ms or 10s".to_owned(),
            Self::Path | Self::InputFile => "a path".to_owned(),
            Self::Choice(words) => format!("one of {}", words.join(", ")),
            Self::List(item) => format!("a list, each {}", item.expected()),
            Self::Map(value) => format!("a map, each value {}", value.expected()),
            Self::Any => "a value".to_owned(),
        }
    }
}

/// A topic a kind reads or writes, before remaps and namespace.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TopicHint {
    /// A topic with a fixed name.
    Named(&'static str),
    /// The value of this parameter: a name, a pattern with `*` and `?`, or a list of them.
    Param(&'static str),
    /// The value of a parameter (first field), or a default name or pattern (second field).
    ParamOr(&'static str, &'static str),
}
