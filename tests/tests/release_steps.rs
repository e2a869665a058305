//! `.ci/steps.sh` decides which steps of the release check count as passed. Here it runs three
//! small steps in a repository of their own.

use std::path::PathBuf;
use std::process::Command;

use tidewire_tests::root;

/// Each step notes that it has run to its end. A file in the folder above the repository makes
/// `second` fail in its first command, or commit something.
const CHECK: &str = r#"
set -euo pipefail
source "$CI_FOLDER/stage.sh"
source "$CI_FOLDER/steps.sh"
first() { echo first >>../finished; }
second() {
  [[ ! -e ../broken ]] || ls no-such-file
  [[ ! -e ../committing ]] || { date +%N >source && git commit -qam meanwhile; }
  echo second >>../finished
}
third() { echo third >>../finished; }
open_record "$PWD/../records" "${REASON:-}"
if (($#)); then run_steps "$@"; else resume_steps first second third; fi
"#;

const ALL_STEPS: [&str; 3] = ["first", "second", "third"];

struct Checkout(tempfile::TempDir);

struct Run {
    succeeded: bool,
    finished_steps: Vec<String>,
    report: String,
}

impl Checkout {
    fn new() -> Self {
        let checkout = Self(tempfile::tempdir().unwrap());
        std::fs::create_dir(checkout.path("repository")).unwrap();
        checkout.shell("git init -q && echo 1 >source && git add source && git commit -qm first");
        checkout
    }

    fn path(&self, name: &str) -> PathBuf {
        self.0.path().join(name)
    }

    fn bash(&self, script: &str) -> Command {
        let mut bash = Command::new("bash");
        bash.args(["-c", script, "check"]).current_dir(self.path("repository"));
        bash.env("CI_FOLDER", root().join(".ci"));
        // The steps must not add their times to those of the `.ci/run` that runs this test.
        bash.env_remove("TIDEWIRE_STAGES");
        bash.env("GIT_CONFIG_GLOBAL", "/dev/null");
        for role in ["AUTHOR", "COMMITTER"] {
            bash.env(format!("GIT_{role}_NAME"), "test");
            bash.env(format!("GIT_{role}_EMAIL"), "test@example.org");
        }
        bash
    }

    fn shell(&self, script: &str) {
        assert!(self.bash(script).status().unwrap().success(), "{script}");
    }

    fn run(&self, check: &mut Command) -> Run {
        std::fs::write(self.path("finished"), "").unwrap();
        let output = check.output().unwrap();
        let finished = std::fs::read_to_string(self.path("finished")).unwrap();
        Run {
            succeeded: output.status.success(),
            finished_steps: finished.lines().map(String::from).collect(),
            report: String::from_utf8(output.stdout).unwrap(),
        }
    }

    fn check(&self, steps: &[&str]) -> Run {
        self.run(self.bash(CHECK).args(steps))
    }
}

#[test]
fn a_failure_ends_its_step_and_the_next_run_tries_only_that_one() {
    let checkout = Checkout::new();

    checkout.shell("touch ../broken");
    let broken = checkout.check(&[]);
    assert!(!broken.succeeded);
    assert_eq!(broken.finished_steps, ["first", "third"]);
    assert!(broken.report.ends_with("2 passed, 1 failed\n"), "{}", broken.report);

    checkout.shell("rm ../broken");
    let resumed = checkout.check(&[]);
    assert!(resumed.succeeded);
    assert_eq!(resumed.finished_steps, ["second"]);

    let failure = resumed.report.lines().find(|line| line.contains(" failed ")).unwrap();
    let log = std::fs::read_to_string(failure.split(" s  ").last().unwrap()).unwrap();
    assert!(log.contains("no-such-file"), "{log}");
}

#[test]
fn a_named_step_runs_again_and_its_last_result_counts() {
    let checkout = Checkout::new();
    assert!(checkout.check(&[]).succeeded);

    checkout.shell("touch ../broken");
    assert!(!checkout.check(&["second"]).succeeded);

    assert!(!checkout.check(&[]).succeeded);
}

#[test]
fn results_count_only_for_the_same_sources() {
    let checkout = Checkout::new();
    assert_eq!(checkout.check(&[]).finished_steps, ALL_STEPS);

    checkout.shell("git commit -q --amend -m reworded");
    assert!(checkout.check(&[]).finished_steps.is_empty());

    checkout.shell("echo 2 >source");
    for _ in 0..2 {
        assert_eq!(checkout.check(&[]).finished_steps, ALL_STEPS);
    }

    checkout.shell("git commit -qam second");
    assert_eq!(checkout.check(&[]).finished_steps, ALL_STEPS);
}

#[test]
fn a_run_with_replaced_binaries_does_not_count() {
    let checkout = Checkout::new();
    let replaced = checkout.run(checkout.bash(CHECK).env("REASON", "TIDEWIRE_BINARY is set"));
    assert!(replaced.succeeded);

    assert_eq!(checkout.check(&[]).finished_steps, ALL_STEPS);
}

#[test]
fn a_step_during_which_the_sources_change_does_not_count() {
    let checkout = Checkout::new();

    checkout.shell("touch ../committing");
    assert!(!checkout.check(&[]).succeeded);

    checkout.shell("rm ../committing && git reset -q --hard HEAD^");
    assert_eq!(checkout.check(&[]).finished_steps, ["second", "third"]);
}
