//! The two programs that are built from this crate, and what one has beyond the other.
//!
//! `tidewire-edge` is this crate alone. `tidewire` links SQL, tiers, Raft and the importers too, and
//! [installs](install) an [`Edition`] that uses them. Without that they are refused by name.

use std::borrow::Cow;
use std::path::{Path, PathBuf};
use std::sync::{LazyLock, OnceLock};

use anyhow::{Context, bail};
use regex::Regex;
use serde::Serialize;
use tidewire_store::volumes::TierAccess;
use tidewire_store::{Problem, StoreReader};

use super::{shards, tables};

/// The name of the full program.
pub const FULL: &str = "tidewire";

/// The name of the small program.
pub const EDGE: &str = "tidewire-edge";

/// The commit that this program was built from, which tells apart two builds of one version.
pub const COMMIT: &str = env!("TIDEWIRE_COMMIT");

/// The commands that both programs have.
pub const COMMON_COMMANDS: [&str; 21] = [
    "up",
    "agent",
    "latency",
    "check",
    "graph",
    "topic",
    "node",
    "why",
    "record",
    "info",
    "verify",
    "repair",
    "replay",
    "bridge",
    "ingress",
    "qos",
    "idl",
    "doctor",
    "health",
    "completion",
    "man",
];

/// The parts of work on a recording that take the full program's libraries.
pub trait Edition: Sync {
    /// What a user types to run this program.
    fn program(&self) -> &'static str;

    /// The folder of the recording at `path`. A file or a ROS 2 bag has to be imported first.
    fn folder(&self, path: &Path, json: bool) -> anyhow::Result<PathBuf>;

    /// What the recording in `dir` has to be opened with, so that its tier is read.
    fn tier_access(&self, dir: &Path) -> anyhow::Result<TierAccess>;

    /// What a recording has in each tier.
    fn tier_usage(&self, dir: &Path) -> anyhow::Result<Vec<TierUsage>>;

    /// What is wrong with the objects in a recording's tier. `progress` gets the bytes that have
    /// been read, and those of all objects.
    fn verify_tier(
        &self,
        dir: &Path,
        progress: &mut dyn FnMut(u64, u64),
    ) -> anyhow::Result<Vec<Problem>>;

    /// What is wrong with the Raft log in a recording.
    fn verify_cluster_log(&self, dir: &Path) -> anyhow::Result<Option<Problem>>;

    /// Counts the rows of each of these topics and tables in a recording's own files, as its user
    /// would.
    fn count_rows(&self, dir: &Path, names: &[&str]) -> anyhow::Result<Vec<anyhow::Result<u64>>>;
}

/// What a recording has in one tier.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct TierUsage {
    pub place: String,
    pub rows: u64,
    pub samples: u64,
    pub objects: u64,
    pub bytes: u64,
    /// The first and the last time of the data, in ns since the Unix epoch.
    pub first: i64,
    pub last: i64,
}

static INSTALLED: OnceLock<&dyn Edition> = OnceLock::new();

/// Makes this process the full program. Only the first call counts.
pub fn install(edition: &'static dyn Edition) {
    INSTALLED.get_or_init(|| edition);
}

/// The edition of this process.
pub fn current() -> &'static dyn Edition {
    INSTALLED.get().copied().unwrap_or(&Edge)
}

pub fn is_edge() -> bool {
    current().program() == EDGE
}

/// Opens a user's recording for reading, with its tier.
pub fn open_reader(dir: &Path) -> anyhow::Result<StoreReader> {
    Ok(StoreReader::open_tiered(dir, current().tier_access(dir)?)?)
}

/// The remedy for whatever the small program lacks.
pub const USE_FULL: &str = "use the full program, `tidewire`";

/// The message that refuses something, such as ``the command `query` ``, in the small program.
pub fn lacks(what: &str) -> String {
    format!("`{EDGE}` lacks {what}: {USE_FULL}")
}

/// Makes the advice in a message fit this program: `` `tidewire verify` `` becomes
/// `` `tidewire-edge verify` `` there. Libraries give such advice too, and know only one name.
pub fn with_own_name(message: &str) -> Cow<'_, str> {
    static COMMAND: LazyLock<Regex> = LazyLock::new(|| command_after("`"));
    if !is_edge() || !message.contains("`tidewire ") {
        return message.into();
    }
    COMMAND.replace_all(message, format!("`{EDGE} $command"))
}

/// Matches the full program's name and a `command` of both programs, after the pattern `start`.
pub(crate) fn command_after(start: &str) -> Regex {
    let pattern = format!(r"{start}{FULL} (?<command>{})\b", COMMON_COMMANDS.join("|"));
    Regex::new(&pattern).expect("the names of commands are plain words")
}

/// The small program.
struct Edge;

impl Edition for Edge {
    fn program(&self) -> &'static str {
        EDGE
    }

    fn folder(&self, path: &Path, _json: bool) -> anyhow::Result<PathBuf> {
        let is_bag = !path.join("tidewire.json").exists() && path.join("metadata.yaml").exists();
        if path.is_file() || is_bag {
            bail!("{} is not a recording, and {}", path.display(), lacks("the import of files"));
        }
        Ok(path.to_owned())
    }

    fn tier_access(&self, dir: &Path) -> anyhow::Result<TierAccess> {
        refuse_tier(dir)?;
        Ok(TierAccess::default())
    }

    fn tier_usage(&self, dir: &Path) -> anyhow::Result<Vec<TierUsage>> {
        refuse_tier(dir)?;
        Ok(Vec::new())
    }

    fn verify_tier(&self, dir: &Path, _: &mut dyn FnMut(u64, u64)) -> anyhow::Result<Vec<Problem>> {
        refuse_tier(dir)?;
        Ok(Vec::new())
    }

    fn verify_cluster_log(&self, dir: &Path) -> anyhow::Result<Option<Problem>> {
        if shards::is_member(dir) {
            bail!("{} belongs to a cluster, and {}", dir.display(), lacks("clusters"));
        }
        Ok(None)
    }

    fn count_rows(&self, dir: &Path, names: &[&str]) -> anyhow::Result<Vec<anyhow::Result<u64>>> {
        let reader = open_reader(dir)?;
        let topics = reader.topics();
        let (tables, _problems) = tables::list(&reader);
        let count = |name: &&str| {
            if let Some(topic) = topics.iter().find(|topic| topic.meta.name == *name) {
                reader.require_whole(name)?;
                return Ok(topic.alive);
            }
            let table = tables.iter().find(|table| table.name == *name);
            table.map(|table| table.rows).context("the recording has no such topic or table")
        };
        Ok(names.iter().map(count).collect())
    }
}

/// Fails if a recording has data in a tier. Any result without that data would be wrong, and
/// retention would not reach it.
fn refuse_tier(dir: &Path) -> anyhow::Result<()> {
    let mut files = std::fs::read_dir(dir.join("tiers")).into_iter().flatten().flatten();
    if files.any(|file| is_manifest_of_volume(&file.file_name().to_string_lossy())) {
        bail!("{} has moved data to a tier, and {}", dir.display(), lacks("tiers"));
    }
    Ok(())
}

/// A manifest is named after the number of its volume. The folder's other files remain when all
/// data has been brought back.
fn is_manifest_of_volume(name: &str) -> bool {
    name.strip_suffix(".json").is_some_and(|stem| stem.parse::<u64>().is_ok())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn advice_names_the_program_that_has_the_command() {
        assert_eq!(
            with_own_name("run `tidewire verify -d a`, or `tidewire query`, or `tidewire upload`"),
            "run `tidewire-edge verify -d a`, or `tidewire query`, or `tidewire upload`"
        );
        let quoted_from_a_file = "3 | run: tidewire topic pub a b";
        assert_eq!(with_own_name(quoted_from_a_file), quoted_from_a_file);
    }
}
