//! `tidewire doctor`: diagnoses this machine, and suggests fixes.
//!
//! Each function of the submodules examines one thing, and returns a [`Check`]. This file runs them
//! all and prints the results. Only a failed check fails the command; a warning does not.

mod host;
mod memory;
mod network;
mod ros;
mod topics;

use serde::Serialize;

use crate::base::output::{self, GREEN, RED, YELLOW, paint};
use crate::base::{AlreadyReported, Bus, edition};

#[derive(Debug, clap::Args)]
#[command(
    after_help = "Examples:\n  tidewire doctor\n  tidewire doctor --domain 42 -d /data\n\nExit code 1 if anything failed; warnings do not fail."
)]
pub struct Args {
    /// Folder recordings will go to
    #[arg(short, long, value_name = "DIR", default_value = ".")]
    pub dir: std::path::PathBuf,
    #[command(flatten)]
    pub bus: Bus,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
enum Verdict {
    Ok,
    Warn,
    Fail,
}

/// How much of a resource, such as free bytes, is too little.
struct Thresholds {
    fail_below: u64,
    warn_below: u64,
}

impl Thresholds {
    fn judge(&self, available: u64) -> Verdict {
        if available < self.fail_below {
            Verdict::Fail
        } else if available < self.warn_below {
            Verdict::Warn
        } else {
            Verdict::Ok
        }
    }
}

/// The result of one check, as `--json` prints it.
#[derive(Debug, Serialize)]
struct Check {
    name: &'static str,
    verdict: Verdict,
    /// What the check has observed.
    found: String,
    /// What the user can do about it. It is empty if the check has passed.
    #[serde(skip_serializing_if = "String::is_empty")]
    remedy: String,
}

impl Check {
    /// A check that has passed drops its `remedy`.
    fn new(name: &'static str, verdict: Verdict, found: impl Into<String>, remedy: &str) -> Self {
        let remedy = if verdict == Verdict::Ok { "" } else { remedy };
        let remedy = edition::with_own_name(remedy).into_owned();
        Self { name, verdict, found: found.into(), remedy }
    }

    fn ok(name: &'static str, found: impl Into<String>) -> Self {
        Self::new(name, Verdict::Ok, found, "")
    }

    fn warn(name: &'static str, found: impl Into<String>, remedy: &str) -> Self {
        Self::new(name, Verdict::Warn, found, remedy)
    }

    fn fail(name: &'static str, found: impl Into<String>, remedy: &str) -> Self {
        Self::new(name, Verdict::Fail, found, remedy)
    }

    fn print(&self) {
        let verdict = match self.verdict {
            Verdict::Ok => paint(GREEN, "ok  "),
            Verdict::Warn => paint(YELLOW, "warn"),
            Verdict::Fail => paint(RED, "FAIL"),
        };
        let found = output::plain_lines(&self.found);
        output::say(&format!("{verdict}  {}: {found}", self.name));
        if !self.remedy.is_empty() {
            output::say(&format!("      {}", self.remedy));
        }
    }
}

pub fn run(args: &Args, json: bool) -> anyhow::Result<()> {
    // An unusable `--types` folder is an error here, as in every command.
    args.bus.registry()?;
    let mut checks = vec![
        network::multicast(),
        network::buffers(),
        memory::space(),
        memory::works(),
        memory::one_user(),
        topics::durability(&args.bus)?,
        ros::settings(&args.bus),
        host::open_files(),
        host::disk(&args.dir),
        host::wear(&args.dir),
        host::clock(),
    ];
    if !edition::is_edge() {
        checks.push(host::viewer());
    }
    checks.extend(host::resources());

    if json {
        output::json(&checks)?;
    } else {
        checks.iter().for_each(Check::print);
    }
    let has_failed = checks.iter().any(|check| check.verdict == Verdict::Fail);
    if has_failed { Err(AlreadyReported.into()) } else { Ok(()) }
}
