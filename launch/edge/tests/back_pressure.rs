//! A recorder whose disk stalls, beside the writers of Cyclone DDS and of ROS 2: a KEEP_ALL writer
//! waits for it, and what other writers lose is counted.
//!
//! The recorder runs inside the test. Each test has a process, and so a memory budget, of its own.

use std::process::Command;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::RwLock;
use tidewire_bus::testing::free_domain;
use tidewire_bus::{Backend, Participant};
use tidewire_capture::{CaptureOptions, Recorder, StartOptions};
use tidewire_idl::Sample;
use tidewire_store::{
    Batch, Inspect, Rows, Store, StoreError, StoreReader, TableName, TopicMeta, WriteHook,
};
use tidewire_tests::{Child, Peer, until};

/// The memory budget of the process. A reader refuses samples at half of it.
const BUDGET_BYTES: usize = 40 << 20;

/// A reader withholds acknowledgments once it holds this much.
const BEHIND_BYTES: usize = 16 << 20;

/// How long a stall lasts once the reader is behind or full.
const STALL: Duration = Duration::from_secs(4);

/// So many samples of 8 KiB would fill the whole budget.
const MORE_THAN_A_BACKLOG: u64 = BUDGET_BYTES as u64 / 8192;

const DDSPERF_TOPIC: &str = "DDSPerfRDataKS";

/// Appends stall while it is locked for writing.
#[derive(Clone, Debug, Default)]
struct StallingDisk(Arc<RwLock<()>>);

impl WriteHook for StallingDisk {
    fn watches(&self, _: &TableName) -> bool {
        false
    }

    fn pass(&self, _: Vec<Rows>, _: &Store, _: &mut Batch) -> Result<(), StoreError> {
        Ok(())
    }

    fn topic(&self, _: &TopicMeta) -> Option<Box<dyn Inspect>> {
        Some(Box::new(self.clone()))
    }
}

impl Inspect for StallingDisk {
    fn passes(&mut self, _: &Sample, _: &mut Batch) -> bool {
        drop(self.0.read());
        true
    }
}

/// Whether the recorder may hold up the writers of the topic.
#[derive(Clone, Copy, PartialEq)]
enum Blocking {
    Allowed,
    Never,
}

/// Records a topic through a stall. Returns how many samples are missing between the first and the
/// last recorded one, after checking that the recorder has counted them as lost.
///
/// `history` is that of the writer: `all` or a depth.
fn lost_in_a_stall(
    topic: &str,
    history: &str,
    blocking: Blocking,
    start_writer: impl Fn(u16) -> Child,
) -> u64 {
    tidewire_memory::set_budget(BUDGET_BYTES);
    let domain = free_domain();
    let dir = tempfile::tempdir().unwrap();
    let disk = StallingDisk::default();
    let store = Store::open(dir.path(), Default::default()).unwrap();
    store.set_write_hook(Arc::new(disk.clone()));

    let bus = Participant::builder().domain(domain).dds(Backend::Cyclone).build().unwrap();
    let options = CaptureOptions { topics: vec![topic.to_owned()], ..Default::default() };
    let mut start = StartOptions::default();
    if blocking == Blocking::Never {
        start.never_block.push(topic.to_owned());
    }
    let types = tidewire_types::registry();
    let recorder = Recorder::start_with_options(&bus, store, options, types, start).unwrap();
    let recorded = || recorder.stats().topics.first().map_or(0, |topic| topic.recorded);
    let _writer = start_writer(domain);
    until("the first samples", || recorded() > 0);

    let stall = disk.0.write();
    let queued_before = tidewire_memory::used();
    until("the recorder is behind", || {
        tidewire_memory::used() >= BEHIND_BYTES.min(queued_before + BEHIND_BYTES / 2)
    });
    // Nothing is lost until the reader is full, and a busy machine may take long to get there.
    if history != "all" || blocking == Blocking::Never {
        until("the writer to fill the reader", || tidewire_memory::used() >= BUDGET_BYTES / 2);
    }
    std::thread::sleep(STALL);
    assert!(tidewire_memory::used() < BUDGET_BYTES);

    let resumed_at = tidewire_bus::now_ns();
    let recorded_before = recorded();
    drop(stall);
    until("the backlog", || recorded() > recorded_before + MORE_THAN_A_BACKLOG);
    let after_stall = recorder.stats().topics.remove(0);
    until("a sample after all that were counted", || {
        recorded() > after_stall.recorded + MORE_THAN_A_BACKLOG
    });
    let at_end = recorder.stop(Duration::ZERO).unwrap().topics.remove(0);

    let recording = StoreReader::open(dir.path()).unwrap();
    let read = recording.merged_at(&[topic], None, None, None).unwrap();
    let samples: Vec<Sample> = read.map(|row| row.unwrap().1).collect();
    assert!(samples.last().unwrap().info.reception_time > resumed_at, "the writer goes on");
    let numbers = samples.iter().map(|sample| sample.info.sequence);
    let span = numbers.clone().max().unwrap() - numbers.min().unwrap() + 1;
    let missing = span - samples.len() as u64;
    // The two counts are equal unless a busy machine has kept the recorder behind. Then the last
    // one includes what the writer still owed at the stop, which leaves no gap.
    let counted = after_stall.lost..=at_end.lost;
    assert!(counted.contains(&missing), "{missing} are missing, and {counted:?} were counted");
    missing
}

/// Returns `None` if `ddsperf` is not installed.
fn lost_from_ddsperf(history: &str, blocking: Blocking) -> Option<u64> {
    let program = Peer::program("ddsperf")?;
    Some(lost_in_a_stall(DDSPERF_TOPIC, history, blocking, |domain| {
        let mut command = Command::new(&program);
        command.args(["-i", &domain.to_string(), "-k", history, "-D", "120"]);
        Child::spawn(command.args(["pub", "300Hz", "burst", "10", "size", "8k"]))
    }))
}

fn lost_from_ros(history: &str) -> u64 {
    lost_in_a_stall("rt/flood", history, Blocking::Allowed, |domain| {
        Peer::ros("kilted", domain, &["flood", history])
    })
}

#[test]
fn a_keep_all_writer_of_cyclone_dds_waits() {
    let Some(lost) = lost_from_ddsperf("all", Blocking::Allowed) else { return };
    assert_eq!(lost, 0);
}

#[test]
fn a_keep_last_writer_of_cyclone_dds_goes_on() {
    let Some(lost) = lost_from_ddsperf("100", Blocking::Allowed) else { return };
    assert!(lost > 0);
}

#[test]
fn a_keep_all_writer_goes_on_if_its_topic_never_blocks() {
    let Some(lost) = lost_from_ddsperf("all", Blocking::Never) else { return };
    assert!(lost > 0);
}

#[test]
fn a_keep_all_publisher_of_ros_2_waits() {
    assert_eq!(lost_from_ros("all"), 0);
}

#[test]
fn a_keep_last_publisher_of_ros_2_goes_on() {
    assert!(lost_from_ros("100") > 0);
}
