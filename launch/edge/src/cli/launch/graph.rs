//! `tidewire graph`: a diagram of a launch file.

use std::path::PathBuf;

use clap::ValueEnum;

use crate::base::output;

#[derive(Debug, clap::Args)]
#[command(after_help = "Examples:\n  tidewire graph launch/demo.yaml > demo.mmd\n  \
                  tidewire graph launch/demo.yaml --format dot | dot -Tsvg -o demo.svg")]
pub struct Args {
    /// The launch file
    pub file: PathBuf,
    /// Values for the file's arguments
    #[arg(value_name = "NAME:=VALUE")]
    pub args: Vec<String>,
    /// Language of the diagram
    #[arg(short, long, value_enum, default_value_t = Format::Mermaid)]
    pub format: Format,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum Format {
    /// For Markdown
    Mermaid,
    /// For Graphviz
    Dot,
}

/// Prints the diagram; with `--json` the resolved graph.
pub fn run(args: &Args, json: bool) -> anyhow::Result<()> {
    let graph = crate::up::load::load(&args.file, &args.args)?.graph;
    if json {
        return output::json(&graph);
    }
    output::print(&match args.format {
        Format::Mermaid => tidewire_graph::to_mermaid(&graph),
        Format::Dot => tidewire_graph::to_dot(&graph),
    });
    Ok(())
}
