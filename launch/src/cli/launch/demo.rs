//! `tidewire demo`: runs the demo's launch file, which is embedded in the binary.
//!
//! The file is unpacked into the folder of the run, with its models and *boards* (the dashboard's
//! pages of charts), and then runs as under `tidewire up`.

use std::io::IsTerminal;
use std::path::{Path, PathBuf};

use anyhow::Context;
use tidewire_edge::base::output;
use tidewire_edge::cli::launch::up;
use tidewire_edge::cli::launch::up::RunArgs;
use tidewire_edge::up::run::{Dashboard, RunDisplay};
use tidewire_server::SavedBoards;

/// The printed link opens this board, which is the one in the README's picture.
const BOARD: &str = "pumps";

/// `launch/demo.yaml` and the files it names, by their paths beside it.
const FILES: [(&str, &[u8]); 9] = [
    ("launch.schema.json", include_bytes!("../../../launch.schema.json")),
    ("demo.yaml", include_bytes!("../../../demo.yaml")),
    ("boards/plant/pumps.yaml", include_bytes!("../../../boards/plant/pumps.yaml")),
    ("boards/exchange/quotes.yaml", include_bytes!("../../../boards/exchange/quotes.yaml")),
    ("models/current.twm", include_bytes!("../../../models/current.twm")),
    ("models/joint_states.twm", include_bytes!("../../../models/joint_states.twm")),
    ("models/quotes.twm", include_bytes!("../../../models/quotes.twm")),
    ("models/temperature.twm", include_bytes!("../../../models/temperature.twm")),
    ("models/vibration.twm", include_bytes!("../../../models/vibration.twm")),
];

#[derive(Debug, clap::Args)]
#[command(
    after_help = "Examples:\n  tidewire demo\n  tidewire demo --for 0\n  tidewire demo rate:=8000 view:=false -o /tmp/demo\n\n\
                  In a terminal, its dashboard stays up after the run, until Ctrl-C. -v shows the steps of the resource manager. \
                  Its launch file is written to the run's folder, where you can edit it and start it with `tidewire up`."
)]
pub struct Args {
    #[command(flatten)]
    run: RunArgs,
}

/// Writes the launch file and its models into the run's folder, unless they exist, and runs it from
/// there.
pub fn run(args: &Args, json: bool) -> anyhow::Result<()> {
    let run_dir =
        args.run.output.clone().unwrap_or_else(|| up::default_output(Path::new("demo.yaml")));
    let launch_dir = run_dir.join("launch");
    let is_first_run = !run_dir.join("logs").exists();
    unpack(&launch_dir).with_context(|| {
        format!(
            "cannot write to {}; name a folder that you may write to: tidewire demo -o DIR",
            launch_dir.display()
        )
    })?;

    let is_verbose = tracing::enabled!(tracing::Level::INFO);
    let display = RunDisplay {
        quiet: json,
        links_first: true,
        board: Some(BOARD),
        resources: is_verbose,
        steps: is_verbose,
    };
    let is_interactive = !json && std::io::stdin().is_terminal() && std::io::stdout().is_terminal();
    let finished = up::launch(&launch_dir.join("demo.yaml"), &run_dir, &args.run, display)?;

    // The recording of an earlier run has its boards already, and the user may have changed them
    // there.
    let new_recordings = if is_first_run { finished.dashboards.as_slice() } else { &[] };
    save_boards(new_recordings);
    if is_interactive {
        finished.keep_dashboards(Some(BOARD));
        // The dashboard has saved the user's changes in the folder.
        save_boards(new_recordings);
    }
    finished.result()
}

/// Copies the boards into the recordings, where `tidewire serve` finds them. No recorder may be
/// running.
fn save_boards(dashboards: &[Dashboard]) {
    for dashboard in dashboards {
        let Some(folder) = dashboard.boards() else { continue };
        let Some(recording) = dashboard.spec.params["dir"].as_str() else { continue };
        if let Err(error) = copy_boards(folder, Path::new(recording)) {
            output::note(&format!(
                "warning: cannot save the boards in {recording}: {error:#}; serve it with \
                 --boards {}",
                folder.display()
            ));
        }
    }
}

fn copy_boards(folder: &Path, recording: &Path) -> anyhow::Result<()> {
    let saved = SavedBoards::of(recording);
    for entry in std::fs::read_dir(folder)? {
        let entry = entry?;
        if let Some(name) = entry.file_name().to_string_lossy().strip_suffix(".yaml") {
            let yaml = std::fs::read_to_string(entry.path())?;
            saved.add_board(name, &yaml).map_err(anyhow::Error::msg)?;
        }
    }
    Ok(())
}

fn unpack(folder: &Path) -> std::io::Result<()> {
    for (name, content) in FILES {
        let path: PathBuf = folder.join(name);
        tidewire_log::output::create_dir_all(path.parent().unwrap_or(folder))?;
        // The user may have edited it.
        if !path.exists() {
            tidewire_log::output::write(&path, content)?;
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_launch_file_finds_its_models() {
        let folder = tempfile::tempdir().unwrap();
        unpack(folder.path()).unwrap();
        tidewire_edge::kinds::install(crate::kinds::ALL);
        let graph = tidewire_edge::up::load::load(&folder.path().join("demo.yaml"), &[]).unwrap();
        assert_eq!(graph.graph.sites.len(), 2);
    }
}
