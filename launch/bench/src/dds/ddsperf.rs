//! Runs Cyclone DDS's own benchmark program as two processes, and parses its output.

use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use super::fail;
use crate::side::Side;
use crate::{BenchError, median};

pub const HOW_TO_INSTALL: &str = "run deploy/ddsperf.sh, which builds that of the Cyclone DDS in this program, or install the \
     system's (apt-get install cyclonedds-tools), or name one with --ddsperf";

/// How a reader is notified of samples.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ReadMode {
    /// The receive thread calls the reader's code.
    Listener,
    /// A thread is woken by the receive thread.
    WaitSet,
}

impl ReadMode {
    pub fn name(self) -> &'static str {
        match self {
            Self::Listener => "listener",
            Self::WaitSet => "waitset",
        }
    }
}

/// A process's CPUs, the same as for ours, and its arguments.
type Invocation<'a> = (Side, &'a [&'a str]);

#[derive(Clone, Debug)]
pub struct Ddsperf(PathBuf);

/// Seconds of a run. The first is not counted, since discovery happens in it.
const SECONDS: &str = "3.5";

impl Ddsperf {
    /// Finds the given program. Without one, it prefers what `deploy/ddsperf.sh` has built to the
    /// system's.
    pub fn find(given: Option<&Path>) -> Option<Self> {
        let cache = std::env::var_os("XDG_CACHE_HOME")
            .map(PathBuf::from)
            .or_else(|| Some(PathBuf::from(std::env::var_os("HOME")?).join(".cache")));
        let built = cache.map(|cache| cache.join("tidewire/ddsperf/bin/ddsperf"));
        let path = std::env::var_os("PATH").unwrap_or_default();
        let installed = std::env::split_paths(&path).map(|folder| folder.join("ddsperf"));
        let candidates = match given {
            Some(given) => vec![given.to_owned()],
            None => built.into_iter().chain(installed).collect(),
        };
        candidates.into_iter().find(|program| program.is_file()).map(Self)
    }

    pub fn path(&self) -> &Path {
        &self.0
    }

    /// Median one-way latency of samples of `bytes`, ns.
    pub fn latency(&self, domain: u16, bytes: usize, mode: ReadMode) -> Result<f64, BenchError> {
        let size = bytes.to_string();
        let lines = self.run_pair(
            domain,
            (Side::Far, &["pong", mode.name()]),
            (Side::Near, &["ping", "size", &size, mode.name()]),
        )?;
        let by_second = lines.iter().filter_map(|line| microseconds_after(line, " 50% "));
        median_or_error(by_second.skip(1).map(|micros| micros * 1e3).collect(), &lines)
    }

    /// Samples of `bytes` that arrive per second while one process writes unthrottled.
    pub fn throughput(&self, domain: u16, bytes: usize, mode: ReadMode) -> Result<f64, BenchError> {
        let size = bytes.to_string();
        let lines = self.run_pair(
            domain,
            (Side::Near, &["pub", "size", &size]),
            (Side::Far, &["sub", mode.name()]),
        )?;
        let by_second = lines.iter().filter_map(|line| {
            if !line.contains(" kS/s") {
                return None;
            }
            // This is the rate of one second. The average over all time follows in parentheses.
            after(line, " rate ")?.parse::<f64>().ok()
        });
        median_or_error(by_second.skip(1).map(|thousands| thousands * 1e3).collect(), &lines)
    }

    /// Runs both, RELIABLE and KEEP_ALL, and returns the second one's output.
    fn run_pair(
        &self,
        domain: u16,
        first: Invocation<'_>,
        second: Invocation<'_>,
    ) -> Result<Vec<String>, BenchError> {
        let start = |(side, arguments): Invocation<'_>| {
            let _pinned = side.pin();
            let mut command = Command::new(&self.0);
            command.args(["-i", &domain.to_string(), "-T", "KS", "-k", "all", "-D", SECONDS]);
            command
                .args(arguments)
                .stdin(Stdio::null())
                .stderr(Stdio::null())
                .stdout(Stdio::piped());
            command.spawn().map_err(|e| fail(format!("cannot start {}: {e}", self.0.display())))
        };
        let other = start(first)?;
        let output = start(second).and_then(|second| second.wait_with_output().map_err(fail));
        // It exits by itself; its output is not needed.
        let ended = other.wait_with_output().map_err(fail);
        let output = output?;
        ended?;
        Ok(String::from_utf8_lossy(&output.stdout).lines().map(str::to_owned).collect())
    }
}

/// The word that follows `mark`.
pub fn after<'a>(line: &'a str, mark: &str) -> Option<&'a str> {
    line.split_once(mark)?.1.split_whitespace().next()
}

/// The duration that follows `mark`.
pub fn microseconds_after(line: &str, mark: &str) -> Option<f64> {
    after(line, mark)?.strip_suffix("us")?.parse().ok()
}

fn median_or_error(by_second: Vec<f64>, lines: &[String]) -> Result<f64, BenchError> {
    if by_second.is_empty() {
        let last = lines.last().map_or("nothing", String::as_str);
        return Err(fail(format!("ddsperf gave no result: {last}")));
    }
    Ok(median(&by_second))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn its_lines_are_understood() {
        let ping = "[9] 3.000  vm:8 size 64 mean 27.9us min 9.0us 50% 24.667us 90% 36.674us 99% 55us max 1us cnt 17";
        assert_eq!(after(ping, " 50% "), Some("24.667us"));
        let sub = "[9] 3.0  size 64 total 9 lost 0 delta 9 lost 0 rate 1326.25 kS/s 679.04 Mb/s (334.65 kS/s 171 Mb/s)";
        assert_eq!(after(sub, " rate "), Some("1326.25"));
        assert!(
            median_or_error(vec![], &["no peers".to_owned()])
                .unwrap_err()
                .what
                .contains("no peers")
        );
    }
}
