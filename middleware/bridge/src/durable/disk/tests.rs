use std::fs;
use std::path::{Path, PathBuf};

use tidewire_idl::InstanceState;
use tidewire_qos::Qos;

use super::cursor::Cursor;
use super::feed::{Feed, FeedMeta, Topic};
use super::log_store::LogStore;
use crate::durable::Options;
use crate::durable::entry::Entry;
use crate::testing::sample;

fn meta(qos: Qos) -> FeedMeta {
    let topic =
        Topic { name: "t".into(), type_name: "T".into(), keyed: true, descriptor: None, qos };
    FeedMeta { id: 1, created: 1, route: vec!["mine".into()], in_order: false, topic }
}

/// Each segment takes ten entries.
fn open(dir: &Path, qos: Qos) -> Feed {
    Feed::open(dir, meta(qos), false, Default::default(), 1500).unwrap()
}

/// Each in a batch of its own.
fn add(feed: &Feed, numbers: impl IntoIterator<Item = u64>) {
    for number in numbers {
        feed.take(vec![Entry { number, sample: sample(number as u8 % 3 + 1, 100) }]).unwrap();
    }
}

fn numbers(feed: &Feed, cursor: &mut Cursor) -> Vec<u64> {
    cursor.read(&feed.log, u64::MAX, usize::MAX).unwrap().iter().map(|it| it.entry.number).collect()
}

fn segments(dir: &Path) -> Vec<PathBuf> {
    let mut all: Vec<_> = fs::read_dir(dir).unwrap().map(|it| it.unwrap().path()).collect();
    all.retain(|path| path.extension().is_some_and(|it| it == "log"));
    all.sort();
    all
}

#[test]
fn a_number_is_taken_once_also_after_its_entry_has_gone_and_after_a_restart() {
    let dir = tempfile::tempdir().unwrap();
    let feed = open(dir.path(), Qos::reliable());
    add(&feed, (50..60).chain(0..30).chain(25..52));
    let all: Vec<u64> = (50..60).chain(0..50).collect();
    assert_eq!(numbers(&feed, &mut Cursor::new(0)), all);
    feed.trim_before(35, false, true).unwrap();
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
    feed.write(&mut burst).unwrap();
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
        let (mut cursor, mut all) = (Cursor::new(0), Vec::new());
        while cursor.index() < 3000 {
            all.extend(numbers(&feed, &mut cursor));
        }
        assert!(all.into_iter().eq(0..3000));
    });
    let (mut live, mut cursor) = (Cursor::at_end(&feed.log), Cursor::new(0));
    for index in [2999, 7, 8, 3, 1234, 1239, 1240] {
        cursor.seek(&feed.log, index);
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
        assert_eq!(feed.log.next() as usize, len / (bytes.len() / 3));
        add(&feed, 0..3);
        let mut cursor = Cursor::new(0);
        assert_eq!((numbers(&feed, &mut cursor), cursor.damaged), (vec![0, 1, 2], 0));
    }
}

#[test]
fn a_damaged_byte_costs_its_batch_and_is_counted() {
    let dir = tempfile::tempdir().unwrap();
    let feed = open(dir.path(), Qos::reliable());
    add(&feed, 0..20);
    let first = &segments(dir.path())[0];
    let bytes = fs::read(first).unwrap();
    let each = bytes.len() / 10;
    for at in (4 * each..5 * each).chain(9 * each..10 * each) {
        let mut damaged = bytes.clone();
        damaged[at] ^= 0x10;
        fs::write(first, damaged).unwrap();
        let mut cursor = Cursor::new(0);
        let left: Vec<u64> = (0..20).filter(|number| *number as usize != at / each).collect();
        assert_eq!((numbers(&feed, &mut cursor), cursor.damaged), (left, 1), "{at}");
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
    feed.take(vec![Entry { number: 40, sample: end }]).unwrap();
    feed.trim_before(41, true, true).unwrap();
    assert_eq!(segments(dir.path()).len(), 1);
    drop(feed);
    let feed = open(dir.path(), qos);
    add(&feed, 0..43);
    assert_eq!(numbers(&feed, &mut Cursor::new(0)), [34, 36, 37, 39, 41, 42]);
    let state = feed.state(43).unwrap();
    assert_eq!(state.iter().map(|it| it.entry.number).collect::<Vec<_>>(), [34, 37, 39, 41, 42]);
}

#[test]
fn entries_lost_to_a_power_cut_leave_neither_acks_nor_numbers_to_new_ones() {
    let dir = tempfile::tempdir().unwrap();
    let options = Options::new(dir.path());
    let store = LogStore::open("mine", &options).unwrap();
    let feed = store.feed(meta(Qos::reliable())).unwrap();
    (0..2).for_each(|_| feed.write(&mut vec![sample(1, 100)]).unwrap());
    let sent = numbers(&feed, &mut Cursor::new(0));
    store.peers.lock().entry("office".into()).or_default().of(&feed.key).add(0..2);
    store.save_peers().unwrap();
    let file = fs::File::options().write(true).open(&segments(&feed.dir)[0]).unwrap();
    file.set_len(feed.log.size() - 1).unwrap();
    assert!(LogStore::open("mine", &options).err().unwrap().to_string().contains("another bridge"));
    drop((feed, store));

    assert!(LogStore::open("ship", &options).err().unwrap().to_string().contains("site `mine`"));
    let store = LogStore::open("mine", &options).unwrap();
    let feed = &store.feeds()[0];
    feed.write(&mut vec![sample(1, 100)]).unwrap();
    assert!(!store.peers.lock().get_mut("office").unwrap().of(&feed.key).has(1));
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
    feed.trim_before(20, true, true).unwrap();
    assert!(numbers(&feed, &mut cursor).into_iter().eq((5..10).chain(17..25)));
}

#[test]
fn a_feed_that_takes_the_place_of_another_has_its_state_and_knows_its_writers() {
    let dir = tempfile::tempdir().unwrap();
    let (options, qos) = (
        Options::new(dir.path()),
        Qos { history: tidewire_qos::History::KeepLast(1), ..Qos::event() },
    );
    let store = LogStore::open("mine", &options).unwrap();
    let (first, mut gone) = (store.feed(meta(qos.clone())).unwrap(), sample(2, 4));
    (gone.info.writer.0, gone.info.state) = ([5; 16], InstanceState::Unregistered);
    first.write(&mut vec![sample(1, 4), sample(1, 8), gone.clone()]).unwrap();
    store.feed(FeedMeta { id: 2, created: 2, ..meta(qos) }).unwrap().inherit(&first).unwrap();
    drop((first, store));
    let second = LogStore::open("mine", &options).unwrap().newest("mine", "t").unwrap();
    let state = second.state(u64::MAX).unwrap();
    assert_eq!(state.iter().map(|it| it.entry.sample.payload.len()).collect::<Vec<_>>(), [8]);
    assert!(second.writers().has(&gone.info));
}

#[test]
fn samples_with_unknown_keys_do_not_replace_each_other() {
    let dir = tempfile::tempdir().unwrap();
    let feed =
        open(dir.path(), Qos { history: tidewire_qos::History::KeepLast(1), ..Qos::event() });
    let mut entries: Vec<_> = (0..5).map(|number| Entry { number, sample: sample(0, 4) }).collect();
    entries[3].sample.info.state = InstanceState::Unregistered;
    feed.take(entries).unwrap();
    feed.trim_before(5, true, true).unwrap();
    assert_eq!(feed.state(5).unwrap().len(), 5);
}
