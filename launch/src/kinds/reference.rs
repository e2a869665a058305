//! Generates the reference page of the kinds and the JSON Schema of launch files, and compares the committed ones with them.

use std::collections::BTreeSet;
use std::fmt::Write;
use std::path::Path;

use clap::Arg;
use serde_json::{Map, Value, json};
use tidewire_graph::{Class, Options, ParamSpec, ParamType, TopicHint};

use super::kind::{Kind, Placement};
use super::params::Key;
use super::{ALL, SCHEMAS};

const INTRODUCTION: &str = "\
# Node kinds

<!-- Generated from launch/src/kinds: run its tests with TIDEWIRE_BLESS=1. -->

The `params` of each `kind` in a launch file. A key is also the command's option of that name (`max_size` is `--max-size`),
unless the table shows another option, an argument (arg), or none of its own (–). **Bold** keys are required. A list may be a single value. A
relative *file* is looked up beside the launch file first. *Topics* in italics are those that this key names.

Each kind has a default resource class and a default host: any, the launcher's (local), or its recorder's. Kinds stop in this order:
source, detector, bridge, recorder, viewer. A `record` node has no `--filter` and no `--max-hz`, since `tidewire up` compares written
and recorded samples; with snapshots, fewer may be recorded. In a cluster, all members share `keep`, `rollup`, `rules` and the `shard_` keys.
";

/// The description of a key, with the default of its option unless it names its own.
fn describe(key: &Key) -> String {
    let default = key.option.as_ref().map(Arg::get_default_values).unwrap_or_default();
    let default: Vec<_> = default.iter().map(|value| value.to_string_lossy()).collect();
    match &*default.join(",") {
        "" | "0" | "false" => key.spec.help.to_owned(),
        _ if key.spec.help.contains("[default") => key.spec.help.to_owned(),
        default => format!("{} [default: {default}]", key.spec.help),
    }
}

fn type_name(ty: ParamType) -> String {
    match ty {
        ParamType::Bool => "boolean".into(),
        ParamType::Int => "integer".into(),
        ParamType::Float => "number".into(),
        ParamType::String => "string".into(),
        ParamType::Duration => "duration".into(),
        ParamType::Path => "path".into(),
        ParamType::InputFile => "file".into(),
        ParamType::Choice(words) => words.join(", "),
        ParamType::List(ParamType::Any) => "list".into(),
        ParamType::List(item) => format!("{}[]", type_name(*item)),
        ParamType::Map(_) => "map".into(),
        ParamType::Any => "any".into(),
    }
}

fn table<'a>(keys: impl Iterator<Item = &'a Key>) -> String {
    let row = |key: &Key| {
        let ParamSpec { name, ty, required, .. } = key.spec;
        let option = match key.option.as_ref().map(Arg::get_long) {
            None => "–".to_owned(),
            Some(None) => "arg".to_owned(),
            Some(Some(long)) if long.replace('-', "_") == name => String::new(),
            Some(Some(long)) => format!("`--{long}`"),
        };
        let bold = if required { "**" } else { "" };
        // Outside code spans, Markdown takes a pair of asterisks for emphasis.
        let escape =
            |(at, part): (usize, &str)| part.replace('*', if at % 2 == 0 { "\\*" } else { "*" });
        let text = describe(key).split('`').enumerate().map(escape).collect::<Vec<_>>().join("`");
        format!("|{bold}`{name}`{bold}|{}|{option}|{text}|\n", type_name(ty))
    };
    let rows: String = keys.map(row).collect();
    if rows.is_empty() { rows } else { format!("\n|key|type|option|meaning|\n|-|-|-|-|\n{rows}") }
}

fn topics(verb: &str, hints: &[TopicHint]) -> String {
    let names = hints.iter().map(|hint| match hint {
        TopicHint::Named(name) => format!("`{name}`"),
        TopicHint::Param(key) | TopicHint::ParamOr(key, _) => format!("*{key}*"),
    });
    let names = names.collect::<Vec<_>>().join(", ");
    if names.is_empty() { names } else { format!(" {verb} {names}.") }
}

fn page() -> String {
    let users =
        |group| ALL.iter().filter(|kind| kind.keys().iter().any(|key| key.group == group)).count();
    let is_shared = |key: &Key| key.group.is_some() && users(key.group) > 1;
    let (mut page, mut shared, mut listed) =
        (INTRODUCTION.to_owned(), String::new(), BTreeSet::new());
    for kind in ALL {
        let keys = kind.keys();
        let command = kind.command.map(|it| format!(" (`tidewire {it}`)")).unwrap_or_default();
        let host = match kind.placement {
            Placement::AnyHost => "any host",
            Placement::Local => "local",
            Placement::WithRecorder => "recorder's host",
        };
        let _ = write!(
            page,
            "\n## {}\n\n{}{command}.{}{} Class {}; {host}; stops as {}.",
            kind.name,
            kind.summary,
            topics("Reads", kind.reads),
            topics("Writes", kind.writes),
            kind.resources.class.name(),
            format!("{:?}", kind.stop_phase).to_lowercase(),
        );
        let groups: BTreeSet<_> =
            keys.iter().filter(|key| is_shared(key)).filter_map(|key| key.group).collect();
        let links: Vec<_> =
            groups.iter().map(|group| format!("[{group}](#{group}-keys)")).collect();
        if !links.is_empty() {
            let _ = write!(page, " Also takes {}.", links.join(", "));
        }
        let _ = write!(page, "\n{}", table(keys.iter().filter(|key| !is_shared(key))));
        for group in groups.into_iter().filter(|group| listed.insert(*group)) {
            let rows = table(keys.iter().filter(|key| key.group == Some(group)));
            let _ = write!(shared, "\n## {group} keys\n{rows}");
        }
    }
    page + shared.as_str()
}

fn named(definition: &str) -> Value {
    json!({ "$ref": format!("#/definitions/{definition}") })
}

fn or_substitution(schema: Value) -> Value {
    json!({ "anyOf": [schema, named("substitution")] })
}

/// A list, or one item alone.
fn list(item: Value) -> Value {
    json!({ "anyOf": [item, { "type": ["array", "null"], "items": item }] })
}

fn map(value: Value) -> Value {
    json!({ "type": ["object", "null"], "additionalProperties": value })
}

fn choice(words: &[&str]) -> Value {
    or_substitution(json!({ "enum": words }))
}

fn integer(min: i64, max: i64) -> Value {
    or_substitution(json!({ "type": "integer", "minimum": min, "maximum": max }))
}

/// A map with exactly these keys, each with its schema and description.
fn object<S: AsRef<str>>(keys: impl IntoIterator<Item = (&'static str, Value, S)>) -> Value {
    let property = |(name, mut schema, help): (&str, Value, S)| {
        schema["description"] = help.as_ref().into();
        (name.to_owned(), schema)
    };
    let properties: Map<_, _> = keys.into_iter().map(property).collect();
    json!({ "type": ["object", "null"], "additionalProperties": false, "properties": properties })
}

fn value(ty: ParamType) -> Value {
    match ty {
        ParamType::Bool => named("boolean"),
        ParamType::Int => named("integer"),
        ParamType::Float => named("number"),
        ParamType::String | ParamType::Path | ParamType::InputFile => named("text"),
        ParamType::Duration => named("duration"),
        ParamType::Choice(words) => json!({ "anyOf": [choice(words), { "type": "null" }] }),
        ParamType::List(ParamType::String | ParamType::InputFile) => named("texts"),
        ParamType::List(item) => list(value(*item)),
        ParamType::Map(item) => map(value(*item)),
        ParamType::Any => json!({}),
    }
}

fn params_of(kind: &Kind) -> Value {
    let keys = kind.keys();
    let mut params =
        object(keys.iter().map(|key| (key.spec.name, value(key.spec.ty), describe(key))));
    params["description"] = kind.summary.into();
    let required: Vec<_> =
        keys.iter().filter(|key| key.spec.required).map(|key| key.spec.name).collect();
    let mut then = json!({});
    if !required.is_empty() {
        (params["type"], params["required"]) = ("object".into(), json!(required));
        then["required"] = json!(["params"]);
    }
    then["properties"] = json!({ "params": params });
    json!({ "if": { "required": ["kind"], "properties": { "kind": { "const": kind.name } } }, "then": then })
}

fn schema() -> Value {
    let [text, texts, duration] = ["text", "texts", "duration"].map(|name| move || named(name));
    let either = |one: Value, other: Value| json!({ "anyOf": [one, other] });
    let policy = || choice(&["on-failure", "always", "never"]);
    let site_key = || ("site", text(), "The site, which brings the domain");
    let domain = || ("domain", integer(0, 232), "DDS domain");
    let namespace = || ("namespace", text(), "Prefix of topic names");
    let qos = || ("qos", text(), "FILE.xml[::PROFILE], or the name of a shipped profile");
    let env = || ("env", map(text()), "Environment variables");
    let help = || ("help", text(), "A description");
    let when = || ("if", text(), "Only if this condition holds");
    let unless = || ("unless", text(), "Only if this condition does not hold");

    let argument = object([
        ("default", text(), "Without a default, the argument must be given"),
        help(),
        ("choices", texts(), "The allowed values"),
    ]);
    let mut site = object([
        domain(),
        namespace(),
        ("interfaces", texts(), "Network interfaces, by name or address"),
        ("peers", texts(), "IP addresses for discovery without multicast"),
    ]);
    site["required"] = json!(["domain"]);
    let mut host = object([
        ("ssh", text(), "user@host or ssh://user@host:2222"),
        ("options", texts(), "More arguments of ssh"),
        ("program", text(), "Path of tidewire on the host"),
        ("dir", text(), "Working folder on the host"),
        ("agent", text(), "HOST or HOST:PORT of `tidewire agent`"),
        ("key", text(), "File with the agent's key"),
        ("timeout", duration(), "Silence after which the host counts as lost [default: 10s]"),
    ]);
    host["oneOf"] = json!([{ "required": ["ssh"] }, { "required": ["agent", "key"] }]);
    let mut include = object([
        ("file", text(), "Path, relative to this file"),
        ("args", map(text()), "Values of its arguments"),
        namespace(),
        site_key(),
        domain(),
        when(),
        unless(),
    ]);
    include["required"] = json!(["file"]);
    let ready = object([
        ("after", duration(), "Ready this long after the start"),
        ("log", text(), "Ready when its output matches this regular expression"),
        ("timeout", duration(), "The start fails after this long [default: 30s]"),
    ]);
    let respawn = object([
        ("policy", policy(), "When to restart [default: on-failure]"),
        ("backoff", duration(), "First delay, doubled with each restart [default: 500ms]"),
        ("max_backoff", duration(), "Longest delay [default: 10s]"),
        (
            "max",
            either(named("integer"), json!({ "const": "unlimited" })),
            "Restarts in a row [default: 5]",
        ),
    ]);
    let resources = object([
        ("class", choice(&Class::ALL.map(Class::name)), "Resource class"),
        ("cpu", text(), "CPU limit: 0.5, 50% or 500m"),
        ("memory", text(), "Memory limit: 256MiB"),
        ("pin", texts(), "CPUs to run on: [0, 2] or 0-3"),
        ("deadline", duration(), "Longest acceptable delay"),
    ]);
    let kinds: Vec<_> = ALL.iter().map(|kind| kind.name).collect();
    let mut node = object([
        ("name", text(), "Its name, if `nodes` is a list"),
        ("kind", choice(&kinds), "A built-in kind"),
        ("params", map(json!({})), "Parameters of the kind"),
        ("run", texts(), "A program and its arguments, as a list or one line"),
        ("cwd", text(), "Working folder of the program"),
        site_key(),
        domain(),
        namespace(),
        ("remap", map(text()), "Other names for its topics"),
        qos(),
        ("needs", texts(), "Nodes that must be ready first; `name?` only if that node runs"),
        (
            "ready",
            either(choice(&["signal", "started"]), named("ready")),
            "When it counts as ready",
        ),
        ("respawn", either(policy(), named("respawn")), "When it is restarted"),
        when(),
        unless(),
        env(),
        ("cpu", texts(), "CPUs to run on: [0, 2] or 0-3"),
        ("nice", integer(-20, 19), "Scheduling priority"),
        ("stop_timeout", duration(), "Time to stop before it is killed [default: 5s]"),
        ("resources", named("resources"), "Resource class and limits"),
        ("host", texts(), "Hosts it may run on, `local` or `any`"),
        help(),
    ]);
    node["oneOf"] = json!([{ "required": ["kind"] }, { "required": ["run"] }]);
    node["allOf"] = ALL.iter().map(|kind| params_of(kind)).collect();
    let node_list =
        json!({ "type": "array", "items": { "allOf": [named("node")], "required": ["name"] } });
    let file = object([
        ("version", or_substitution(json!({ "enum": [1, "1"] })), "Version of the format"),
        help(),
        ("args", map(either(text(), named("argument"))), "Arguments by name"),
        ("sites", map(named("site")), "Sites by name"),
        ("hosts", map(named("host")), "Other computers by name"),
        site_key(),
        domain(),
        namespace(),
        qos(),
        env(),
        ("nodes", either(map(named("node")), node_list), "Nodes by name, or a list"),
        ("include", list(either(text(), named("include"))), "Other launch files"),
    ]);
    // An empty value leaves a parameter at its default.
    let scalar = |ty: &str| or_substitution(json!({ "type": [ty, "null"] }));
    json!({
        "$schema": "http://json-schema.org/draft-07/schema#",
        "$comment": "Generated from launch/src/kinds. `tidewire check` validates more.",
        "title": "Tidewire launch file",
        "type": "object",
        "properties": file["properties"],
        "patternProperties": { "^x-": { "description": "Anything: a place for YAML anchors" } },
        "additionalProperties": false,
        "anyOf": [{ "required": ["nodes"] }, { "required": ["include"] }],
        "definitions": {
            "substitution": { "type": "string", "pattern": r"\$\{[^}]*\}" },
            "text": { "type": ["string", "number", "boolean", "null"] },
            "texts": list(text()),
            "boolean": scalar("boolean"),
            "integer": scalar("integer"),
            "number": scalar("number"),
            "duration": or_substitution(json!({ "type": ["string", "null"], "pattern": r"^\s*[0-9.].*[A-Za-zµ]\s*$" })),
            "argument": argument, "site": site, "host": host, "include": include,
            "ready": ready, "respawn": respawn, "resources": resources, "node": node,
        },
    })
}

/// JSON with one line per key of the launch file.
fn layout(value: &Value, indent: &str) -> String {
    let (line, inner) = (value.to_string(), format!("{indent}  "));
    let (open, close, items): (_, _, Vec<_>) = match value {
        _ if line.len() <= 240 => return line,
        Value::Array(all) => ('[', ']', all.iter().map(|item| layout(item, &inner)).collect()),
        Value::Object(all) => (
            '{',
            '}',
            all.iter()
                .map(|(key, item)| format!("{}: {}", json!(key), layout(item, &inner)))
                .collect(),
        ),
        _ => return line,
    };
    format!("{open}\n{inner}{}\n{indent}{close}", items.join(&format!(",\n{inner}")))
}

fn compare(file: &str, generated: &str) {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join(file);
    if std::env::var_os("TIDEWIRE_BLESS").is_some() {
        std::fs::create_dir_all(path.parent().unwrap()).unwrap();
        std::fs::write(&path, generated).unwrap();
    }
    let committed = std::fs::read_to_string(&path).unwrap_or_default();
    assert!(committed == generated, "{file} is out of date: run this test with TIDEWIRE_BLESS=1");
}

#[test]
fn the_reference_page_is_current() {
    compare("../docs/reference/node-kinds.md", &page());
}

#[test]
fn the_json_schema_is_current() {
    compare("launch.schema.json", &format!("{}\n", layout(&schema(), "")));
}

/// The parser lists the keys that it knows when it meets an unknown one.
#[test]
fn the_json_schema_has_the_keys_of_the_parser() {
    let schema = schema();
    for (pointer, file) in [
        ("", "{zzzzzz: 1}"),
        ("/definitions/argument", "args: {a: {zzzzzz: 1}}"),
        ("/definitions/site", "sites: {a: {zzzzzz: 1}}"),
        ("/definitions/host", "hosts: {a: {zzzzzz: 1}}"),
        ("/definitions/include", "include: [{zzzzzz: 1}]"),
        ("/definitions/node", "nodes: [{zzzzzz: 1}]"),
        ("/definitions/ready", "nodes: {a: {run: a, ready: {zzzzzz: 1}}}"),
        ("/definitions/respawn", "nodes: {a: {run: a, respawn: {zzzzzz: 1}}}"),
        ("/definitions/resources", "nodes: {a: {run: a, resources: {zzzzzz: 1}}}"),
    ] {
        let options = Options { kinds: &SCHEMAS, ..Options::default() };
        let error = tidewire_graph::parse("a.yaml", file, &options).unwrap_err();
        let problem = error.problems().iter().find(|it| it.what.contains("zzzzzz")).unwrap();
        let known: BTreeSet<_> = problem.remedy.rsplit(": ").next().unwrap().split(", ").collect();
        let properties = schema.pointer(pointer).unwrap()["properties"].as_object().unwrap();
        assert_eq!(known, properties.keys().map(String::as_str).collect(), "{pointer}");
    }
}

/// Most kinds deserialise their parameters into the options of a library, which must know every declared key.
#[test]
fn every_key_reaches_its_node() {
    for kind in ALL {
        let keys = kind.keys();
        let names: BTreeSet<_> = keys.iter().map(|key| key.spec.name).collect();
        assert_eq!(names.len(), keys.len(), "{} declares a key twice", kind.name);
        assert!(
            std::ptr::eq(super::find(kind.name).unwrap(), *kind),
            "two kinds are {}",
            kind.name
        );
        for key in (kind.params)() {
            let error = (kind.check)(&json!({ key.spec.name: null })).err().unwrap_or_default();
            assert!(!error.contains("unknown field"), "{}: {error}", kind.name);
        }
    }
}
