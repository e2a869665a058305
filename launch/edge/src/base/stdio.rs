//! Makes standard input and output behave like files, so that a command needs no code of its own
//! for `-`.

use std::fs::File;
use std::io::{self, ErrorKind, IsTerminal, PipeReader, Seek};
use std::os::fd::{AsFd, OwnedFd};
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::JoinHandle;

use anyhow::{Context, anyhow};

use super::error::{Remedy, Usage};
use super::output;

/// The path that a command gets for `-` as a file to read.
pub const INPUT: &str = "/dev/stdin";

/// The path that a command gets for `-` as a file to write. IMPORTANT: open it, and never rename a
/// file onto it.
pub const OUTPUT: &str = "/dev/stdout";

/// Whether standard output was a terminal before [`FileOutput`] replaced it with a pipe.
static OUTPUT_GOES_TO_TERMINAL: AtomicBool = AtomicBool::new(false);

pub fn is_input(path: &Path) -> bool {
    path == Path::new(INPUT)
}

pub fn is_output(path: &Path) -> bool {
    path == Path::new(OUTPUT)
}

/// Replaces standard input with a copy on disk, because formats are detected and read in several
/// passes. The copy has no name, so nothing is left however the process ends.
pub fn spool_input() -> anyhow::Result<()> {
    if io::stdin().is_terminal() {
        output::note("reading standard input; press Ctrl-D at its end");
    }
    let folder = tidewire_log::files::spill_directory();
    let bytes = spool_in(&folder)
        .with_context(|| format!("cannot copy standard input to {}", folder.display()))
        .remedy("name a file, or set TMPDIR to a folder with enough space")?;
    if bytes == 0 {
        return Err(anyhow!("standard input is empty"))
            .remedy("pipe the data into this command, or name a file in place of `-`");
    }
    Ok(())
}

fn spool_in(folder: &Path) -> io::Result<u64> {
    let mut copy = tempfile::tempfile_in(folder)?;
    let bytes = io::copy(&mut io::stdin().lock(), &mut copy)?;
    copy.rewind()?;
    rustix::stdio::dup2_stdin(&copy)?;
    Ok(bytes)
}

/// Fails if a binary file would be written to a terminal.
pub fn refuse_terminal(path: &Path, what: &str) -> Result<(), Usage> {
    if is_output(path) && OUTPUT_GOES_TO_TERMINAL.load(Ordering::Relaxed) {
        return Err(Usage(format!(
            "{what} is binary, and standard output is a terminal: redirect it, or name a file"
        )));
    }
    Ok(())
}

/// What a command does when the reader of its file has gone, as with `| head`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum WhenUnread {
    /// The file is all that the command makes, so it ends quietly.
    Exit,
    /// The command has other work to finish.
    Continue,
}

/// Reserves standard output for a file. What the command prints goes to standard error.
///
/// The file passes through a pipe: opening the real stream by its path would truncate the target of
/// `>>`, and fails for a socket.
pub struct FileOutput {
    /// The real standard output, which `finish` puts back.
    original: OwnedFd,
    /// The thread that copies the pipe to the real standard output.
    forwarder: JoinHandle<io::Result<()>>,
}

impl FileOutput {
    pub fn start(when_unread: WhenUnread) -> io::Result<Self> {
        let original = io::stdout().as_fd().try_clone_to_owned()?;
        OUTPUT_GOES_TO_TERMINAL.store(original.is_terminal(), Ordering::Relaxed);
        let target = File::from(original.try_clone()?);

        let (reader, writer) = io::pipe()?;
        rustix::stdio::dup2_stdout(&writer)?;
        output::print_to_standard_error();

        let thread = std::thread::Builder::new().name("stdout".into());
        let forwarder = thread.spawn(move || forward(reader, target, when_unread))?;
        Ok(Self { original, forwarder })
    }

    /// Waits until all is written. The command must have closed the file.
    pub fn finish(self) -> anyhow::Result<()> {
        // This closes the last writing end of the pipe, which ends the forwarder.
        rustix::stdio::dup2_stdout(&self.original)?;
        let forwarded =
            self.forwarder.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic));
        forwarded.context("cannot write to standard output")
    }
}

fn forward(mut pipe: PipeReader, mut target: File, when_unread: WhenUnread) -> io::Result<()> {
    // Between files, `io::copy` would splice, which notices a closed reader before there is
    // anything to write.
    let source: &mut dyn io::Read = &mut pipe;
    match io::copy(source, &mut target) {
        Err(error) if error.kind() == ErrorKind::BrokenPipe => match when_unread {
            WhenUnread::Exit => std::process::exit(0),
            // The pipe is still drained, so that the command's writes succeed.
            WhenUnread::Continue => io::copy(&mut pipe, &mut io::sink()).map(drop),
        },
        copied => copied.map(drop),
    }
}
