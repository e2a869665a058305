//! `tidewire init fleet`: one launch file for all robots, and one for their office with its alerts.

use std::path::Path;

use serde_json::json;
use tidewire_edge::base::output;
use tidewire_edge::base::output::plain;

use super::companions::{file_of, with_alerts_file};
use super::{Args, refuse_csv_options, refuse_existing, up_command, write};

pub const NAME: &str = "fleet";

const OFFICE: &str = include_str!("fleet-office.yaml");
const ROBOT: &str = include_str!("fleet-robot.yaml");
const ALERTS: &str = include_str!("fleet-alerts.yaml");

/// Writes all files or none, and prints the commands that run them.
pub fn run(args: &Args, json: bool) -> anyhow::Result<()> {
    refuse_csv_options(args, NAME)?;
    let base = args.output.as_deref().unwrap_or(Path::new(NAME));
    let office_file = file_of(base, "office");
    let robot_file = file_of(base, "robot");
    let alerts_file = file_of(base, "alerts");
    if !args.force {
        refuse_existing(&office_file)?;
        refuse_existing(&robot_file)?;
        refuse_existing(&alerts_file)?;
    }
    let office = with_alerts_file(OFFICE, NAME, &alerts_file);
    write(&office_file, &office, args.force)?;
    write(&alerts_file, ALERTS, args.force)?;
    write(&robot_file, ROBOT, args.force)?;

    // As printed, the commands connect two DDS domains of this machine.
    let office_next = up_command(&office_file, "--for 0 domain:=1");
    let robot_next = up_command(&robot_file, "--for 0 name:=robot1 office:=127.0.0.1:7447");
    let office_file = office_file.display().to_string();
    let robot_file = robot_file.display().to_string();
    if json {
        let robot = json!({ "file": robot_file, "next": robot_next });
        return output::json(&json!({ "file": office_file, "next": office_next, "robot": robot }));
    }
    output::say(&format!("wrote {} and {}.", plain(&office_file), plain(&robot_file)));
    output::say(&format!(
        "The office's alert rules are in {}.",
        plain(&alerts_file.to_string_lossy())
    ));
    output::say("Try them on this machine, in two terminals:");
    output::say(&format!("  {}", plain(&office_next)));
    output::say(&format!("  {}", plain(&robot_next)));
    output::say("For robots on other machines, give the office listen:=ADDRESS:7447,");
    output::say("and each robot its credential: tidewire fleet issue robot1");
    Ok(())
}
