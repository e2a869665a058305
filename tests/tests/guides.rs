//! Every guide opens with a task that works as typed and prints what the guide shows.
//!
//! `tests/guides/run.py` runs the tasks, and describes how to write one.

use std::collections::BTreeSet;
use std::process::Command;

use tidewire_tests::{CommandOutput, binary, root};

/// The runner's exit code where the kernel refuses namespaces.
const CANNOT_ISOLATE: i32 = 77;

/// One `sh` block of a page, and what it printed.
pub(crate) struct Step {
    pub(crate) commands: String,
    pub(crate) stdout: String,
}

/// Calls the runner on a page, or skips the test and returns `None`.
fn call_runner(page: &str, options: &[&str]) -> Option<CommandOutput> {
    let mut runner = Command::new(tidewire_skip::venv().join("bin/python"));
    runner.current_dir(root()).args(["tests/guides/run.py", "--json"]).args(options);
    let output = CommandOutput::of(runner.arg(binary()).arg(page));
    if output.code == Some(CANNOT_ISOLATE) {
        tidewire_skip::skip!("{}", output.err);
        return None;
    }
    Some(output)
}

/// Asserts that the task of a page works, and returns its steps unless the test is skipped.
pub(crate) fn run_page(page: &str, options: &[&str]) -> Option<Vec<Step>> {
    let output = call_runner(page, options)?.succeeds();
    let steps: Vec<(String, String)> = serde_json::from_str(&output.out).unwrap();
    Some(steps.into_iter().map(|(commands, stdout)| Step { commands, stdout }).collect())
}

fn file_name(test_name: &str) -> String {
    format!("{}.md", test_name.replace('_', "-"))
}

/// Defines one test for each guide, and lists their names in `GUIDES`.
macro_rules! guides {
    ($($name:ident,)*) => {
        const GUIDES: &[&str] = &[$(stringify!($name)),*];
        $(
            #[test]
            fn $name() {
                run_page(&format!("docs/guides/{}", file_name(stringify!($name))), &[]);
            }
        )*
    };
}

guides! {
    access_control,
    alerts,
    backup,
    bridge,
    cluster,
    continuous_queries,
    corrections,
    dashboard,
    dds_security,
    deploy,
    detect,
    fleet,
    forecast,
    from_influxdb,
    from_rosbag2,
    hosts,
    import_export,
    incidents,
    interop,
    market_alerts,
    monitor,
    mqtt,
    opcua_modbus,
    play_csv,
    pretrained,
    python,
    record,
    repair,
    replay,
    resources,
    retention,
    robot,
    robot_alerts,
    ros_in_rerun,
    ros_network,
    rules,
    send_points,
    sizing,
    sql_clients,
    sql_recipes,
    store_and_forward,
    ticks,
    tiers,
    train,
    upgrade,
}

/// The trial is a `bash` block, because `ros::fleet` runs the guide's `sh` blocks on real robots.
#[test]
fn the_trial_of_the_fleet_guide_works_as_typed() {
    let guide = std::fs::read_to_string(root().join("docs/guides/fleet.md")).unwrap();
    assert!(guide.contains("```bash\n"), "the guide has a trial");
    let folder = tempfile::tempdir().unwrap();
    let page = folder.path().join("fleet.md");
    std::fs::write(&page, guide.replace("```bash\n", "```sh\n")).unwrap();

    run_page(page.to_str().unwrap(), &["--until", "## Start the office and the robots"]);
}

#[test]
fn the_guide_to_testing_works_as_typed() {
    run_page("docs/development/testing.md", &[]);
}

#[test]
fn every_guide_has_a_test() {
    let tested: BTreeSet<String> = GUIDES.iter().copied().map(file_name).collect();
    let present: BTreeSet<String> = std::fs::read_dir(root().join("docs/guides"))
        .unwrap()
        .map(|entry| entry.unwrap().path())
        .filter(|path| path.extension().is_some_and(|extension| extension == "md"))
        .map(|path| path.file_name().unwrap().to_string_lossy().into_owned())
        .collect();

    let differing: Vec<&String> = tested.symmetric_difference(&present).collect();
    assert!(differing.is_empty(), "the list in this file and docs/guides differ in {differing:?}");
}

#[test]
fn the_runner_refuses_a_faulty_guide() {
    let folder = tempfile::tempdir().unwrap();
    let page = folder.path().join("faulty.md");

    for (text, complaint) in [
        ("## Later\n```sh\necho 1\n```\n```text\n1\n```\n", "does not open with a task"),
        ("```sh\necho 1\n```\n", "shows no output"),
        ("```sh\necho 100\n```\n```text\n10\n```\n", "did not print: 10"),
        ("```sh\nfalse\necho 1\n```\n```text\n1\n```\n", "failed with status 1"),
    ] {
        std::fs::write(&page, text).unwrap();
        let Some(output) = call_runner(page.to_str().unwrap(), &[]) else { return };
        assert_eq!(output.code, Some(1), "{text}");
        assert!(output.err.contains(complaint), "{}", output.err);
    }
}
