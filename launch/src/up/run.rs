//! One run of a graph, from the first process to the last line of the summary.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use anyhow::{Context, bail};
use tidewire_graph::{Class, LOCAL};
use tidewire_resources::host::Means;
use tidewire_resources::report::Report as Latencies;

use super::audit::{Audit, total};
use super::empty_run;
use super::failure::{self, Failure};
use super::plan::{Plan, Program};
use super::protocol::Management;
use super::status_table::StatusTable;
use super::summary::{self, Summary, TopicCounts};
use super::supervisor::{Node, State, Supervisor};
use crate::base::output::{self, plain};
use crate::base::{Activity, NodeSpec};
use crate::kinds::kind::{NodeRole, StopPhase};

pub struct Outcome {
    /// The sample counts and the detectors' score.
    pub summary: Summary,
    pub gaps: Vec<Gap>,
    pub failures: Vec<Failure>,
    pub problems: Vec<String>,
    /// Site and folder of every recording on this host.
    pub recordings: Vec<(String, PathBuf)>,
    /// What the database servers hold, and where other hosts have their recordings.
    pub served: Vec<String>,
    /// Samples that Python functions have missed, and the recorders' last problems: a line each.
    pub warnings: Vec<String>,
    /// If the run recorded nothing, the lines that say why.
    pub why_empty: Vec<String>,
    pub nodes: Vec<NodeLocation>,
    /// Steps of the resource manager after each node's first one.
    pub changes: u64,
    pub latencies: Latencies,
    /// Those on this host.
    pub dashboards: Vec<Dashboard>,
}

/// The dashboard that a node has served.
pub struct Dashboard {
    pub spec: NodeSpec,
    /// Where it listened.
    pub address: String,
    pub url: String,
}

impl Dashboard {
    /// The link to `board` if the node's folder of boards has it, or else to the front page.
    pub fn link(&self, board: Option<&str>) -> String {
        match (board, self.boards()) {
            (Some(board), Some(folder)) if folder.join(format!("{board}.yaml")).is_file() => {
                format!("{}/#/look?board={board}", self.url)
            }
            _ => format!("{}/", self.url),
        }
    }

    pub fn boards(&self) -> Option<&Path> {
        self.spec.params["boards"].as_str().map(Path::new)
    }
}

/// What a run prints while it lasts.
#[derive(Clone, Copy, Debug)]
pub struct Display {
    /// Only warnings and addresses, on standard error.
    pub quiet: bool,
    /// Nothing comes before the links to the dashboards.
    pub links_first: bool,
    /// The board that those links open, where a dashboard has it.
    pub board: Option<&'static str>,
    /// How many steps the resource manager made, and what a host does not allow it.
    pub resources: bool,
    /// Each of those steps.
    pub steps: bool,
}

/// Where a node ran last, and as what.
#[derive(serde::Serialize)]
pub struct NodeLocation {
    node: String,
    host: Option<String>,
    class: Option<Class>,
    restarts: u32,
}

pub struct Gap {
    pub node: String,
    pub down: Duration,
    /// Samples written at its site that it did not record.
    pub missing: u64,
    /// Samples recorded twice, since TRANSIENT_LOCAL writers resend their history to the restarted recorder.
    pub again: u64,
}

impl Outcome {
    pub fn mismatched(&self) -> impl Iterator<Item = &TopicCounts> {
        self.summary.topics.iter().filter(|b| !b.counts_match())
    }
}

/// Announces `activity`, and runs `plan` until its limit or a signal.
pub fn run(
    plan: Plan,
    management: Management,
    activity: &Activity,
    display: Display,
) -> anyhow::Result<Outcome> {
    let (limit, quiet) = (activity.limit, display.quiet);
    for dir in
        plan.nodes.iter().filter(|it| it.hosts == [LOCAL]).filter_map(|it| it.recording.as_ref())
    {
        std::fs::create_dir_all(dir).with_context(|| format!("cannot create {}", dir.display()))?;
    }
    if !display.links_first {
        activity.announce();
    }
    if !quiet && !plan.hosts.is_empty() {
        output::say(&format!(
            "connecting to {}",
            plan.hosts.iter().map(|it| &*it.name).collect::<Vec<_>>().join(", ")
        ));
    }
    let mut supervisor = Supervisor::new(plan, management)?;
    let mut table = StatusTable::new(display);
    let started = Instant::now();
    let mut interrupted = supervisor.await_hosts()?;
    if display.links_first {
        let has_links = |supervisor: &Supervisor| {
            let mut nodes = supervisor.nodes.iter();
            supervisor.all_up() || nodes.all(|it| !it.plan.has_http() || it.page().is_some())
        };
        while !interrupted && !has_links(&supervisor) {
            interrupted = supervisor.turn(Duration::from_millis(20));
            give_up_on_failures(&mut supervisor, &mut table)?;
        }
        show_dashboards(&supervisor, display);
        activity.announce();
    }
    while !interrupted && !supervisor.all_up() {
        interrupted = supervisor.turn(Duration::from_millis(20));
        give_up_on_failures(&mut supervisor, &mut table)?;
        table.draw(&supervisor, limit);
    }
    if !interrupted {
        table.clear();
        show_hosts(&supervisor, management, display);
        if !display.links_first {
            show_dashboards(&supervisor, display);
        }
        show_viewers(&supervisor, quiet);
    }
    table.begin();
    // If the start is interrupted, rates count from the launch.
    let begun = if interrupted { started } else { Instant::now() };
    while !interrupted && (limit.is_zero() || begun.elapsed() < limit) && supervisor.has_sources() {
        interrupted = supervisor.turn(Duration::from_millis(50));
        table.draw(&supervisor, limit);
    }
    let lasted = begun.elapsed();
    table.clear();
    let ended = supervisor.nodes.iter().filter(|node| node.state == State::Done);
    let ended = ended.map(|node| node.plan.name.clone()).collect();
    supervisor.stop();
    Ok(conclude(&mut supervisor, lasted, &ended))
}

/// Prints the nodes of each host, and the resources that they do not get there.
fn show_hosts(supervisor: &Supervisor, management: Management, display: Display) {
    let quiet = display.quiet;
    let print = if quiet { output::note } else { output::say };
    for (at, host) in supervisor.hosts.iter().enumerate() {
        let nodes: Vec<&Node> =
            supervisor.nodes.iter().filter(|node| node.host == Some(at)).collect();
        if supervisor.hosts.len() > 1 && !nodes.is_empty() {
            print(&format!(
                "on {}: {}",
                host.name,
                nodes.iter().map(|it| &*it.plan.name).collect::<Vec<_>>().join(", ")
            ));
        }
        let missing = [Means::Realtime, Means::Nice, Means::Shares]
            .into_iter()
            .filter(|it| host.abilities.finding(*it).remedy.is_some());
        let missing: Vec<&str> = missing.map(Means::name).collect();
        let is_wanted = management != Management::Off
            && nodes.iter().any(|it| it.plan.demand.resources.class.is_some());
        if !quiet && display.resources && is_wanted && !missing.is_empty() {
            print(&format!(
                "the host `{}` does not allow {}: see `tidewire doctor` there",
                host.name,
                missing.join(", ")
            ));
        }
        for node in &nodes {
            for lack in host.abilities.lacks(&node.plan.asked) {
                output::note(&format!(
                    "warning: {}: {}; {}",
                    node.plan.name,
                    lack.found,
                    lack.remedy.unwrap_or_default()
                ));
            }
        }
    }
}

fn show_dashboards(supervisor: &Supervisor, display: Display) {
    let print = if display.quiet { output::note } else { output::say };
    let several = supervisor.nodes.iter().filter(|node| node.page().is_some()).count() > 1;
    for node in &supervisor.nodes {
        if let Some(page) = node.page() {
            let of =
                if several { format!("  ({})", plain(&node.plan.name)) } else { String::new() };
            let link = match dashboard(node) {
                Some(local) => local.link(display.board),
                None => format!("{page}/"),
            };
            print(&format!("dashboard: {link}{of}"));
        }
    }
}

fn show_viewers(supervisor: &Supervisor, quiet: bool) {
    let print = if quiet { output::note } else { output::say };
    for node in supervisor.nodes.iter().filter(|node| node.plan.phase == StopPhase::Viewer) {
        if !node.report.note.is_empty() {
            let place = plain(&node.report.note);
            let place = place.strip_prefix("live view: ").unwrap_or(&place);
            print(&format!("in Rerun:   {place}"));
        }
    }
}

/// Stops the run if a node has failed to start, and reports the end of that node's log.
fn give_up_on_failures(supervisor: &mut Supervisor, table: &mut StatusTable) -> anyhow::Result<()> {
    if let Err(error) = supervisor.check_hosts() {
        table.clear();
        supervisor.stop();
        return Err(error);
    }
    let Some(failed) = supervisor.failed().next().map(|n| n.plan.name.clone()) else {
        return Ok(());
    };
    table.clear();
    let log = supervisor.log(&failed);
    let mut words = supervisor.last_lines(&failed, 12);
    // Each restart logs the same lines.
    let mut seen = BTreeSet::new();
    words.retain(|line| seen.insert(line.clone()));
    supervisor.stop();
    let mut text = format!("node `{failed}` failed to start; its log {} ends with", log.display());
    for line in &words {
        text.push_str("\n    | ");
        text.push_str(line);
    }
    if words.is_empty() {
        text.push_str(" nothing");
    }
    bail!(text);
}

fn conclude(supervisor: &mut Supervisor, lasted: Duration, ended: &BTreeSet<String>) -> Outcome {
    let (mut topics, mut problems, mut faults, mut anomalies) =
        (Vec::new(), Vec::new(), Vec::new(), Vec::new());
    let (mut recordings, mut remote) = (Vec::new(), Vec::new());
    // Samples on disk: several recorders of a site may have the same ones.
    let (mut disk, mut samples) = (0, 0);
    let mut sites: Vec<(String, Vec<Audit>)> = Vec::new();
    for index in 0..supervisor.nodes.len() {
        let node = &supervisor.nodes[index];
        let (site, Some(dir)) = (node.plan.site.clone(), node.plan.recording.clone()) else {
            continue;
        };
        // A run that is stopped at once has no recording.
        if !node.has_worked {
            continue;
        }
        match supervisor.location(node, &dir) {
            (Some(host), dir) => remote.push(format!(
                "{} has recorded into {} on the host `{host}`",
                node.plan.name,
                dir.display()
            )),
            (None, dir) => recordings.push((site.clone(), dir)),
        }
        let at = sites.iter().position(|(known, _)| *known == site).unwrap_or_else(|| {
            sites.push((site.clone(), Vec::new()));
            sites.len() - 1
        });
        let names = at_site(supervisor, &site).flat_map(Node::topics).cloned().collect();
        match supervisor.audit(index, &dir, names) {
            Ok(mut audits) => {
                disk += audits.disk;
                faults.append(&mut audits.faults);
                anomalies.append(&mut audits.anomalies);
                problems.extend(audits.problems.iter().map(|problem| format!("{site} {problem}")));
                sites[at].1.push(audits);
            }
            Err(problem) => problems.push(problem),
        }
    }
    for (site, audits) in &sites {
        let recorded = audits.iter().flat_map(|audits| audits.recorded.keys());
        let names: BTreeSet<String> =
            at_site(supervisor, site).flat_map(Node::topics).chain(recorded).cloned().collect();
        for topic in names {
            let counts = counts(supervisor, site, &topic, audits, &mut problems);
            let keep = recorders(supervisor, site).filter(|it| it.topic(&topic).recorded > 0);
            samples += counts.recorded * keep.count().max(1) as u64;
            // Topics that a node only offers, such as the output of a detector that saw nothing.
            if counts
                != (TopicCounts {
                    site: counts.site.clone(),
                    topic: counts.topic.clone(),
                    snapshots: counts.snapshots,
                    continued: counts.continued,
                    ..TopicCounts::default()
                })
            {
                topics.push(counts);
            }
        }
    }
    let recorded: u64 = topics.iter().map(|b| b.recorded).sum();
    let summary = Summary {
        anomalies: summary::score(&faults, &anomalies),
        bytes_per_sample: if samples > 0 { disk as f64 / samples as f64 } else { 0.0 },
        samples_per_s: recorded as f64 / lasted.as_secs_f64().max(1e-3),
        topics,
    };
    // A recording that cannot be queried only seems empty.
    let is_empty = summary.is_empty() && problems.is_empty();
    Outcome {
        why_empty: if is_empty { empty_run::explain(supervisor, ended) } else { Vec::new() },
        gaps: gaps(supervisor, &summary),
        failures: failure::all(supervisor),
        dashboards: supervisor.nodes.iter().filter_map(dashboard).collect(),
        served: [notes(supervisor, NodeRole::StoresRows), remote].concat(),
        warnings: [NodeRole::RecordsTopics, NodeRole::RunsUserCode]
            .map(|it| notes(supervisor, it))
            .concat(),
        nodes: supervisor.nodes.iter().map(|node| location(supervisor, node)).collect(),
        changes: supervisor.changes,
        latencies: std::mem::take(&mut supervisor.latencies),
        summary,
        problems,
        recordings,
    }
}

fn counts(
    supervisor: &Supervisor,
    site: &str,
    topic: &str,
    audits: &[Audit],
    problems: &mut Vec<String>,
) -> TopicCounts {
    let mut counts =
        TopicCounts { site: site.to_owned(), topic: topic.to_owned(), ..TopicCounts::default() };
    counts.written = supervisor.written(site, topic);
    // Each recorder that keeps the topic has to have all of it.
    let reports = || recorders(supervisor, site).map(|it| it.topic(topic));
    let kept = || reports().filter(|report| report.received > 0);
    counts.received = kept().map(|report| report.received).min().unwrap_or(0);
    counts.recorded = kept().map(|report| report.recorded).min().unwrap_or(0);
    // Recorders outside snapshot mode must have everything.
    let waits = |node: &&Node| !node.report.details["snapshot"].is_null();
    let is_whole = |node: &Node| node.topic(topic).recorded == node.topic(topic).received;
    let (some, others): (Vec<&Node>, Vec<&Node>) = recorders(supervisor, site).partition(waits);
    counts.snapshots = !some.is_empty() && others.into_iter().all(is_whole);
    let has = |audits: &Audit| audits.recorded.contains_key(topic);
    counts.table = !audits.is_empty() && !audits.iter().any(has);
    counts.ruled = recorders(supervisor, site).any(|it| !it.report.details["rules"].is_null());
    let restarted = recorders(supervisor, site).any(|n| n.restarts > 0);
    let recorded = total(audits.iter().filter_map(|it| Some((it.group, *it.recorded.get(topic)?))));
    counts.continued = audits.iter().any(|it| it.is_continued);
    counts.has_uploads = audits.iter().any(|it| it.uploaded.contains(topic));
    if restarted
        && !counts.continued
        && let Some(recorded) = recorded
    {
        // What a killed recorder acknowledged after its last report is known to the recording only.
        counts.recorded = recorded;
        counts.received = counts.received.max(recorded);
    }
    let (mut rows, mut failed) = (Vec::new(), None);
    for audits in audits {
        match audits.rows.get(topic) {
            Some(Ok(count)) => rows.push((audits.group, *count)),
            Some(Err(error)) if has(audits) => problems.push(format!("{site} {topic}: {error}")),
            // Not every recorder has to keep it.
            Some(Err(error)) => failed = Some(error),
            None => {}
        }
    }
    if rows.is_empty() && counts.recorded > 0 {
        problems.extend(failed.map(|error| format!("{site} {topic}: {error}")));
    }
    counts.queried = total(rows).unwrap_or(0);
    counts
}

fn at_site<'a>(supervisor: &'a Supervisor, site: &'a str) -> impl Iterator<Item = &'a Node> {
    // Only written and recorded samples are counted, not those that a viewer or detector reads.
    supervisor
        .nodes
        .iter()
        .filter(move |n| n.plan.site == site && n.plan.phase != StopPhase::Viewer)
}

fn recorders<'a>(supervisor: &'a Supervisor, site: &'a str) -> impl Iterator<Item = &'a Node> {
    at_site(supervisor, site).filter(|n| n.plan.phase == StopPhase::Recorder)
}

fn gaps(supervisor: &Supervisor, summary: &Summary) -> Vec<Gap> {
    let away =
        supervisor.nodes.iter().filter(|n| n.plan.phase == StopPhase::Recorder && n.restarts > 0);
    away.map(|n| {
        let audits = || summary.topics.iter().filter(|b| b.site == n.plan.site);
        Gap {
            node: n.plan.name.clone(),
            down: n.down,
            missing: audits().map(|b| b.written.saturating_sub(b.recorded)).sum(),
            again: audits().map(|b| b.recorded.saturating_sub(b.written)).sum(),
        }
    })
    .collect()
}

fn dashboard(node: &Node) -> Option<Dashboard> {
    let Program::Builtin(spec) = &node.plan.program else { return None };
    let address = node.report.details["http"].as_str().filter(|_| node.plan.hosts == [LOCAL])?;
    let (address, url) = (address.to_owned(), node.page()?.to_owned());
    Some(Dashboard { spec: (**spec).clone(), address, url })
}

/// The last notes of the nodes with this role.
fn notes(supervisor: &Supervisor, role: NodeRole) -> Vec<String> {
    let nodes =
        supervisor.nodes.iter().filter(|it| it.has_role(role) && !it.report.note.is_empty());
    nodes.map(|node| format!("{}: {}", node.plan.name, node.report.note)).collect()
}

fn location(supervisor: &Supervisor, node: &Node) -> NodeLocation {
    NodeLocation {
        node: node.plan.name.clone(),
        host: node.host.map(|at| supervisor.hosts[at].name.clone()),
        class: node.plan.demand.resources.class,
        restarts: node.restarts,
    }
}
