//! Generates `docs/reference/node-kinds.md`: a section for each kind, with a table of its
//! launch-file keys.
//!
//! A "group" is a set of keys that is declared once, such as those of retention. A group that
//! several kinds share gets one section of its own at the end.

use std::collections::BTreeSet;

use clap::Arg;
use tidewire_edge::kinds::kind::{NodeKind, Placement};
use tidewire_edge::kinds::params::ParamKey;
use tidewire_graph::{ParamSpec, ParamType, TopicHint};

use crate::kinds::ALL;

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
pub fn describe(key: &ParamKey) -> String {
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

/// A Markdown table of keys, or nothing if there are none.
fn table<'a>(keys: impl Iterator<Item = &'a ParamKey>) -> String {
    let rows: String = keys.map(row).collect();
    if rows.is_empty() { rows } else { format!("\n|key|type|option|meaning|\n|-|-|-|-|\n{rows}") }
}

fn row(key: &ParamKey) -> String {
    let ParamSpec { name, ty, required, .. } = key.spec;
    let bold = if required { "**" } else { "" };
    let option = option_cell(key);
    let text = escape_asterisks(&describe(key));
    format!("|{bold}`{name}`{bold}|{}|{option}|{text}|\n", type_name(ty))
}

/// Names the key's option, unless the two have the same name.
fn option_cell(key: &ParamKey) -> String {
    let Some(option) = &key.option else { return "–".to_owned() };
    match option.get_long() {
        None => "arg".to_owned(),
        Some(long) if long.replace('-', "_") == key.spec.name => String::new(),
        Some(long) => format!("`--{long}`"),
    }
}

/// Outside code spans, Markdown takes a pair of asterisks for emphasis.
fn escape_asterisks(text: &str) -> String {
    let mut escaped = String::new();
    let mut in_code = false;
    for c in text.chars() {
        match c {
            '`' => in_code = !in_code,
            '*' if !in_code => escaped.push('\\'),
            _ => {}
        }
        escaped.push(c);
    }
    escaped
}

/// A sentence on the topics that a kind reads or writes, or nothing if there are none.
fn topics(verb: &str, hints: &[TopicHint]) -> String {
    let names = hints.iter().map(|hint| match hint {
        TopicHint::Named(name) => format!("`{name}`"),
        TopicHint::Param(key) | TopicHint::ParamOr(key, _) => format!("*{key}*"),
    });
    let names = names.collect::<Vec<_>>().join(", ");
    if names.is_empty() { names } else { format!(" {verb} {names}.") }
}

/// The group of a key, if more than one kind has that group.
fn shared_group(key: &ParamKey) -> Option<&'static str> {
    let group = key.group?;
    let kinds = ALL.iter().filter(|kind| kind.keys().iter().any(|key| key.group == Some(group)));
    (kinds.count() > 1).then_some(group)
}

/// The heading and the first sentences of a kind's section.
fn overview(kind: &NodeKind) -> String {
    let command = kind.command.map(|name| format!(" (`tidewire {name}`)")).unwrap_or_default();
    let host = match kind.placement {
        Placement::AnyHost => "any host",
        Placement::Local => "local",
        Placement::WithRecorder => "recorder's host",
    };
    format!(
        "\n## {}\n\n{}{command}.{}{} Class {}; {host}; stops as {}.",
        kind.name,
        kind.summary,
        topics("Reads", kind.reads),
        topics("Writes", kind.writes),
        kind.resources.class.name(),
        format!("{:?}", kind.stop_phase).to_lowercase(),
    )
}

pub fn page() -> String {
    let mut page = INTRODUCTION.to_owned();
    let mut group_sections = String::new();
    let mut listed_groups = BTreeSet::new();
    for kind in ALL {
        let keys = kind.keys();
        let groups: BTreeSet<_> = keys.iter().filter_map(shared_group).collect();

        page += &overview(kind);
        if !groups.is_empty() {
            let links: Vec<_> =
                groups.iter().map(|group| format!("[{group}](#{group}-keys)")).collect();
            page += &format!(" Also takes {}.", links.join(", "));
        }
        page += "\n";
        page += &table(keys.iter().filter(|key| shared_group(key).is_none()));

        for group in groups {
            if listed_groups.insert(group) {
                let rows = table(keys.iter().filter(|key| key.group == Some(group)));
                group_sections += &format!("\n## {group} keys\n{rows}");
            }
        }
    }
    page + group_sections.as_str()
}
