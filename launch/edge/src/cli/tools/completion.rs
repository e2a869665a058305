//! `tidewire completion`: shell completion scripts.

use clap_complete::Shell;
use serde_json::json;

use crate::base::output;

#[derive(Debug, clap::Args)]
#[command(after_help = "Examples:\n  \
                  tidewire completion bash > ~/.local/share/bash-completion/completions/tidewire\n  \
                  tidewire completion zsh > \"${fpath[1]}/_tidewire\"\n  \
                  tidewire completion fish > ~/.config/fish/completions/tidewire.fish\n  \
                  tidewire completion elvish >> ~/.config/elvish/rc.elv\n  \
                  tidewire completion powershell >> $PROFILE")]
pub struct Args {
    /// Which shell
    #[arg(value_enum)]
    pub shell: Shell,
}

pub fn run(args: &Args, mut root: clap::Command, json: bool) -> anyhow::Result<()> {
    let mut script = Vec::new();
    let program = root.get_name().to_owned();
    clap_complete::generate(args.shell, &mut root, program, &mut script);
    let script = String::from_utf8(script)?;
    if json {
        return output::json(&json!({ "shell": args.shell.to_string(), "script": script }));
    }
    output::print(&script);
    Ok(())
}
