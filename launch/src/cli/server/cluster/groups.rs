//! The replica groups of a sharded cluster, as `tidewire cluster status` prints them.
//!
//! The *shard map* gives each group a share of the series, by a hash of their *shard key*. The
//! *skew* says how unevenly the load is spread.

use tidewire_edge::base::output;
use tidewire_edge::base::output::plain;
use tidewire_server::groups::{GroupReport, GroupState, Groups, MapReport};
use tidewire_store::replication::shards::HashFunction;

const COLUMNS: [&str; 6] = ["GROUP", "STATE", ">SHARE", ">ROWS", ">ON DISK", ">WRITES/S"];

/// A table of the groups, and lines on skew and on the map.
pub fn describe(sharded: &Groups) -> String {
    let mut text = output::table(&COLUMNS, sharded.groups.iter().map(row));
    text += &output::prose(&skew_and_map(sharded));
    text
}

/// A group has figures only if one of its recorders is reachable.
fn row(group: &GroupReport) -> Vec<String> {
    let mut row = vec![
        plain(&group.name).into_owned(),
        group.state.name().to_owned(),
        format!("{:.0}%", 100.0 * group.share),
    ];
    if group.nodes.iter().any(|recorder| recorder.member.answers) {
        let writes = output::count(group.writes_per_s.round() as u64);
        row.extend([output::count(group.rows), output::bytes(group.bytes_on_disk), writes]);
    }
    row.resize(COLUMNS.len(), String::new());
    row
}

fn skew_and_map(sharded: &Groups) -> String {
    let MapReport { version, moving, since, hash, period, keys } = &sharded.map;
    let keys = keys.iter().map(|rule| format!("{}={}; ", rule.tables, rule.tags.join(",")));
    let keys: String = keys.collect();
    let hash = HashFunction::NAMES.iter().find(|name| name.parse() == Ok(*hash)).unwrap_or(&"");
    let period = jiff::SignedDuration::from_nanos(*period);
    let since = since.map(|since| format!(", these shares from {} on", output::time(since)));
    format!(
        "\nskew:      {:.2} in rows, {:.2} in writes (largest group / mean)\n\
         shard key: {}collection point, else all tags ({hash})\n\
         shard map: version {version}, period {period:#}{}{}",
        sharded.skew.rows,
        sharded.skew.writes,
        plain(&keys),
        since.unwrap_or_default(),
        if *moving { ", rows are moving" } else { "" },
    )
}

/// What the operator should know or do. Suggested commands end with `server_option`.
pub fn notes(sharded: &Groups, server_option: &str) -> Vec<String> {
    let note = |group: &GroupReport| {
        let name = plain(&group.name);
        match group.state {
            GroupState::Active | GroupState::Draining => None,
            GroupState::Drained => Some(drained(&name, server_option)),
            GroupState::Unavailable => Some(format!(
                "group {name} has no quorum, so writes of its series fail, and queries that need \
                 it may: start its recorders; if its data is permanently lost: tidewire cluster \
                 remove --group {name} --lost{server_option}"
            )),
        }
    };
    let problem = sharded.problem.iter().map(|problem| plain(problem).into_owned());
    sharded.groups.iter().filter_map(note).chain(problem).collect()
}

/// The message for a group whose data has all moved to the others.
pub fn drained(name: &str, server_option: &str) -> String {
    format!(
        "group {name} is drained: run `tidewire cluster remove --group {name}{server_option}`; \
         to keep it: tidewire cluster drain --group {name} --stop{server_option}"
    )
}
