//! Reads a launch file for `tidewire up`, `check` and `graph`.
//!
//! `tidewire_graph` parses it into a [`Deployment`]: the graph of nodes, with the hosts and
//! resources that they ask for. This file adds the checks that need the code of the built-in kinds,
//! or the files of this host.

use std::path::Path;

use tidewire_graph::{
    Command, Deployment, Graph, GraphError, Host, LOCAL, Node, Options, Problem, Reach,
};
use tidewire_log::sync::{INTERVAL_VARIABLE, parse_interval};
use tidewire_memory::{LIMIT_VARIABLE, parse_limit};
use tidewire_resources::host::{Abilities, Finding};

use super::{demand, host_supervisor, plan, ros};
use crate::base::edition::{EDGE, USE_FULL};
use crate::base::output::number;
use crate::kinds;
use crate::kinds::kind::LaunchContext;

/// Returns the deployment, or every problem with its place.
pub fn load(file: &Path, args: &[String]) -> Result<Deployment, GraphError> {
    let check_qos =
        |spec: &str| tidewire_qos::load(spec).map(drop).map_err(|error| error.to_string());
    let options = Options { kinds: &kinds::schemas(), args, check_qos: Some(&check_qos) };
    let mut deployment = Deployment::load(file, &options)?;
    // Only the parsed file tells whether the domain of ROS 2 is its default, so it is read twice.
    if let Some(domain) = ros::default_domain(&deployment.graph) {
        deployment = Deployment::load_in_domain(file, &options, domain)?;
    }

    let mut problems: Vec<Problem> = deployment.hosts.iter().filter_map(check_agent_key).collect();
    for node in &deployment.graph.nodes {
        problems.extend(check_settings(node));
        match &node.command {
            Command::Builtin { kind, .. } if kinds::find(kind).is_none() => {
                let what = format!("`{EDGE}` lacks the node kind `{kind}`");
                let remedy = USE_FULL.to_owned();
                problems.push(Problem { span: node.origin.clone(), what, remedy });
            }
            Command::Builtin { .. } => problems.extend(check_params(&deployment.graph, node)),
            Command::Executable { argv, cwd } => {
                // A program that may run on another host need not exist here.
                if plan::hosts(&deployment, node) == [LOCAL] {
                    problems.extend(check_program(node, argv, cwd.as_deref()));
                }
            }
        }
    }
    if problems.is_empty() { Ok(deployment) } else { Err(GraphError::Invalid { problems }) }
}

fn check_agent_key(host: &Host) -> Option<Problem> {
    let Reach::Agent { key, .. } = &host.reach else { return None };
    let Err(error) = tidewire_agent::Key::read(key) else { return None };
    let remedy = "copy the agent's key with `scp -p`; paths are relative to the launch file";
    Some(Problem { span: host.origin.clone(), what: error.to_string(), remedy: remedy.to_owned() })
}

/// Checks the variables of a node's `env` with which Tidewire would refuse to start.
fn check_settings(node: &Node) -> impl Iterator<Item = Problem> {
    node.env.iter().filter_map(|(name, value)| {
        let remedy = match name.as_str() {
            INTERVAL_VARIABLE => parse_interval(value).err()?.to_string(),
            LIMIT_VARIABLE => parse_limit(value).err()?.to_string(),
            _ => return None,
        };
        let what = format!("the `env` of `{}` is invalid", node.name);
        Some(Problem { span: node.origin.clone(), what, remedy })
    })
}

/// Checks what the types of a built-in node's keys cannot express, such as the contents of
/// `faults:`.
fn check_params(graph: &Graph, node: &Node) -> Vec<Problem> {
    let Some((kind, params)) = kinds::of(node) else { return Vec::new() };
    // The key `types` is the launcher's, and never reaches the kind.
    let mut params = params.clone();
    plan::take_types(&mut params);

    // There is no run yet, and so no folder for it.
    let output = Path::new("");
    let recording = plan::recording_for(graph, node, output);
    let launch = LaunchContext { graph, node, output, recording: recording.as_deref() };

    let mut problems = (kind.hooks.check_files)(&launch, &params);
    if let Err(error) = (kind.check)(&params.into()) {
        let what = format!("the parameters of `{}` are invalid: {error}", node.name);
        problems.push(launch.problem(what, &kind.help_hint()));
    }
    problems
}

fn check_program(node: &Node, argv: &[String], cwd: Option<&Path>) -> Option<Problem> {
    let program = argv.first().map_or("", String::as_str);
    if host_supervisor::program_exists(program, cwd, &node.env) {
        return None;
    }
    Some(Problem {
        span: node.origin.clone(),
        what: format!("the program `{program}` of `{}` does not exist", node.name),
        remedy: remedy_for_missing(program).into(),
    })
}

/// What looks like a missing program is often the start of a line that was written for a shell.
fn remedy_for_missing(program: &str) -> &'static str {
    if program == "cd" {
        "`run` does not use a shell: name the folder in the node's `cwd`"
    } else if program == "export" || program.contains('=') {
        "`run` does not use a shell: set variables in the node's `env`"
    } else if program.starts_with(['~', '$']) {
        "`run` does not use a shell: write a variable as `${env:NAME}`, and `~` as `${env:HOME}`"
    } else if ["source", ".", "exec", "for", "while", "until", "if", "set"].contains(&program)
        || program.contains(['|', '&', ';', '<', '>', '('])
    {
        "`run` does not use a shell: write `run: [bash, -c, 'COMMAND']`"
    } else {
        "give the path of an executable file, or install it: names without `/` are searched in PATH"
    }
}

/// Describes the size of a graph: `13 nodes at 2 sites`, or `3 nodes`.
pub fn size(graph: &Graph) -> String {
    let nodes = number(graph.nodes.len() as u64, "node");
    match graph.sites.len() {
        0 | 1 => nodes,
        sites => format!("{nodes} at {sites} sites"),
    }
}

/// All that `tidewire check` warns of.
pub fn warnings(deployment: &Deployment) -> Vec<String> {
    deployment
        .warnings
        .iter()
        .map(ToString::to_string)
        .chain(lacking_resources(deployment))
        .collect()
}

/// Requested resources that this host cannot provide. Other hosts are checked when the file is run.
fn lacking_resources(deployment: &Deployment) -> Vec<String> {
    let abilities = Abilities::probe();
    let mut warnings = Vec::new();
    for node in &deployment.graph.nodes {
        let may_run_here = plan::hosts(deployment, node).iter().any(|host| host == LOCAL);
        if !may_run_here {
            continue;
        }
        let placement = deployment.wishes.get(&node.name);
        let span = placement.map_or(&node.origin, |placement| &placement.origin);
        for Finding { found, remedy } in abilities.lacks(&demand::declared(deployment, node)) {
            let what = format!(
                "`{}` does not get all requested resources on this host: {found}",
                node.name
            );
            let remedy = remedy.unwrap_or_default().to_owned();
            warnings.push(Problem { span: span.clone(), what, remedy }.to_string());
        }
    }
    warnings
}
