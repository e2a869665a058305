//! Verifies a *v1 environment*: an LMDB file in which format 1 kept the samples of one period.
//!
//! Its pages are read without mapping them, so that damage cannot crash the process. A block's data
//! and its header (its *index entry*) are separate entries. Each series also has a name, and a
//! *watermark* with the totals and the last journal seq of its blocks.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::path::Path;

use super::VerifyReport;
use super::block::check_v1_env_block;
use crate::base::Problem;
use crate::catalog::Catalog;
use crate::index::lmdb::DATA;
use crate::index::lmdb::pages::{PageError, PageFile};
use crate::samples::{BlockHeader, Plan};
use crate::v1::key::INDEX;
use crate::v1::{BLOCK, BlockKey, SERIES, V1EnvKey, WATERMARK, Watermark, series_of};

/// For each v1 environment and series, the journal seq up to which the v1 environment has the
/// samples.
pub type SealedSeqs = HashMap<(V1EnvKey, u32), u64>;

const RESTORE: &str = "the other blocks can still be read; restore the shard's folder from a copy";

/// A live writer may recycle pages under the walk: then it is repeated on the newer commit.
const MAX_ATTEMPTS: usize = 20;

/// What one attempt to read a v1 environment has found.
#[derive(Default)]
struct V1EnvScan {
    headers: BTreeMap<BlockKey, BlockHeader>,
    watermarks: BTreeMap<u32, Watermark>,
    names: BTreeMap<u32, Vec<u8>>,
    blocks: u64,
    samples: u64,
    problems: Vec<Problem>,
}

/// Verifies one v1 environment and returns the bytes it read.
pub fn verify_v1_env(
    dir: &Path,
    key: &V1EnvKey,
    catalog: Option<&Catalog>,
    sealed_seqs: &mut SealedSeqs,
    report: &mut VerifyReport,
) -> u64 {
    let path = dir.join(DATA);
    report.shards += 1;

    let mut scan = V1EnvScan::default();
    let mut previous_txn = None;
    for _ in 0..MAX_ATTEMPTS {
        scan = V1EnvScan::default();
        let file = match PageFile::open(&path) {
            Ok(file) => file,
            Err(error) => {
                scan.problems.push(page_problem(&path, error));
                break;
            }
        };
        scan.read(&path, &file, catalog);
        // Problems count only if no writer has committed since the attempt before.
        let txn = file.meta.txn;
        if scan.problems.is_empty() || previous_txn == Some(txn) {
            break;
        }
        previous_txn = Some(txn);
    }

    for (&series, watermark) in &scan.watermarks {
        sealed_seqs.insert((key.clone(), series), watermark.seq);
    }
    report.blocks += scan.blocks;
    report.sealed_samples += scan.samples;
    report.problems.append(&mut scan.problems);
    std::fs::metadata(&path).map_or(0, |metadata| metadata.len())
}

fn page_problem(path: &Path, error: PageError) -> Problem {
    match error {
        PageError::Io(error) => {
            let remedy = "check the disk and the file's permissions";
            Problem::new(path, 0, format!("cannot be read: {error}"), remedy)
        }
        PageError::Bad(page) => Problem::new(path, page.offset, page.what, RESTORE),
    }
}

impl V1EnvScan {
    fn read(&mut self, path: &Path, file: &PageFile, catalog: Option<&Catalog>) {
        // Headers sort after the blocks that they describe, so they need a walk of their own.
        let walked = file.walk(&|key| !is_block(key), &mut |key, value, offset| {
            if !is_block(key) {
                self.add_metadata(path, key, value, offset);
            }
        });
        if let Err(error) = walked {
            self.problems.push(page_problem(path, error));
        }
        self.check_blocks(path, file, catalog);
        self.compare(path, catalog);
    }

    /// Decodes every block, and checks that blocks and headers come in pairs.
    fn check_blocks(&mut self, path: &Path, file: &PageFile, catalog: Option<&Catalog>) {
        let topics = catalog.iter().flat_map(|catalog| &catalog.topics);
        let plans: Vec<Option<Plan>> =
            topics.map(|topic| topic.descriptor.as_ref().and_then(Plan::new)).collect();
        let plan_of = |series: u32| {
            let topic = catalog?.series.get(series as usize)?.topic;
            plans.get(topic.0 as usize)?.as_ref()
        };

        let mut missing: BTreeSet<BlockKey> = self.headers.keys().copied().collect();
        // If a bad page ends the walk, the blocks after it are reported as missing.
        let _ = file.walk(&is_block, &mut |key, value, offset| {
            if !is_block(key) {
                return;
            }
            let described = BlockKey::read(key).and_then(|key| self.headers.get_key_value(&key));
            let Some((key, header)) = described else {
                let what = "a block has no index entry";
                self.problems.push(Problem::new(path, offset, what, RESTORE));
                return;
            };

            missing.remove(key);
            match check_v1_env_block(key, header, value, plan_of(key.series)) {
                Ok(samples) => {
                    self.blocks += 1;
                    self.samples += samples;
                }
                Err(fault) => {
                    let what = format!(
                        "block of series {} at {} ns ({} samples): {fault}",
                        key.series, key.start, header.count
                    );
                    self.problems.push(Problem::new(path, offset, what, RESTORE));
                }
            }
        });

        for key in missing {
            let what = format!("the block of series {} at {} ns is missing", key.series, key.start);
            self.problems.push(Problem::new(path, 0, what, RESTORE));
        }
    }

    /// Takes a header, a watermark or a name, or reports that it is malformed.
    fn add_metadata(&mut self, path: &Path, key: &[u8], value: &[u8], offset: u64) {
        let what = match key.first() {
            Some(&INDEX) => match (BlockKey::read(key), BlockHeader::read(value)) {
                (Some(key), Ok(header)) => {
                    self.headers.insert(key, header);
                    return;
                }
                (None, _) => "an index key is malformed".into(),
                (_, Err(error)) => error.to_string(),
            },
            Some(&WATERMARK) => match (series_of(key), Watermark::read(value)) {
                (Some(series), Ok(watermark)) => {
                    self.watermarks.insert(series, watermark);
                    return;
                }
                (None, _) => "a watermark's key is malformed".into(),
                (_, Err(error)) => error.to_string(),
            },
            Some(&SERIES) => {
                self.names.extend(series_of(key).map(|series| (series, value.to_vec())));
                return;
            }
            _ => "an entry has an unknown key".into(),
        };
        self.problems.push(Problem::new(path, offset, what, RESTORE));
    }

    /// Checks that block headers, watermarks and names agree.
    fn compare(&mut self, path: &Path, catalog: Option<&Catalog>) {
        let mut sums: BTreeMap<u32, Watermark> = BTreeMap::new();
        for (key, header) in &self.headers {
            sums.entry(key.series).or_default().add(header);
        }
        if self.problems.is_empty() && sums != self.watermarks {
            let differs = |series: &&u32| sums.get(series) != self.watermarks.get(series);
            let series = sums.keys().chain(self.watermarks.keys()).find(differs).copied();
            let what = format!(
                "series {}: its blocks and its watermark do not agree",
                series.unwrap_or_default()
            );
            self.problems.push(Problem::new(path, 0, what, RESTORE));
        }

        let Some(catalog) = catalog else { return };
        for (&series, name) in &self.names {
            let known = catalog.series.get(series as usize);
            let point = collection_point(name);
            if known.is_none_or(|known| point != Some(known.point.as_bytes())) {
                let what = format!("series {series} has a different name in the catalog");
                let remedy = "restore catalog.twl or the shard's folder from the same copy";
                self.problems.push(Problem::new(path, 0, what, remedy));
            }
        }
    }
}

fn is_block(key: &[u8]) -> bool {
    key.first() == Some(&BLOCK)
}

/// The name of a series is stored as topic id u32, topic name, NUL, collection point.
fn collection_point(name: &[u8]) -> Option<&[u8]> {
    let text = name.get(size_of::<u32>()..)?;
    let nul = text.iter().position(|&byte| byte == 0)?;
    Some(&text[nul + 1..])
}
