//! Three made-up node kinds, and helpers that parse a text as the launch file `l.yaml` with them.
//!
//! `args` are the `name:=value` arguments of the command line.

use tidewire_graph::{
    Graph, GraphError, KindSchema, Options, ParamSpec, ParamType, TopicHint, parse,
};

pub fn kinds() -> Vec<KindSchema> {
    vec![
        KindSchema {
            name: "sim.pump",
            help: "a pump with three sensors",
            params: vec![
                ParamSpec::optional("rate", ParamType::Float, "vibration samples per second"),
                ParamSpec::optional("seed", ParamType::Int, "seed of the noise"),
                ParamSpec::optional("faults", ParamType::Bool, "whether faults are injected"),
                ParamSpec::optional("mode", ParamType::Choice(&["calm", "rough"]), "how it runs"),
                ParamSpec::optional("period", ParamType::Duration, "time between reports"),
            ],
            reads: vec![],
            writes: vec![TopicHint::Named("vibration"), TopicHint::Named("current")],
        },
        KindSchema {
            name: "record",
            help: "records topics",
            params: vec![
                ParamSpec::required("dir", ParamType::Path, "where the recording goes"),
                ParamSpec::optional(
                    "topics",
                    ParamType::List(&ParamType::String),
                    "what to record",
                ),
                ParamSpec::optional("extra", ParamType::Any, "anything"),
            ],
            reads: vec![TopicHint::ParamOr("topics", "*")],
            writes: vec![],
        },
        KindSchema {
            name: "detect",
            help: "finds anomalies",
            params: vec![ParamSpec::optional("input", ParamType::String, "the topic to watch")],
            reads: vec![TopicHint::ParamOr("input", "vibration")],
            writes: vec![TopicHint::Named("/anomaly")],
        },
    ]
}

/// The graph of a valid file.
pub fn parse_graph(text: &str, args: &[&str]) -> Graph {
    try_parse(text, args).unwrap_or_else(|error| panic!("{error}"))
}

/// The whole message that the user sees for an invalid file.
pub fn error_text(text: &str, args: &[&str]) -> String {
    match try_parse(text, args) {
        Ok(graph) => panic!("no error: {graph:#?}"),
        Err(error) => error.to_string(),
    }
}

/// The first line of each problem of an invalid file: `file:line:column: what`.
pub fn headlines(text: &str, args: &[&str]) -> Vec<String> {
    match try_parse(text, args) {
        Ok(graph) => panic!("no error: {graph:#?}"),
        Err(error) => headlines_of(&error),
    }
}

pub fn headlines_of(error: &GraphError) -> Vec<String> {
    error.problems().iter().map(|problem| format!("{}: {}", problem.span, problem.what)).collect()
}

fn try_parse(text: &str, args: &[&str]) -> Result<Graph, GraphError> {
    let args: Vec<String> = args.iter().map(|arg| (*arg).to_owned()).collect();
    let kinds = kinds();
    parse("l.yaml", text, &Options { kinds: &kinds, args: &args, check_qos: None })
}
