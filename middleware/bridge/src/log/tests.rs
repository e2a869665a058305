//! Tests of feeds on disk and in memory: deduplication, recovery, damage, and the history for late
//! joiners.

use std::fs;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use tidewire_idl::{Guid, InstanceState};
use tidewire_qos::Qos;

use super::Cursor;
use super::disk::segments::segment_files;
use super::entry::LogEntry;
use super::feed::{Feed, FeedStorage, FeedTreatment};
use super::memory::HistoryBudget;
use super::store::LogStore;
use super::topic::{FeedMeta, FeedSource, ListedWriter, Topic, WriterList};
use crate::loss::Loss;
use crate::testing::sample;
use crate::{BridgeOptions, Error, Options, Routes};

/// Describes the feed of a keyed topic at the site `mine`.
fn meta(qos: Qos) -> FeedMeta {
    let topic =
        Topic { name: "t".into(), type_name: "T".into(), keyed: true, descriptor: None, qos };
    FeedMeta { id: 1, created: 1, ..FeedMeta::new("mine", topic, FeedSource::Disk) }
}

fn store(site: &str, options: &Options) -> Result<LogStore, Error> {
    let bridge = BridgeOptions { site: site.into(), ..BridgeOptions::default() };
    LogStore::open(&bridge, options, Arc::new(Routes::new(&bridge, options)?))
}

fn in_memory(qos: Qos, history_mib: u64) -> Feed {
    let meta = FeedMeta { source: FeedSource::Memory, ..meta(qos) };
    Feed::open(
        meta,
        FeedTreatment::default(),
        FeedStorage::Memory(HistoryBudget::of_mib(history_mib)),
    )
    .unwrap()
}

/// Trims with nothing protected, and returns how many entries are lost.
fn trim_memory(feed: &Feed, until: u64) -> u64 {
    let super::Log::Memory(log) = &feed.log else { panic!("it is on disk") };
    log.trim_before(until, u64::MAX, &feed.meta.topic, &feed.writers())
}

fn latched() -> Qos {
    Qos { history: tidewire_qos::History::KeepLast(1), ..Qos::event() }
}

/// An entry of the first instance. Its number is also its writer's sequence number and its time.
fn of_writer(writer: u8, number: u64) -> LogEntry {
    let mut sample = sample(1, 4);
    sample.info.writer = Guid([writer; 16]);
    sample.info.sequence = number;
    sample.info.source_time = number as i64;
    LogEntry { number, sample }
}

/// Opens a feed on disk, each segment of which takes ten entries of [`add`].
fn open(dir: &Path, qos: Qos) -> Feed {
    let storage = FeedStorage::Disk { dir, segment_bytes: 1500, timer: Arc::default() };
    Feed::open(meta(qos), FeedTreatment::default(), storage).unwrap()
}

/// Receives entries of three instances in turn, each in a frame of its own.
fn add(feed: &Feed, numbers: impl IntoIterator<Item = u64>) {
    for number in numbers {
        feed.append_received(vec![LogEntry { number, sample: sample(number as u8 % 3 + 1, 100) }])
            .unwrap();
    }
}

/// Reads to the end of the log, and returns the entries' numbers.
fn numbers(feed: &Feed, cursor: &mut Cursor) -> Vec<u64> {
    cursor
        .read(&feed.log, u64::MAX, usize::MAX)
        .unwrap()
        .iter()
        .map(|stored| stored.entry.number)
        .collect()
}

fn segments(dir: &Path) -> Vec<PathBuf> {
    let mut paths: Vec<_> = fs::read_dir(dir).unwrap().map(|entry| entry.unwrap().path()).collect();
    paths.retain(|path| path.extension().is_some_and(|extension| extension == "log"));
    paths.sort();
    paths
}

#[test]
fn a_number_is_taken_once_also_after_its_entry_has_gone_and_after_a_restart() {
    let dir = tempfile::tempdir().unwrap();
    let feed = open(dir.path(), Qos::reliable());
    add(&feed, (50..60).chain(0..30).chain(25..52));
    let all: Vec<u64> = (50..60).chain(0..50).collect();
    assert_eq!(numbers(&feed, &mut Cursor::new(0)), all);
    feed.remove_segments(35, false, true).unwrap();
    assert_eq!(feed.log.indexes(), 30..60);
    add(&feed, [60]);
    drop(feed);

    let feed = open(dir.path(), Qos::reliable());
    add(&feed, 0..62);
    assert_eq!(numbers(&feed, &mut Cursor::new(0)), [&all[30..], &[60, 61]].concat());
}

#[test]
fn a_burst_makes_segments_of_the_usual_size() {
    let dir = tempfile::tempdir().unwrap();
    let feed = open(dir.path(), Qos::reliable());
    let mut burst = vec![sample(1, 100); 1000];
    feed.append_new(&mut burst).unwrap();
    assert!(burst.is_empty() && numbers(&feed, &mut Cursor::new(0)).len() == 1000);
    let sizes = segments(dir.path()).into_iter().map(|path| fs::metadata(path).unwrap().len());
    assert!(sizes.max() < Some(2 * 1500));
}

#[test]
fn cursors_go_anywhere_and_follow_a_log_that_grows() {
    let dir = tempfile::tempdir().unwrap();
    let feed = open(dir.path(), Qos::reliable());
    std::thread::scope(|scope| {
        scope.spawn(|| add(&feed, 0..3000));
        let mut cursor = Cursor::new(0);
        let mut all = Vec::new();
        while cursor.index() < 3000 {
            all.extend(numbers(&feed, &mut cursor));
        }
        assert!(all.into_iter().eq(0..3000));
    });

    let mut live = Cursor::at_end(&feed.log);
    let mut cursor = Cursor::new(0);
    for index in [2999, 7, 8, 3, 1234, 1239, 1240] {
        cursor.seek(index);
        assert_eq!(cursor.read(&feed.log, u64::MAX, 1).unwrap()[0].entry.number, index);
    }
    add(&feed, 3000..3002);
    assert_eq!(numbers(&feed, &mut live), [3000, 3001]);
}

#[test]
fn a_log_that_is_cut_anywhere_keeps_what_is_whole_and_takes_the_rest_again() {
    let whole = tempfile::tempdir().unwrap();
    add(&open(whole.path(), Qos::reliable()), 0..3);
    let bytes = fs::read(&segments(whole.path())[0]).unwrap();
    for len in (0..bytes.len()).step_by(7) {
        let dir = tempfile::tempdir().unwrap();
        fs::write(dir.path().join(format!("{:020}.log", 0)), &bytes[..len]).unwrap();
        let feed = open(dir.path(), Qos::reliable());
        assert_eq!(feed.log.next_index() as usize, len / (bytes.len() / 3));
        add(&feed, 0..3);
        let mut cursor = Cursor::new(0);
        assert_eq!((numbers(&feed, &mut cursor), cursor.take_damaged()), (vec![0, 1, 2], 0));
    }
}

#[test]
fn a_damaged_byte_costs_its_batch_and_is_counted() {
    let dir = tempfile::tempdir().unwrap();
    let feed = open(dir.path(), Qos::reliable());
    add(&feed, 0..20);
    let first = &segments(dir.path())[0];
    let bytes = fs::read(first).unwrap();
    let frame_bytes = bytes.len() / 10;
    for offset in (4 * frame_bytes..5 * frame_bytes).chain(9 * frame_bytes..10 * frame_bytes) {
        let mut damaged = bytes.clone();
        damaged[offset] ^= 0x10;
        fs::write(first, damaged).unwrap();
        let mut cursor = Cursor::new(0);
        let left: Vec<u64> =
            (0..20).filter(|number| *number as usize != offset / frame_bytes).collect();
        assert_eq!((numbers(&feed, &mut cursor), cursor.take_damaged()), (left, 1), "{offset}");
    }
}

#[test]
fn the_last_samples_of_each_instance_outlive_their_segments() {
    let dir = tempfile::tempdir().unwrap();
    let qos = Qos { history: tidewire_qos::History::KeepLast(2), ..Qos::event() };
    let feed = open(dir.path(), qos.clone());
    add(&feed, 0..40);
    let mut end = sample(3, 4);
    end.info.state = InstanceState::Unregistered;
    feed.append_received(vec![LogEntry { number: 40, sample: end }]).unwrap();
    feed.remove_segments(41, true, true).unwrap();
    assert_eq!(segments(dir.path()).len(), 1);
    drop(feed);

    let feed = open(dir.path(), qos);
    add(&feed, 0..43);
    assert_eq!(numbers(&feed, &mut Cursor::new(0)), [34, 36, 37, 39, 41, 42]);
    let state = feed.history(43).unwrap();
    assert_eq!(
        state.iter().map(|stored| stored.entry.number).collect::<Vec<_>>(),
        [34, 37, 39, 41, 42]
    );
}

#[test]
fn entries_lost_to_a_power_cut_leave_neither_acks_nor_numbers_to_new_ones() {
    let dir = tempfile::tempdir().unwrap();
    let options = Options::new(dir.path());
    let store = self::store("mine", &options).unwrap();
    let feed = store.open_feed(meta(Qos::reliable())).unwrap();
    (0..2).for_each(|_| feed.append_new(&mut vec![sample(1, 100)]).unwrap());
    let sent = numbers(&feed, &mut Cursor::new(0));
    store.peers.lock().entry("office".into()).or_default().delivered_mut(&feed.key).add(0..2);
    store.save_peers().unwrap();

    // The power cut tears the second entry, which the office has acknowledged.
    let file =
        fs::File::options().write(true).open(&segments(feed.dir.as_ref().unwrap())[0]).unwrap();
    file.set_len(feed.log.size() - 1).unwrap();
    assert!(self::store("mine", &options).err().unwrap().to_string().contains("another bridge"));
    drop((feed, store));

    assert!(self::store("ship", &options).err().unwrap().to_string().contains("site `mine`"));
    let store = self::store("mine", &options).unwrap();
    let feed = &store.feeds()[0];
    feed.append_new(&mut vec![sample(1, 100)]).unwrap();
    assert!(!store.peers.lock().get_mut("office").unwrap().delivered_mut(&feed.key).contains(1));
    assert!(numbers(feed, &mut Cursor::new(1))[0] > sent[1]);
}

#[test]
fn a_cursor_within_compacted_segments_gets_what_was_kept() {
    let dir = tempfile::tempdir().unwrap();
    let feed =
        open(dir.path(), Qos { history: tidewire_qos::History::KeepLast(1), ..Qos::event() });
    add(&feed, 0..25);
    let mut cursor = Cursor::new(0);
    cursor.read(&feed.log, 5, usize::MAX).unwrap();
    feed.remove_segments(20, true, true).unwrap();
    assert!(numbers(&feed, &mut cursor).into_iter().eq((5..10).chain(17..25)));
}

#[test]
fn a_writer_takes_its_own_history_along_to_another_feed() {
    let dir = tempfile::tempdir().unwrap();
    let options = Options::new(dir.path());
    let store = store("mine", &options).unwrap();
    let first = store.open_feed(meta(latched())).unwrap();
    let written = [of_writer(1, 1), of_writer(1, 2), of_writer(2, 3)];
    first.append_new(&mut written.map(|entry| entry.sample).into()).unwrap();
    let second = store.open_feed(FeedMeta { id: 2, created: 2, ..meta(latched()) }).unwrap();
    second.inherit(&first, &Guid([1; 16])).unwrap();
    drop((first, second, store));
    let second = self::store("mine", &options).unwrap().feeds_of("mine", "t").remove(0);
    let history = second.history(u64::MAX).unwrap();
    assert_eq!(
        history.iter().map(|stored| stored.entry.sample.info.sequence).collect::<Vec<_>>(),
        [2]
    );
    assert!(second.progress_of(&Guid([1; 16])).is_some());
}

#[test]
fn each_living_writer_keeps_its_history_and_that_of_the_gone_is_bounded() {
    let dir = tempfile::tempdir().unwrap();
    for feed in [open(dir.path(), latched()), in_memory(latched(), 1)] {
        let alive = vec![ListedWriter { guid: [1; 16], point: "lidar".into() }];
        feed.set_writers(WriterList::default().followed_by(1, alive));
        feed.append_received((1..=100).map(|number| of_writer(number as u8, number)).collect())
            .unwrap();
        match feed.dir {
            Some(_) => feed.remove_segments(100, true, true).unwrap(),
            None => assert_eq!(trim_memory(&feed, 100), 83),
        }
        assert!(
            numbers(&feed, &mut Cursor::new(0)).into_iter().eq([1].into_iter().chain(85..=100))
        );
    }
}

#[test]
fn the_history_takes_over_a_backlog_only_as_far_as_nothing_awaited_is_replaced() {
    let feed = in_memory(latched(), 1);
    feed.append_received(vec![of_writer(1, 1), of_writer(2, 2), of_writer(1, 3), of_writer(3, 4)])
        .unwrap();
    let super::Log::Memory(log) = &feed.log else { panic!("it is on disk") };
    assert_eq!(log.trim_before(4, 0, &feed.meta.topic, &feed.writers()), 0);
    assert_eq!(log.backlog(), 2..4);
    assert_eq!(log.trim_before(4, 1, &feed.meta.topic, &feed.writers()), 1);
    assert_eq!(numbers(&feed, &mut Cursor::new(0)), [2, 3, 4]);
}

#[test]
fn the_history_in_memory_keeps_to_its_budget() {
    let feed = in_memory(latched(), 1);
    let large = |number| LogEntry { number, sample: sample(number as u8, 300 << 10) };
    feed.append_received((1..=10).map(large).collect()).unwrap();
    trim_memory(&feed, 9);
    assert_eq!(numbers(&feed, &mut Cursor::new(0)), [7, 8, 9, 10]);
}

#[test]
fn what_a_log_in_memory_has_dropped_is_counted_and_its_repeated_history_is_not_taken() {
    let volatile = in_memory(Qos::reliable(), 1);
    let start = 1 << 60;
    add(&volatile, [start, start + 1, start + 5, start + 6, 2 * start]);
    assert_eq!(volatile.losses.lock().get(&Loss::NeverSent), Some(&3));

    let feed = in_memory(latched(), 1);
    feed.append_received(vec![of_writer(1, 1)]).unwrap();
    feed.append_received(vec![LogEntry { number: 900, ..of_writer(1, 1) }, of_writer(1, 901)])
        .unwrap();
    assert_eq!(numbers(&feed, &mut Cursor::new(0)), [1, 901]);
}

#[test]
fn samples_with_unknown_keys_do_not_replace_each_other() {
    let dir = tempfile::tempdir().unwrap();
    let feed =
        open(dir.path(), Qos { history: tidewire_qos::History::KeepLast(1), ..Qos::event() });
    let mut entries: Vec<_> =
        (0..5).map(|number| LogEntry { number, sample: sample(0, 4) }).collect();
    entries[3].sample.info.state = InstanceState::Unregistered;
    feed.append_received(entries).unwrap();
    feed.remove_segments(5, true, true).unwrap();
    assert_eq!(feed.history(5).unwrap().len(), 5);
}

/// Opens a store with one feed of this site, whose first entry is in its own file on disk. The next
/// two are on disk only as copies in the journal.
fn store_with_copies(dir: &Path) -> (LogStore, Arc<Feed>) {
    let store = self::store("mine", &Options::new(dir)).unwrap();
    let feed = store.open_feed(meta(Qos::reliable())).unwrap();
    for number in 0..3 {
        add(&feed, [number]);
        assert_eq!(feed.log.first_unsynced(), number);
        store.sync().unwrap();
        assert_eq!(feed.log.first_unsynced(), number + 1);
    }
    (store, feed)
}

#[test]
fn the_journal_restores_what_a_power_cut_takes_from_a_quiet_feed() {
    let dir = tempfile::tempdir().unwrap();
    let (store, feed) = store_with_copies(dir.path());
    let segment = segment_files(feed.dir.as_ref().unwrap()).path(0);
    let whole = std::fs::read(&segment).unwrap();
    drop((store, feed));
    tidewire_log::truncate(&segment, whole.len() as u64 / 2).unwrap();

    let store = self::store("mine", &Options::new(dir.path())).unwrap();

    assert_eq!(store.feeds()[0].log.indexes(), 0..3);
    assert_eq!(std::fs::read(&segment).unwrap(), whole);
}

#[test]
fn the_journal_leaves_segments_alone_that_a_checkpoint_covers() {
    let dir = tempfile::tempdir().unwrap();
    let (store, feed) = store_with_copies(dir.path());
    feed.save_checkpoint(3).unwrap();
    let segment = segment_files(feed.dir.as_ref().unwrap()).path(0);
    drop((store, feed));
    // A compaction has kept nothing of it.
    tidewire_log::truncate(&segment, 0).unwrap();

    let store = self::store("mine", &Options::new(dir.path())).unwrap();

    assert_eq!(store.feeds()[0].log.size(), 0);
}
