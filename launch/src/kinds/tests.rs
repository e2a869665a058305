//! Tests how launch files with the full program's kinds are planned.

use std::path::Path;

use tidewire_edge::kinds;
use tidewire_edge::kinds::kind::StopPhase;
use tidewire_edge::up::file_staging::Folders;
use tidewire_edge::up::plan::{Plan, Program, hosts};
use tidewire_edge::up::protocol::Management;
use tidewire_graph::{Deployment, KindSchema};

use super::ALL;

pub fn installed_schemas() -> Vec<KindSchema> {
    kinds::install(ALL);
    kinds::schemas()
}

#[test]
fn the_small_program_knows_the_name_of_every_kind() {
    assert_eq!(ALL.iter().map(|kind| kind.name).collect::<Vec<_>>(), kinds::NAMES);
}

#[test]
fn sources_stop_first_and_recorders_after_bridges() {
    let phase = |name| ALL.iter().find(|kind| kind.name == name).unwrap().stop_phase;
    let order: Vec<_> = ["pump", "detect", "bridge", "record"].map(phase).into();
    assert_eq!(order, StopPhase::SEQUENCE);
    assert_eq!(phase("view"), StopPhase::Viewer);
}

#[test]
fn nodes_that_write_or_read_a_recording_stay_on_its_host() {
    let text = "hosts: {edge: {ssh: edge}}\nsites: {a: {domain: 1}, b: {domain: 2}}\nnodes:\n  \
                      here: {kind: record, site: a}\n  \
                      there: {kind: record, site: b, host: edge}\n  \
                      bell: {kind: alert, site: b, params: {rules: r.yaml}}\n  \
                      pump: {kind: pump, site: a}\n  \
                      eyes: {kind: view, site: a, host: any}\n";
    let options = tidewire_graph::Options { kinds: &installed_schemas(), ..Default::default() };
    let deployment = Deployment::parse("a.yaml", text, &options).unwrap();
    let hosts: Vec<String> =
        deployment.graph.nodes.iter().map(|node| hosts(&deployment, node).join(" ")).collect();
    assert_eq!(hosts, ["local", "edge", "edge", "local edge", "local edge"]);
}

#[test]
fn a_run_ends_with_its_sources_only_if_all_of_them_can_end() {
    let ends = |nodes: &str| {
        let text = format!("nodes: {{rec: {{kind: record}}, {nodes}}}");
        let options = tidewire_graph::Options { kinds: &installed_schemas(), ..Default::default() };
        let deployment = Deployment::parse("a.yaml", &text, &options).unwrap();
        Plan::new(&deployment, Folders::default(), &[], Management::Off).has_finite_sources()
    };
    assert!(ends("a: {kind: csv, params: {file: a.csv}}, b: {run: [sleep, '1']}"));
    assert!(ends("a: {kind: replay, params: {dir: a}}"));
    assert!(!ends("a: {kind: csv, params: {file: a.csv, loop: true}}"));
    assert!(!ends("a: {run: [sleep, '1'], respawn: always}"));
    assert!(!ends("a: {run: [sleep, '1']}, b: {kind: pump}"));
    assert!(!ends("db: {kind: serve}"));
}

#[test]
fn a_graph_becomes_processes() {
    let text = "sites: {plant: {domain: 42, namespace: north}, lab: {domain: 43, interfaces: [lo]}}\n\
                    nodes:\n  \
                      rec: {kind: record, site: plant}\n  \
                      db: {kind: serve, site: plant, params: {keep: 30d}}\n  \
                      pump1: {kind: pump, site: plant, needs: rec, remap: {current: motor}, params: {seed: 3}}\n  \
                      eyes: {kind: view, site: lab}\n  \
                      bell: {kind: alert, site: plant, params: {rules: r.yaml}}\n  \
                      gong: {kind: alert, site: lab, needs: db, params: {rules: r.yaml, output: gong}}\n  \
                      other: {run: [sleep, '1'], site: lab}\n";
    let options = tidewire_graph::Options { kinds: &installed_schemas(), ..Default::default() };
    let deployment = Deployment::parse("a.yaml", text, &options).unwrap();
    let plan = Plan::new(
        &deployment,
        Folders { output: "out".into(), ..Folders::default() },
        &[],
        Management::Adaptive,
    );
    let node = |name: &str| plan.nodes.iter().find(|node| node.name == name).unwrap();
    let spec = |name: &str| match &node(name).program {
        Program::Builtin(spec) => spec.clone(),
        Program::External { .. } => panic!("{name} is built in"),
    };
    assert!(
        plan.nodes.iter().filter_map(|node| node.recording.as_ref()).eq([Path::new("out/plant")])
    );
    assert_eq!(spec("plant/rec").params["dir"], "out/plant");
    assert_eq!(spec("plant/db").params["dir"], "out/db");
    let pump = spec("plant/pump1");
    assert_eq!((pump.domain, pump.wait_for.as_slice()), (42, &["plant/rec".to_owned()][..]));
    assert_eq!(pump.remap["current"], "north/motor");
    assert_eq!(pump.remap["vibration"], "north/vibration");
    assert_eq!((&pump.params["seed"], &pump.params["point"]), (&3.into(), &"plant/pump1".into()));
    assert_eq!(node("plant/pump1").needs, ["plant/rec"]);
    let (bell, gong) = (spec("plant/bell"), spec("lab/gong"));
    assert_eq!((&bell.params["dir"], &gong.params["dir"]), (&"out/plant".into(), &"out/db".into()));
    assert_eq!(bell.params["state"], "out/plant-bell.alerts.json");
    assert_eq!((&*bell.remap["alert"], &*gong.remap["gong"]), ("north/alert", "gong"));
    let sites = &spec("lab/eyes").params["sites"];
    assert_eq!(sites[1]["domain"], 43);
    let interfaces = [&sites[0]["interfaces"], &sites[1]["interfaces"]];
    assert_eq!(interfaces, [&serde_json::json!([]), &serde_json::json!(["lo"])]);
    assert_eq!(node("lab/other").phase, StopPhase::Source);
}
