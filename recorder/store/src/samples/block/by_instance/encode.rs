//! Encodes a block by instance, so that the samples with one key can be read without the others.
//!
//! The block is an index and then its *parts*, each encoded like a block of its own: the *timeline*
//! with the times and writers of all samples, *pages* with the data samples of whole instances in
//! key order, and the disposes and unregisters. A sample's *position* is its row in the timeline.

use std::collections::HashMap;

use tidewire_idl::{Guid, InstanceState};

use super::index::put_index;
use super::limit::suits_instances;
use crate::journal::record::SampleHead;
use crate::samples::block::encode::{Sealed, columnar, encode, put_timeline, seal};
use crate::samples::block::header::{Encoding, Stats};
use crate::samples::block::pick;
use crate::samples::block::plan::Plan;
use crate::samples::block::rows::{NO_PERIOD, OpenBlock};

/// A page has the payloads of this many ordinary blocks. Smaller pages are slower to encode, and
/// larger ones to search.
const BLOCKS_PER_PAGE: usize = 2;

/// Encodes rows by instance where that is possible and pays, and else as [`encode`] does.
pub fn encode_searchable(rows: &OpenBlock, plan: Option<&Plan>, block_bytes: usize) -> Sealed {
    encode_by_instance(rows, plan, block_bytes).unwrap_or_else(|| encode(rows, plan))
}

/// Encodes rows by instance. `block_bytes` is the payload size of an ordinary block. Returns `None`
/// if the order does not pay, or if a data sample does not decode as its type.
pub fn encode_by_instance(
    rows: &OpenBlock,
    plan: Option<&Plan>,
    block_bytes: usize,
) -> Option<Sealed> {
    let plan = plan?;
    let page_bytes = BLOCKS_PER_PAGE * block_bytes;
    if rows.payloads().len() <= page_bytes || !suits_instances(rows, plan) {
        return None;
    }

    let sorted = rows.sorted();
    let rows = sorted.as_ref().unwrap_or(rows);
    let (data_samples, disposes): (Vec<u32>, Vec<u32>) =
        (0..rows.len() as u32).partition(|position| rows.is_alive(*position as usize));
    let instances = Instances::of(rows, &data_samples, plan)?;
    let pages = encode_pages(rows, &instances, plan, page_bytes)?;
    let stats = total_stats(&pages);

    let mut parts = vec![encode_timeline(rows)];
    parts.extend(pages);
    if !disposes.is_empty() {
        let mut part = OpenBlock::new(0, NO_PERIOD);
        copy_samples(rows, &disposes, &mut part);
        parts.push(encode(&part, None));
    }

    let first_payloads = instances.each().map(|positions| rows.payload(positions[0] as usize));
    let keys = plan.split_keys(first_payloads)?;
    let mut data = Vec::new();
    put_index(&mut data, &parts, &instances.counts, plan, &keys);
    data.reserve_exact(parts.iter().map(|part| part.data.len()).sum());
    for part in &parts {
        data.extend_from_slice(&part.data);
    }
    Some(seal(rows, rows.payloads().len(), Encoding::Columnar, data, stats))
}

/// The data samples of a block, grouped by instance. The instances ascend by key.
struct Instances {
    /// The positions of the samples, which ascend within each instance.
    positions: Vec<u32>,
    /// The number of samples of each instance.
    counts: Vec<u32>,
}

impl Instances {
    /// Groups the samples at some ascending positions. Returns `None` if a key cannot be read or
    /// sorted.
    fn of(rows: &OpenBlock, positions: &[u32], plan: &Plan) -> Option<Self> {
        // Each sample's key becomes a byte string that sorts as the key does.
        let payloads = positions.iter().map(|position| rows.payload(*position as usize));
        let columns = plan.split_keys(payloads)?;
        let mut keys = Vec::new();
        let mut bounds = vec![0];
        for row in 0..positions.len() {
            plan.put_sort_key(&columns, row, &mut keys)?;
            bounds.push(keys.len());
        }

        // Instances are numbered as they appear, so that only their keys need sorting.
        let mut numbers: HashMap<&[u8], usize> = HashMap::new();
        let mut counts_by_number: Vec<u32> = Vec::new();
        let mut number_of_row = Vec::with_capacity(positions.len());
        for key in bounds.windows(2).map(|pair| &keys[pair[0]..pair[1]]) {
            let number = *numbers.entry(key).or_insert(counts_by_number.len());
            if number == counts_by_number.len() {
                counts_by_number.push(0);
            }
            counts_by_number[number] += 1;
            number_of_row.push(number);
        }
        let mut by_key: Vec<(&[u8], usize)> = numbers.into_iter().collect();
        by_key.sort_unstable();

        // A counting sort groups the samples, and keeps their order within each instance.
        let mut next_row = vec![0; by_key.len()];
        let mut start = 0;
        for (_, number) in &by_key {
            next_row[*number] = start;
            start += counts_by_number[*number] as usize;
        }
        let mut grouped = vec![0; positions.len()];
        for (position, number) in positions.iter().zip(number_of_row) {
            grouped[next_row[number]] = *position;
            next_row[number] += 1;
        }

        let counts = by_key.iter().map(|(_, number)| counts_by_number[*number]).collect();
        Some(Self { positions: grouped, counts })
    }

    /// The positions of each instance.
    fn each(&self) -> impl Iterator<Item = &[u32]> {
        let mut rest = &self.positions[..];
        self.counts.iter().map(move |count| {
            let (positions, later) = rest.split_at(*count as usize);
            rest = later;
            positions
        })
    }
}

fn encode_timeline(rows: &OpenBlock) -> Sealed {
    let mut data = Vec::new();
    put_timeline(&mut data, rows);
    seal(rows, 0, Encoding::Raw, data, Vec::new())
}

/// Fills each page with whole instances until it has `page_bytes` of payloads.
fn encode_pages(
    rows: &OpenBlock,
    instances: &Instances,
    plan: &Plan,
    page_bytes: usize,
) -> Option<Vec<Sealed>> {
    let mut pages = Vec::new();
    let mut page = OpenBlock::new(0, NO_PERIOD);
    for positions in instances.each() {
        if page.payload.len() >= page_bytes {
            pages.push(encode_page(&page, plan)?);
            page.reset(0, NO_PERIOD);
        }
        copy_samples(rows, positions, &mut page);
    }
    pages.push(encode_page(&page, plan)?);
    Some(pages)
}

/// IMPORTANT: every sample of a page must decode. A reader trusts the index in place of the samples
/// that it skips, and SQL has NULL for the key of a sample that does not decode.
fn encode_page(page: &OpenBlock, plan: &Plan) -> Option<Sealed> {
    let sealed = columnar(page, plan)?;
    let is_decodable = pick::has_all_leaves(&sealed.header, &sealed.data, plan).ok()?;
    is_decodable.then_some(sealed)
}

/// Appends samples to a part, with their positions in place of what the timeline has.
fn copy_samples(rows: &OpenBlock, positions: &[u32], part: &mut OpenBlock) {
    for &position in positions {
        let row = position as usize;
        let head = SampleHead {
            seq: 0,
            series: 0,
            source_time: position.into(),
            // The stream of delays then has only zeros.
            reception_time: position.into(),
            sequence: 0,
            writer: Guid::default(),
            key: rows.key[row],
            state: InstanceState::from_u8(rows.state[row]).unwrap_or_default(),
        };
        part.push(&head, rows.payload(row));
    }
}

/// Combines the statistics of the pages into those of the block, column by column.
fn total_stats(pages: &[Sealed]) -> Vec<Stats> {
    let Some((first, others)) = pages.split_first() else { return Vec::new() };
    let mut totals = first.header.stats.clone();
    for page in others {
        for (total, stats) in totals.iter_mut().zip(&page.header.stats) {
            total.count += stats.count;
            total.min = total.min.min(stats.min);
            total.max = total.max.max(stats.max);
            total.sum += stats.sum;
        }
    }
    totals
}
