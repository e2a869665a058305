//! The settings that are the same on all recorders of a cluster: retention, rollups, rules, event
//! tables and sharding.
//!
//! A recorder's "options" are what it was started with, and the "settings" are what the cluster has
//! agreed on. Both are JSON values under the option's name, where null means not given.
//!
//! Settings spread by gossip. Each has a version, and the highest version wins. A recorder creates
//! a new version when it founds the cluster, or is started with other options than the last time.
//! `keep` gets extra care throughout, since a wrong value deletes rows. See
//! `docs/concepts/replication.md`.

use std::collections::BTreeMap;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use anyhow::Context;
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use tidewire_cluster::{Cluster, Gossip, WantedSharding};
use tidewire_edge::kinds::shared::cluster::ClusterParams;
use tidewire_edge::kinds::shared::retention::MaxAges;
use tidewire_store::files::{OsFiles, make_root, replace};
use tidewire_store::json;
use tidewire_store::replication::shards::Sharding;
use tidewire_store::store::now_ns;

use super::rollup::Rollups;
use super::rules::{self, RowRules};
use super::{cluster, sharding};

const EVENTS: &str = "events";
const KEEP: &str = "keep";
const ROLLUP: &str = "rollup";
const RULES: &str = "rules";

/// The version of a value that was one recorder's own before the cluster had any. Every deliberate
/// change outranks it.
const UNVERSIONED: i64 = 0;

/// The options that a recorder was started with, apart from those of sharding.
pub struct OwnOptions<'a> {
    pub keep: MaxAges,
    pub rollups: Rollups,
    pub rules_file: Option<&'a PathBuf>,
    /// The rules that were loaded from `rules_file`.
    pub rules: RowRules,
    pub events: Vec<String>,
}

impl OwnOptions<'_> {
    fn export(&self, replication: &ClusterParams) -> anyhow::Result<BTreeMap<String, Value>> {
        let events = if self.events.is_empty() { Value::Null } else { self.events.clone().into() };
        let mut options = vec![
            (EVENTS, events),
            (KEEP, self.keep.export()),
            (ROLLUP, self.rollups.export()),
            (RULES, rules::export(self.rules_file)?),
        ];
        options.extend(cluster::sharding(replication)?.export());
        Ok(options.into_iter().map(|(name, value)| (name.to_owned(), value)).collect())
    }
}

/// The settings that a recorder runs with.
pub struct RecorderSettings {
    keep: MaxAges,
    pub rollups: Rollups,
    pub rules: RowRules,
    /// Patterns of event tables.
    pub events: Vec<String>,
    /// A recorder without a cluster has none.
    shared: Option<Arc<ClusterSettings>>,
}

/// A recorder's view of its cluster's settings.
struct ClusterSettings {
    file: PathBuf,
    stored: Mutex<Stored>,
    /// The values that the recording was opened with, for the settings that cannot change while it
    /// is open.
    running: BTreeMap<String, Value>,
}

/// The content of `cluster/settings.json` in the recording.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
struct Stored {
    /// The cluster's settings, as far as this recorder knows them.
    cluster: Versions,
    /// This recorder's options at its last start.
    options: BTreeMap<String, Value>,
}

type Versions = BTreeMap<String, Versioned>;

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
struct Versioned {
    /// When the value was set, in ns since the Unix epoch, or [`UNVERSIONED`].
    version: i64,
    value: Value,
}

/// A recorder's relation to its cluster when it starts.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Membership {
    /// The recorder starts a new cluster.
    Founder,
    /// The recorder enters an existing cluster for the first time.
    Joiner,
    /// The recorder has been in the cluster before.
    Member,
}

impl Membership {
    fn of(dir: &Path, replication: &ClusterParams) -> Self {
        if Cluster::is_member(dir) {
            Self::Member
        } else if replication.joins() {
            Self::Joiner
        } else {
            Self::Founder
        }
    }
}

impl Stored {
    /// Reads the file. Its content counts only for a recorder that is a member already.
    fn load(file: &Path, membership: Membership) -> anyhow::Result<Self> {
        match std::fs::read(file) {
            Ok(bytes) if membership == Membership::Member => {
                json::decode(&bytes).map_err(anyhow::Error::msg)
            }
            Ok(_) => Ok(Self::default()),
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(Self::default()),
            Err(error) => Err(error.into()),
        }
    }

    /// Merges the options of this start into the cluster's settings.
    fn start(&mut self, options: BTreeMap<String, Value>, membership: Membership, now: i64) {
        for (name, value) in &options {
            if let Some(version) = self.version_for(name, value, membership, now) {
                self.cluster.insert(name.clone(), Versioned { version, value: value.clone() });
            }
        }
        self.options = options;
    }

    /// The version with which an option of this start becomes a setting, or `None` if it leaves the
    /// setting alone.
    fn version_for(
        &self,
        name: &str,
        value: &Value,
        membership: Membership,
        now: i64,
    ) -> Option<i64> {
        let Some(previous) = self.options.get(name) else {
            // This is the first start, or the first with a release that shares this option.
            return match membership {
                // A joining recorder must not delete the rows of the whole cluster.
                Membership::Joiner if name == KEEP => None,
                Membership::Founder if !value.is_null() => Some(now),
                _ => Some(UNVERSIONED),
            };
        };
        if previous == value {
            return None;
        }

        // Omitting an option that was overridden changes nothing.
        let current = self.cluster.get(name);
        let was_overridden = current.is_some_and(|setting| setting.value != *previous);
        if value.is_null() && was_overridden {
            return None;
        }

        // The change must win even if this recorder's clock is behind.
        let next_version = current.map_or(UNVERSIONED, |setting| setting.version + 1);
        Some(now.max(next_version))
    }

    /// Adopts those settings of another recorder that win over ours.
    fn merge(&mut self, other: Versions) {
        for (name, theirs) in other {
            if self.cluster.get(&name).is_none_or(|ours| theirs.wins_over(ours, &name)) {
                self.cluster.insert(name, theirs);
            }
        }
    }

    /// Returns `None` if no recorder has ever had such an option, so that a restored cluster keeps
    /// the sharding of its map.
    fn sharding(&self) -> Option<Sharding> {
        let mut settings = sharding::NAMES.iter().filter_map(|name| self.cluster.get(*name));
        let was_ever_set =
            settings.any(|setting| setting.version > UNVERSIONED || !setting.value.is_null());
        if !was_ever_set {
            return None;
        }
        sharding::import(|name| {
            self.cluster.get(name).map_or(&Value::Null, |setting| &setting.value)
        })
    }

    /// The value that applies for each option: the cluster's if it has one, else this recorder's.
    fn effective(&self) -> BTreeMap<String, Value> {
        let mut values = self.options.clone();
        for (name, value) in &mut values {
            if let Some(setting) = self.cluster.get(name) {
                value.clone_from(&setting.value);
            }
        }
        values
    }
}

impl Versioned {
    fn wins_over(&self, other: &Self, name: &str) -> bool {
        // Unversioned retentions that differ both stay, since either may be the one that keeps
        // rows.
        if name == KEEP && self.version == UNVERSIONED && other.version == UNVERSIONED {
            return false;
        }
        self.rank() > other.rank()
    }

    /// At equal versions a given value beats null, and then the text decides, so that all recorders
    /// pick the same winner.
    fn rank(&self) -> (i64, bool, String) {
        (self.version, !self.value.is_null(), self.value.to_string())
    }
}

impl RecorderSettings {
    /// The settings for the open recording in a folder: a recorder's own options, or those of its
    /// cluster.
    pub fn resolve(
        dir: &Path,
        replication: &ClusterParams,
        own_options: OwnOptions,
    ) -> anyhow::Result<Self> {
        if replication.is_alone() {
            let OwnOptions { keep, rollups, rules, events, .. } = own_options;
            return Ok(Self { keep, rollups, rules, events, shared: None });
        }

        let options = own_options.export(replication)?;
        let membership = Membership::of(dir, replication);
        let cluster_dir = dir.join("cluster");
        let file = cluster_dir.join("settings.json");
        let mut stored = Stored::load(&file, membership).with_context(|| {
            format!(
                "cannot read {}; without it this recorder adopts the cluster's settings",
                file.display()
            )
        })?;
        stored.start(options, membership, now_ns());

        let mut running = stored.effective();
        for (name, option) in &stored.options {
            if !option.is_null() && running[name] != *option {
                tracing::warn!(
                    "--{name} is ignored: the cluster has a different value; to change it cluster-wide, restart one recorder with a changed --{name}"
                );
            }
        }

        let rules = if running[RULES] == stored.options[RULES] {
            own_options.rules
        } else {
            RowRules::import(&running[RULES], &cluster_dir.join(RULES))?
        };
        let keep = MaxAges::import(&running[KEEP])?;
        let rollups = Rollups::import(&running[ROLLUP])?;
        let events = Option::<Vec<String>>::deserialize(&running[EVENTS])?.unwrap_or_default();

        // The sharding changes while the recording is open, so it never makes the settings
        // outdated.
        running.retain(|name, _| !sharding::NAMES.contains(&name.as_str()));
        let shared = ClusterSettings { file, stored: Mutex::new(stored), running };
        shared
            .save(&shared.stored.lock())
            .with_context(|| format!("cannot write {}", shared.file.display()))?;
        Ok(Self { keep, rollups, rules, events, shared: Some(shared.into()) })
    }

    /// The handle through which the cluster exchanges the settings.
    pub fn gossip(&self) -> Option<Arc<dyn Gossip>> {
        self.shared.clone().map(|shared| shared as Arc<dyn Gossip>)
    }

    /// The cluster's current options of sharding. They change without a restart.
    pub fn sharding(&self) -> Option<WantedSharding> {
        let shared = self.shared.clone()?;
        Some(Arc::new(move || shared.stored.lock().sharding()))
    }

    /// Whether the cluster's settings have changed, so that the recorder must reopen its recording.
    pub fn are_outdated(&self) -> bool {
        let Some(shared) = &self.shared else { return false };
        let stored = shared.stored.lock();
        stored.cluster.iter().any(|(name, setting)| {
            shared.running.get(name).is_some_and(|running| *running != setting.value)
        })
    }

    /// How long rows are kept. Outdated settings delete nothing.
    pub fn keep(&self) -> MaxAges {
        if self.are_outdated() { MaxAges::default() } else { self.keep.clone() }
    }
}

impl ClusterSettings {
    fn save(&self, stored: &Stored) -> std::io::Result<()> {
        make_root(&OsFiles, self.file.parent().unwrap_or(&self.file))?;
        replace(&OsFiles, &self.file, &json::encode(stored))
    }
}

impl Gossip for ClusterSettings {
    fn state(&self) -> Result<Vec<u8>, String> {
        serde_json::to_vec(&self.stored.lock().cluster).map_err(|error| error.to_string())
    }

    fn merge(&self, other: &[u8]) -> Result<(), String> {
        let other: Versions = serde_json::from_slice(other).map_err(|error| error.to_string())?;
        let their_keep = other.get(KEEP).cloned();

        // The merge works on a copy, so that a change takes effect only once it is on disk.
        let mut stored = self.stored.lock();
        let mut merged = stored.clone();
        merged.merge(other);

        if let Some(theirs) = their_keep
            && let Some(ours) = merged.cluster.get(KEEP)
            && ours.version == UNVERSIONED
            && theirs != *ours
        {
            tracing::warn!(
                "the recorders differ in --keep: restart one with a changed --keep, which then applies to all"
            );
        }
        if merged != *stored {
            self.save(&merged).map_err(|error| format!("{}: {error}", self.file.display()))?;
            *stored = merged;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn started(membership: Membership, keep: Value, rollup: Value) -> Stored {
        let mut stored = Stored::default();
        stored.start([(KEEP.into(), keep), (ROLLUP.into(), rollup)].into(), membership, 100);
        stored
    }

    fn exchange(a: &mut Stored, b: &mut Stored) {
        a.merge(b.cluster.clone());
        b.merge(a.cluster.clone());
    }

    #[test]
    fn a_joiner_takes_the_retention_of_the_cluster_and_never_sets_it() {
        for own in [Value::Null, json!("30d")] {
            let mut founder = started(Membership::Founder, own.clone(), Value::Null);
            let mut joiner = started(Membership::Joiner, json!("1h"), json!("1m"));
            exchange(&mut founder, &mut joiner);
            let expected = [(KEEP.into(), own), (ROLLUP.into(), json!("1m"))].into();
            assert_eq!(
                (founder.effective(), joiner.effective()),
                (BTreeMap::clone(&expected), expected)
            );
            // Nor by leaving its option out later.
            let before = joiner.cluster[KEEP].clone();
            joiner.start(
                [(KEEP.into(), Value::Null), (ROLLUP.into(), json!("1m"))].into(),
                Membership::Member,
                200,
            );
            assert_eq!(joiner.cluster[KEEP], before);
        }
    }

    #[test]
    fn a_changed_option_counts_for_all_also_with_a_slow_clock() {
        let (mut a, mut b) = (
            started(Membership::Founder, json!("7d"), Value::Null),
            started(Membership::Joiner, Value::Null, Value::Null),
        );
        exchange(&mut a, &mut b);
        b.start(
            [(KEEP.into(), json!("30d")), (ROLLUP.into(), Value::Null)].into(),
            Membership::Member,
            5,
        );
        exchange(&mut a, &mut b);
        a.start(a.options.clone(), Membership::Member, 300);
        assert_eq!([&a.effective()[KEEP], &b.effective()[KEEP]], [&json!("30d"); 2]);
    }

    #[test]
    fn an_upgrade_spreads_no_retention() {
        let (mut a, mut b) = (
            started(Membership::Member, json!("1d"), Value::Null),
            started(Membership::Member, Value::Null, Value::Null),
        );
        exchange(&mut a, &mut b);
        assert_eq!([&a.effective()[KEEP], &b.effective()[KEEP]], [&json!("1d"), &Value::Null]);
    }
}
