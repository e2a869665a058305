//! The section "Try next" after a run of a launch file: commands that query, replay and view the
//! run's first recording, ready to be copied.

use tidewire_graph::Graph;
use tidewire_store::TopicSummary;

use crate::base::edition;
use crate::base::output::{self, plain, shell_word};
use crate::base::wrap::continued;
use crate::up::plan;
use crate::up::run::Outcome;

const DAY_S: i64 = 86_400;

/// This query names its columns: the `time` of an anomaly is only that of its publication, and all
/// columns together are too wide for most terminals.
const ANOMALY_QUERY: &str = "SELECT to_timestamp_nanos(start_ns) AS start, point, topic, \
     score\n     FROM anomaly ORDER BY start LIMIT 10";

/// Prints commands that show the first recording.
pub fn print(outcome: &Outcome, graph: &Graph) {
    if outcome.summary.topics.is_empty() {
        return;
    }
    let Some((site, dir)) = outcome.recordings.first() else { return };

    let topics = edition::open_reader(dir).map(|reader| reader.topics()).unwrap_or_default();
    let offsets = replay_offsets(&topics);
    // A viewer shows events at their own timestamps, once it has received them.
    let rate = if offsets.is_empty() { "" } else { " --rate inf" };
    let dir = shell_word(&dir.display().to_string());

    let replay = format!("replay -d {dir} {}{offsets}", bus_options(graph, site));
    let commands = if edition::is_edge() {
        vec![format!("info -d {dir}"), replay]
    } else {
        let query = format!("query -d {dir} {}", shell_word(&example_query(outcome, site)));
        vec![query, replay, format!("view -d {dir}{rate}")]
    };

    output::say("\nTry next:");
    let program = edition::current().program();
    for command in commands {
        output::print(&(continued(&format!("  {program} {command}"), output::columns()) + "\n"));
    }
}

/// A query for the anomalies of a site if it has that topic, or else for its busiest topic.
fn example_query(outcome: &Outcome, site: &str) -> String {
    let topics = || outcome.summary.topics.iter().filter(|counts| counts.site == site);
    if topics().any(|counts| counts.topic == "anomaly") {
        return ANOMALY_QUERY.to_owned();
    }
    let busiest = topics().max_by_key(|counts| counts.recorded);
    let topic = busiest.map_or("vibration", |counts| counts.topic.as_str());
    format!("SELECT * FROM \"{}\" LIMIT 10", plain(topic))
}

/// The domain and interfaces of a site's recorder, so that a replay goes where the data came from.
fn bus_options(graph: &Graph, site: &str) -> String {
    let recorder = graph.nodes.iter().find(|node| {
        node.site.as_deref().unwrap_or_default() == site && plan::records_topics(node)
    });
    let mut options = format!("--domain {}", recorder.map_or(0, |node| node.domain));
    for name in recorder.iter().flat_map(|node| &node.interfaces) {
        options += &format!(" --interface {}", shell_word(name));
    }
    options
}

/// Options that limit a replay to the time range of the busiest topic, if other topics lie more
/// than a day from it. Otherwise today's anomalies about a file from another year would play years
/// later.
fn replay_offsets(topics: &[TopicSummary]) -> String {
    let busiest = topics
        .iter()
        .max_by_key(|topic| topic.samples)
        .and_then(|topic| topic.first.zip(topic.last));
    let recording_start = topics.iter().filter_map(|topic| topic.first).min();
    let recording_end = topics.iter().filter_map(|topic| topic.last).max();
    let (Some((first, last)), Some(recording_start), Some(recording_end)) =
        (busiest, recording_start, recording_end)
    else {
        return String::new();
    };

    let seconds = |from: i64, to: i64| to.saturating_sub(from) / 1_000_000_000;
    let mut options = String::new();
    if seconds(recording_start, first) > DAY_S {
        options.push_str(&format!(" --start-offset {}", seconds(recording_start, first)));
    }
    if seconds(last, recording_end) > DAY_S {
        options.push_str(&format!(" --end-offset {}", seconds(recording_start, last) + 1));
    }
    options
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use tidewire_store::TopicMeta;

    use super::*;

    fn topic(samples: u64, seconds: [i64; 2]) -> TopicSummary {
        let [first, last] = seconds.map(|second| Some(second * 1_000_000_000));
        let meta = Arc::new(TopicMeta::raw("topic", "Type"));
        TopicSummary { meta, samples, alive: samples, bytes: 0, first, last, points: Vec::new() }
    }

    #[test]
    fn the_replay_to_try_next_waits_for_no_other_year() {
        let year = 365 * DAY_S;
        let (file, report) = (topic(900, [0, 600]), topic(5, [year, year + 9]));
        assert_eq!(replay_offsets(&[file.clone(), topic(5, [300, 700])]), "");
        assert_eq!(replay_offsets(&[report, file]), " --end-offset 601");
        let (old, live) = (topic(5, [0, 9]), topic(900, [year, year + 600]));
        assert_eq!(replay_offsets(&[old, live]), format!(" --start-offset {year}"));
        assert_eq!(replay_offsets(&[]), "");
    }
}
