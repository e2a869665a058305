//! Generates `launch.schema.json`, the JSON Schema with which editors check launch files.
//!
//! The `params` of the kinds follow from their declarations. All other keys are written out here,
//! and a test compares them with those of the parser.

use serde_json::{Map, Value, json};
use tidewire_edge::kinds::kind::NodeKind;
use tidewire_graph::{Class, ParamType};

use super::page::describe;
use crate::kinds::ALL;

/// Refers to one of the schema's `definitions`.
fn named(definition: &str) -> Value {
    json!({ "$ref": format!("#/definitions/{definition}") })
}

/// Also allows a `${…}`, whose value is known only when the file is loaded.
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

fn type_schema(ty: ParamType) -> Value {
    match ty {
        ParamType::Bool => named("boolean"),
        ParamType::Int => named("integer"),
        ParamType::Float => named("number"),
        ParamType::String | ParamType::Path | ParamType::InputFile => named("text"),
        ParamType::Duration => named("duration"),
        ParamType::Choice(words) => json!({ "anyOf": [choice(words), { "type": "null" }] }),
        ParamType::List(ParamType::String | ParamType::InputFile) => named("texts"),
        ParamType::List(item) => list(type_schema(*item)),
        ParamType::Map(item) => map(type_schema(*item)),
        ParamType::Any => json!({}),
    }
}

/// The rule that a node of this kind takes exactly the kind's keys as `params`.
fn params_of(kind: &NodeKind) -> Value {
    let keys = kind.keys();
    let mut params =
        object(keys.iter().map(|key| (key.spec.name, type_schema(key.spec.ty), describe(key))));
    params["description"] = kind.summary.into();
    let required: Vec<_> =
        keys.iter().filter(|key| key.spec.required).map(|key| key.spec.name).collect();
    let mut then = json!({});
    if !required.is_empty() {
        params["type"] = "object".into();
        params["required"] = json!(required);
        then["required"] = json!(["params"]);
    }
    then["properties"] = json!({ "params": params });
    json!({ "if": { "required": ["kind"], "properties": { "kind": { "const": kind.name } } }, "then": then })
}

fn text() -> Value {
    named("text")
}

fn texts() -> Value {
    named("texts")
}

fn duration() -> Value {
    named("duration")
}

fn either(one: Value, other: Value) -> Value {
    json!({ "anyOf": [one, other] })
}

fn respawn_policy() -> Value {
    choice(&["on-failure", "always", "never"])
}

/// The name, schema and description of a key. The following keys appear in several places of a
/// launch file.
type Property = (&'static str, Value, &'static str);

fn site_key() -> Property {
    ("site", text(), "The site, which brings the domain")
}

fn domain_key() -> Property {
    ("domain", integer(0, 232), "DDS domain")
}

fn namespace_key() -> Property {
    ("namespace", text(), "Prefix of topic names")
}

fn qos_key() -> Property {
    ("qos", text(), "FILE.xml[::PROFILE], or the name of a shipped profile")
}

fn env_key() -> Property {
    ("env", map(text()), "Environment variables")
}

fn help_key() -> Property {
    ("help", text(), "A description")
}

fn if_key() -> Property {
    ("if", text(), "Only if this condition holds")
}

fn unless_key() -> Property {
    ("unless", text(), "Only if this condition does not hold")
}

fn argument_schema() -> Value {
    object([
        ("default", text(), "Without a default, the argument must be given"),
        help_key(),
        ("choices", texts(), "The allowed values"),
    ])
}

fn site_schema() -> Value {
    let mut site = object([
        domain_key(),
        namespace_key(),
        ("interfaces", texts(), "Network interfaces, by name or address"),
        ("peers", texts(), "IP addresses for discovery without multicast"),
    ]);
    site["required"] = json!(["domain"]);
    site
}

fn host_schema() -> Value {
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
    host
}

fn include_schema() -> Value {
    let mut include = object([
        ("file", text(), "Path, relative to this file"),
        ("args", map(text()), "Values of its arguments"),
        namespace_key(),
        site_key(),
        domain_key(),
        if_key(),
        unless_key(),
    ]);
    include["required"] = json!(["file"]);
    include
}

fn ready_schema() -> Value {
    object([
        ("after", duration(), "Ready this long after the start"),
        ("log", text(), "Ready when its output matches this regular expression"),
        ("timeout", duration(), "The start fails after this long [default: 30s]"),
    ])
}

fn respawn_schema() -> Value {
    object([
        ("policy", respawn_policy(), "When to restart [default: on-failure]"),
        ("backoff", duration(), "First delay, doubled with each restart [default: 500ms]"),
        ("max_backoff", duration(), "Longest delay [default: 10s]"),
        (
            "max",
            either(named("integer"), json!({ "const": "unlimited" })),
            "Restarts in a row [default: 5]",
        ),
    ])
}

fn resources_schema() -> Value {
    object([
        ("class", choice(&Class::ALL.map(Class::name)), "Resource class"),
        ("cpu", text(), "CPU limit: 0.5, 50% or 500m"),
        ("memory", text(), "Memory limit: 256MiB"),
        ("pin", texts(), "CPUs to run on: [0, 2] or 0-3"),
        ("deadline", duration(), "Longest acceptable delay"),
    ])
}

fn node_schema() -> Value {
    let kinds: Vec<_> = ALL.iter().map(|kind| kind.name).collect();
    let mut node = object([
        ("name", text(), "Its name, if `nodes` is a list"),
        ("kind", choice(&kinds), "A built-in kind"),
        ("params", map(json!({})), "Parameters of the kind"),
        ("run", texts(), "A program and its arguments, as a list or one line"),
        ("cwd", text(), "Working folder of the program"),
        site_key(),
        domain_key(),
        namespace_key(),
        ("remap", map(text()), "Other names for its topics"),
        qos_key(),
        ("needs", texts(), "Nodes that must be ready first; `name?` only if that node runs"),
        (
            "ready",
            either(choice(&["signal", "started"]), named("ready")),
            "When it counts as ready",
        ),
        ("respawn", either(respawn_policy(), named("respawn")), "When it is restarted"),
        if_key(),
        unless_key(),
        env_key(),
        ("cpu", texts(), "CPUs to run on: [0, 2] or 0-3"),
        ("nice", integer(-20, 19), "Scheduling priority"),
        ("stop_timeout", duration(), "Time to stop before it is killed [default: 5s]"),
        ("resources", named("resources"), "Resource class and limits"),
        ("host", texts(), "Hosts it may run on, `local` or `any`"),
        help_key(),
    ]);
    node["oneOf"] = json!([{ "required": ["kind"] }, { "required": ["run"] }]);
    node["allOf"] = ALL.iter().map(|kind| params_of(kind)).collect();
    node
}

/// The schema of a whole launch file.
pub fn schema() -> Value {
    let node_list =
        json!({ "type": "array", "items": { "allOf": [named("node")], "required": ["name"] } });
    let file = object([
        ("version", or_substitution(json!({ "enum": [1, "1"] })), "Version of the format"),
        help_key(),
        ("args", map(either(text(), named("argument"))), "Arguments by name"),
        ("sites", map(named("site")), "Sites by name"),
        ("hosts", map(named("host")), "Other computers by name"),
        site_key(),
        domain_key(),
        namespace_key(),
        qos_key(),
        env_key(),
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
            "argument": argument_schema(),
            "site": site_schema(),
            "host": host_schema(),
            "include": include_schema(),
            "ready": ready_schema(),
            "respawn": respawn_schema(),
            "resources": resources_schema(),
            "node": node_schema(),
        },
    })
}

/// Writes JSON with about one line per key of the launch file: only long values are broken up.
pub fn layout(value: &Value, indent: &str) -> String {
    const MAX_LINE_BYTES: usize = 240;

    let line = value.to_string();
    if line.len() <= MAX_LINE_BYTES {
        return line;
    }
    let inner = format!("{indent}  ");
    let block = |open: char, items: Vec<String>, close: char| {
        format!("{open}\n{inner}{}\n{indent}{close}", items.join(&format!(",\n{inner}")))
    };
    match value {
        Value::Array(items) => {
            block('[', items.iter().map(|item| layout(item, &inner)).collect(), ']')
        }
        Value::Object(entries) => {
            let entries = entries
                .iter()
                .map(|(key, item)| format!("{}: {}", json!(key), layout(item, &inner)));
            block('{', entries.collect(), '}')
        }
        _ => line,
    }
}
