//! The groups of a sharded cluster, as `tidewire cluster status` prints them.

use tidewire_server::groups::{GroupReport, GroupState, Groups, MapReport};
use tidewire_store::replication::shards::HashFunction;

use crate::base::output::{self, plain};

/// A table of the groups, and lines on skew and on the map.
pub fn describe(all: &Groups) -> String {
    let row = |group: &GroupReport| {
        let mut row = vec![
            plain(&group.name).into_owned(),
            group.state.name().to_owned(),
            format!("{:.0}%", 100.0 * group.share),
        ];
        if group.nodes.iter().any(|it| it.member.answers) {
            let writes = output::count(group.writes_per_s.round() as u64);
            row.extend([output::count(group.rows), output::bytes(group.bytes_on_disk), writes]);
        }
        row.resize(6, String::new());
        row
    };
    let titles = ["GROUP", "STATE", ">SHARE", ">ROWS", ">ON DISK", ">WRITES/S"];
    let table = output::table(&titles, all.groups.iter().map(row));
    let MapReport { version, moving, since, hash, period, keys } = &all.map;
    let keys = keys.iter().map(|rule| format!("{}={}; ", rule.tables, rule.tags.join(",")));
    let keys: String = keys.collect();
    let hash = HashFunction::NAMES.iter().find(|name| name.parse() == Ok(*hash)).unwrap_or(&"");
    let period = jiff::SignedDuration::from_nanos(*period);
    let since = since.map(|since| format!(", these shares from {} on", output::time(since)));
    let lines = format!(
        "\nskew:      {:.2} in rows, {:.2} in writes (largest group / mean)\n\
         shard key: {}collection point, else all tags ({hash})\n\
         shard map: version {version}, period {period:#}{}{}",
        all.skew.rows,
        all.skew.writes,
        plain(&keys),
        since.unwrap_or_default(),
        if *moving { ", rows are moving" } else { "" },
    );
    table + output::prose(&lines).as_str()
}

/// What the operator should know or do. `at` is the option that reaches the server.
pub fn notes(all: &Groups, at: &str) -> Vec<String> {
    let note = |group: &GroupReport| {
        let name = plain(&group.name);
        match group.state {
            GroupState::Active | GroupState::Draining => None,
            GroupState::Drained => Some(drained(&name, at)),
            GroupState::Unavailable => Some(format!(
                "group {name} has no quorum, so writes of its series fail, and queries that need it may: start its recorders; \
                 if its data is permanently lost: tidewire cluster remove --group {name} --lost{at}"
            )),
        }
    };
    let problem = all.problem.iter().map(|problem| plain(problem).into_owned());
    all.groups.iter().filter_map(note).chain(problem).collect()
}

pub fn drained(name: &str, at: &str) -> String {
    format!(
        "group {name} is drained: run `tidewire cluster remove --group {name}{at}`; to keep it: \
         tidewire cluster drain --group {name} --stop{at}"
    )
}
