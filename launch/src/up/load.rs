//! Reads a launch file and validates it against the built-in kinds and this host.

use std::path::Path;

use tidewire_graph::{Command, Deployment, Graph, GraphError, LOCAL, Options, Problem, Reach};
use tidewire_resources::host::{Abilities, Finding};

use super::{demand, host_supervisor, plan, ros};
use crate::base::output::number;
use crate::kinds;
use crate::kinds::kind::LaunchContext;

/// Returns the deployment, or every problem with its place.
pub fn load(file: &Path, args: &[String]) -> Result<Deployment, GraphError> {
    let check_qos = |spec: &str| tidewire_qos::load(spec).map(drop).map_err(|e| e.to_string());
    let options = Options { kinds: &kinds::SCHEMAS, args, check_qos: Some(&check_qos) };
    let mut all = Deployment::load(file, &options)?;
    if let Some(domain) = ros::default_domain(&all.graph) {
        all = Deployment::load_in_domain(file, &options, domain)?;
    }
    let (graph, mut problems) = (&all.graph, Vec::new());
    for host in &all.hosts {
        if let Reach::Agent { key, .. } = &host.reach
            && let Err(error) = tidewire_agent::Key::read(key)
        {
            let remedy =
                "copy the agent's key with `scp -p`; paths are relative to the launch file"
                    .to_owned();
            problems.push(Problem { span: host.origin.clone(), what: error.to_string(), remedy });
        }
    }
    // Checks that the types of the keys cannot express, such as the contents of `faults:`.
    for node in &graph.nodes {
        match &node.command {
            Command::Builtin { .. } => {
                let Some((kind, params)) = kinds::of(node) else { continue };
                let (mut params, output) = (params.clone(), Path::new(""));
                plan::take_types(&mut params);
                let recording = plan::recording_for(graph, node, output);
                let launch = LaunchContext { graph, node, output, recording: recording.as_deref() };
                problems.extend((kind.hooks.check_files)(&launch, &params));
                if let Err(what) = (kind.check)(&params.into()) {
                    let what = format!("the parameters of `{}` are invalid: {what}", node.name);
                    problems.push(launch.problem(what, &kind.help_hint()));
                }
            }
            Command::Executable { argv, cwd } => {
                let program = argv.first().map_or("", String::as_str);
                if plan::hosts(&all, node) == [LOCAL]
                    && !host_supervisor::program_exists(program, cwd.as_deref(), &node.env)
                {
                    problems.push(Problem {
                        span: node.origin.clone(),
                        what: format!("the program `{program}` of `{}` does not exist", node.name),
                        remedy: remedy_for_missing(program).into(),
                    });
                }
            }
        }
    }
    if problems.is_empty() { Ok(all) } else { Err(GraphError::Invalid { problems }) }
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

/// `13 nodes at 2 sites`, or `3 nodes`.
pub fn size(graph: &Graph) -> String {
    let nodes = number(graph.nodes.len() as u64, "node");
    match graph.sites.len() {
        0 | 1 => nodes,
        sites => format!("{nodes} at {sites} sites"),
    }
}

/// All that `tidewire check` warns of.
pub fn warnings(all: &Deployment) -> Vec<String> {
    all.warnings.iter().map(ToString::to_string).chain(lacking_resources(all)).collect()
}

/// Requested resources that this host cannot provide. Other hosts are checked when the file is run.
fn lacking_resources(all: &Deployment) -> Vec<String> {
    let (abilities, mut lacks) = (Abilities::probe(), Vec::new());
    for node in
        all.graph.nodes.iter().filter(|node| plan::hosts(all, node).iter().any(|it| it == LOCAL))
    {
        let span = all.wishes.get(&node.name).map_or(&node.origin, |it| &it.origin);
        for Finding { found, remedy } in abilities.lacks(&demand::asked(all, node)) {
            let what = format!(
                "`{}` does not get all requested resources on this host: {found}",
                node.name
            );
            lacks.push(
                Problem { span: span.clone(), what, remedy: remedy.unwrap_or_default().to_owned() }
                    .to_string(),
            );
        }
    }
    lacks
}
