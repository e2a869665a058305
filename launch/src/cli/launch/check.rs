//! `tidewire check`: a launch file without running it, or a file of rules.

use std::path::{Path, PathBuf};

use serde_json::{Map, Value, json};
use tidewire_alert::{Rules, RulesError};
use tidewire_graph::{
    Command, Deployment, Graph, GraphError, LOCAL, Node, Options, Problem, Reach,
};
use tidewire_resources::host::{Abilities, Finding};

use crate::base::error::Told;
use crate::base::output;
use crate::up::{demand, host_supervisor, plan};
use crate::kinds::{self, kind};

/// `tidewire check`.
#[derive(Debug, clap::Args)]
#[command(
    after_help = "Examples:\n  tidewire check launch/demo.yaml\n  tidewire check rules.yaml\n\nExit code 1 with file:line:column and the fix for each problem."
)]
pub struct Args {
    /// The launch file, or a file of rules for alerts or rows
    pub file: PathBuf,
    /// Values for the file's arguments
    #[arg(value_name = "NAME:=VALUE")]
    pub args: Vec<String>,
}

/// Says what is wrong, or that nothing is.
pub fn run(args: &Args, json: bool) -> anyhow::Result<()> {
    let mut warnings = Vec::new();
    let outcome = match Rules::are_in(&args.file) {
        true => rules(&args.file),
        false if tidewire_rules::Rules::are_in(&args.file) => rules_of_rows(&args.file)
            .map(|rules| output::number(rules.count() as u64, "rule") + " for rows"),
        false => read(&args.file, &args.args).map(|all| {
            warnings = lacks(&all);
            format!("{} nodes at {} site(s)", all.graph.nodes.len(), all.graph.sites.len())
        }),
    };
    if json {
        let problems = match &outcome {
            Ok(_) => Vec::new(),
            Err(GraphError::Invalid { problems }) => {
                problems.iter().map(ToString::to_string).collect()
            }
            Err(other) => vec![other.to_string()],
        };
        output::json(
            &json!({ "file": args.file, "ok": problems.is_empty(), "problems": problems, "warnings": warnings }),
        )?;
        return if problems.is_empty() { Ok(()) } else { Err(Told.into()) };
    }
    warnings.iter().for_each(|warning| output::note(&format!("warning: {warning}\n")));
    output::say(&format!("{}: fine, {}", args.file.display(), outcome?));
    Ok(())
}

/// What nodes ask for, and this host cannot give. Other hosts are asked when the file is run.
fn lacks(all: &Deployment) -> Vec<String> {
    let (abilities, mut lacks) = (Abilities::probe(), Vec::new());
    for node in
        all.graph.nodes.iter().filter(|node| plan::hosts(all, node).iter().any(|it| it == LOCAL))
    {
        let span = all.wishes.get(&node.name).map_or(&node.origin, |it| &it.origin);
        for Finding { found, remedy } in abilities.lacks(&demand::asked(all, node)) {
            let what = format!("`{}` does not get all that it asks for here: {found}", node.name);
            lacks.push(
                Problem { span: span.clone(), what, remedy: remedy.unwrap_or_default().to_owned() }
                    .to_string(),
            );
        }
    }
    lacks
}

/// Checks a file of alert rules.
fn rules(file: &Path) -> Result<String, GraphError> {
    match Rules::load(file) {
        Ok(rules) => Ok(output::number(rules.names().count() as u64, "alert rule")),
        Err(RulesError::Invalid { problems }) => Err(GraphError::Invalid { problems }),
        Err(RulesError::Read { path, source }) => Err(GraphError::Read { path, source }),
    }
}

/// Checks a file of rules for rows.
fn rules_of_rows(file: &Path) -> Result<tidewire_rules::Rules, GraphError> {
    use tidewire_rules::RulesError::{Invalid, Read};
    tidewire_rules::Rules::load(file).map_err(|error| match error {
        Invalid { problems } => GraphError::Invalid { problems },
        Read { path, source } => GraphError::Read { path, source },
    })
}

/// Reads a launch file against the kinds there are.
pub fn load(file: &Path, args: &[String]) -> anyhow::Result<Deployment> {
    Ok(read(file, args)?)
}

fn read(file: &Path, args: &[String]) -> Result<Deployment, GraphError> {
    let check_qos = |spec: &str| tidewire_qos::load(spec).map(drop).map_err(|e| e.to_string());
    let options = Options { kinds: &kind::KINDS, args, check_qos: Some(&check_qos) };
    let all = Deployment::load(file, &options)?;
    let (graph, mut problems) = (&all.graph, Vec::new());
    for host in &all.hosts {
        if let Reach::Agent { key, .. } = &host.reach
            && let Err(error) = tidewire_agent::Key::read(key)
        {
            let remedy =
                "copy the agent's key with `scp -p`; paths start at the folder of the launch file"
                    .to_owned();
            problems.push(Problem { span: host.origin.clone(), what: error.to_string(), remedy });
        }
    }
    // What a schema cannot say, such as the inside of `faults:`.
    for node in &graph.nodes {
        match &node.command {
            Command::Builtin { kind, params } => {
                let mut params = params.clone();
                kind::types(&mut params);
                if kind == "alert" {
                    problems.extend(of_rules(graph, node, &params));
                } else if let Some(file) = params.get("rules").and_then(Value::as_str)
                    && let Err(GraphError::Invalid { problems: wrong }) =
                        rules_of_rows(file.as_ref())
                {
                    problems.extend(wrong);
                }
                if let Err(what) = kinds::check(kind, &params.into()) {
                    problems.push(problem(node, what));
                }
            }
            Command::Executable { argv, cwd } => {
                let program = argv.first().map_or("", String::as_str);
                if plan::hosts(&all, node) == [LOCAL]
                    && !host_supervisor::is_there(program, cwd.as_deref(), &node.env)
                {
                    problems.push(Problem {
                        span: node.origin.clone(),
                        what: format!("the program `{program}` of `{}` does not exist", node.name),
                        remedy:
                            "give the path of an executable file, or install it: names without \
                                 `/` are searched in PATH"
                                .into(),
                    });
                }
            }
        }
    }
    if problems.is_empty() { Ok(all) } else { Err(GraphError::Invalid { problems }) }
}

/// What is wrong with the rules that a node is given: places are in their own file.
fn of_rules(graph: &Graph, node: &Node, params: &Map<String, Value>) -> Vec<Problem> {
    let at_node = |what: String, remedy: &str| {
        vec![Problem { span: node.origin.clone(), what, remedy: remedy.to_owned() }]
    };
    let Some(file) = params.get("rules").and_then(Value::as_str) else { return Vec::new() };
    match Rules::load(file) {
        Ok(rules) if rules.ask_a_recording() => {
            if params.contains_key("dir") || plan::recorder(graph, node).is_some() {
                return Vec::new();
            }
            let what =
                format!("the rules of `{}` ask a recording, and its site has none", node.name);
            at_node(
                what,
                "add a node of kind record or serve, or name a folder: `params: {dir: …}`",
            )
        }
        Ok(_) => Vec::new(),
        Err(RulesError::Invalid { problems }) => problems,
        Err(error @ RulesError::Read { .. }) => {
            at_node(error.to_string(), "paths start at the folder of the launch file")
        }
    }
}

fn problem(node: &Node, what: String) -> Problem {
    Problem {
        span: node.origin.clone(),
        what: format!("the parameters of `{}` are wrong: {what}", node.name),
        remedy: format!(
            "`tidewire {} --help` lists what a {} node takes",
            help_of(node),
            node.command.label()
        ),
    }
}

fn help_of(node: &Node) -> String {
    match node.command.label() {
        kind @ ("pump" | "arm" | "gateway" | "csv") => format!("sim {kind}"),
        kind => kind.to_owned(),
    }
}
