//! Policies about the life of instances and writers: DEADLINE, WRITER_DATA_LIFECYCLE and the
//! default LIVELINESS.
//!
//! Each conformance case in this file runs once for each `cell` of the QoS support table (a
//! transport, typed or raw, keyed or not), and returns how well the policy is supported there.

use std::time::{Duration as StdDuration, Instant};

use tidewire_idl::InstanceState;
use tidewire_qos::Qos;

use crate::common::{lossless_qos, until};
use crate::conformance::cases::Finding;
use crate::conformance::harness::{
    AnyReader, AnyWriter, Combination, Ending, Instance, Received, key_hash_of,
};

/// A writer that goes is no longer matched.
pub fn automatic(cell: &Combination<'_>) -> Finding {
    let (writer, reader) =
        cell.matched_pair("automatic", &lossless_qos(), &lossless_qos()).unwrap();
    writer.write(Instance(1), 5);
    assert_eq!(reader.take_values_up_to(5), [5]);

    drop(writer);
    until("the writer's end", || reader.matched_writers() == 0);
    Finding::kept()
}

/// Writes instance 1 over and over, and notices if the machine delays that.
struct SteadyWriter<'a> {
    writer: &'a AnyWriter,
    written: usize,
    last_write: Instant,
    longest_gap: StdDuration,
}

impl<'a> SteadyWriter<'a> {
    fn new(writer: &'a AnyWriter) -> Self {
        Self { writer, written: 0, last_write: Instant::now(), longest_gap: StdDuration::ZERO }
    }

    fn write(&mut self) {
        self.writer.write(Instance(1), 1);
        self.written += 1;
        self.longest_gap = self.longest_gap.max(self.last_write.elapsed());
        self.last_write = Instant::now();
    }

    /// Whether every gap up to now was safely shorter than `period`.
    fn was_in_time(&self, period: StdDuration) -> bool {
        self.longest_gap.max(self.last_write.elapsed()) < period * 4 / 5
    }
}

/// Both sides count the periods in which an instance had no sample, even if the reader never takes.
pub fn deadline(cell: &Combination<'_>) -> Finding {
    // Over DDS, more threads may have to wait for a CPU.
    let period = StdDuration::from_millis(if cell.is_shm() { 500 } else { 1_500 });
    let timed = Qos { deadline: period.into(), ..lossless_qos() };
    if cell.key_is_unknown() {
        let error = cell.reader("refused", &timed).err().unwrap().to_string();
        assert!(error.contains("DEADLINE"), "{error}");
        return Finding::refused("a reader that does not know the key cannot watch instances");
    }

    let (writer, reader) = cell.matched_pair("timed", &timed, &timed).unwrap();
    assert_eq!(
        (writer.deadline_missed(), reader.deadline_missed()),
        Default::default(),
        "nothing was due"
    );

    // For almost two periods, instance 1 is written steadily and instance 2 only once.
    let start = Instant::now();
    let mut steady = SteadyWriter::new(&writer);
    writer.write(Instance(2), 0);
    while start.elapsed() < period * 9 / 5 {
        steady.write();
        std::thread::sleep(StdDuration::from_millis(20));
    }

    let mut received = Vec::new();
    if cell.keyed {
        assert_only_idle_instance_is_missed(&mut steady, &reader, period);
        received = assert_disposed_instances_are_not_missed(&writer, &reader, period);
    } else {
        // There is one instance, which is missed only now that the writes have stopped.
        let missed = (writer.deadline_missed().total, reader.deadline_missed().total);
        assert!(!steady.was_in_time(period) || missed == (0, 0), "{missed:?}");
        until("both to miss", || {
            writer.deadline_missed().total > 1 && reader.deadline_missed().total > 1
        });
    }

    let written = steady.written + 1;
    until("every sample, as waiting for the deadline loses nothing", || {
        received.extend(reader.drain());
        received.iter().filter(|change| change.state == InstanceState::Alive).count() == written
    });
    Finding::kept()
}

fn assert_only_idle_instance_is_missed(
    steady: &mut SteadyWriter<'_>,
    reader: &AnyReader,
    period: StdDuration,
) {
    let writer = steady.writer;
    until("the other instance to be missed", || {
        steady.write();
        let both = [writer.deadline_missed(), reader.deadline_missed()];
        both.iter().all(|missed| missed.total > 0)
    });

    let missed = [writer.deadline_missed(), reader.deadline_missed()];
    // The machine may have kept us from writing in time.
    if steady.was_in_time(period) {
        for missed in missed {
            assert_eq!(missed.last, key_hash_of(Instance(2)), "{missed:?}");
        }
    }
}

/// Disposes both instances, and returns the changes that the reader took meanwhile.
fn assert_disposed_instances_are_not_missed(
    writer: &AnyWriter,
    reader: &AnyReader,
    period: StdDuration,
) -> Vec<Received> {
    writer.end(Instance(2), Ending::Dispose).unwrap();
    writer.end(Instance(1), Ending::Dispose).unwrap();
    let mut received = Vec::new();
    until("both ends", || {
        received.extend(reader.drain());
        received.iter().filter(|change| change.state != InstanceState::Alive).count() == 2
    });

    let ended = (writer.deadline_missed().total, reader.deadline_missed().total);
    std::thread::sleep(period * 7 / 5);
    let after = (writer.deadline_missed().total, reader.deadline_missed().total);
    assert_eq!(after, ended, "nothing is due of what has ended");
    received
}

/// By default an instance ends whether it is disposed or unregistered.
pub fn autodispose(cell: &Combination<'_>) -> Finding {
    if !cell.keyed {
        return Finding::not_applicable("a topic without a key has no instances to end");
    }
    let (writer, reader) = cell.matched_pair("ends", &lossless_qos(), &lossless_qos()).unwrap();

    for ending in [Ending::Dispose, Ending::Unregister] {
        writer.write(Instance(1), 5);
        writer.end(Instance(1), ending).unwrap();
        writer.write(Instance(2), 6);

        let mut received = Vec::new();
        until("the other instance", || {
            received.extend(reader.drain());
            received.last().is_some_and(|change: &Received| change.value == 6)
        });
        let states: Vec<_> =
            received.iter().map(|change| (change.instance, change.state)).collect();
        // Shared memory distinguishes unregister from dispose. Over DDS one change has both bits
        // set.
        let ended = match states[1] {
            (1, InstanceState::Disposed) => InstanceState::Disposed,
            (1, InstanceState::Unregistered) if ending == Ending::Unregister => {
                InstanceState::Unregistered
            }
            other => panic!("{other:?}"),
        };
        assert_eq!(states, [(1, InstanceState::Alive), (1, ended), (2, InstanceState::Alive)]);
    }
    Finding::mostly(
        "at unregister_instance; a writer that is deleted leaves its instances without a writer",
    )
}

/// Without autodispose, an unregistered instance is not reported as disposed.
pub fn no_autodispose(cell: &Combination<'_>) -> Finding {
    if !cell.keyed {
        return Finding::not_applicable("a topic without a key has no instances to end");
    }
    let mut qos = lossless_qos();
    qos.writer_data_lifecycle.autodispose_unregistered_instances = false;
    let (writer, reader) = cell.matched_pair("unregisters", &qos, &lossless_qos()).unwrap();
    writer.write(Instance(1), 5);
    assert_eq!(reader.take_values_up_to(5), [5]);

    if let Err(error) = writer.end(Instance(1), Ending::Unregister) {
        assert!(!cell.is_shm(), "{error}");
        return Finding::refused(
            "unregistering is refused when it is called: RustDDS would dispose",
        );
    }

    let mut received = Vec::new();
    until("the end", || {
        received.extend(reader.drain());
        !received.is_empty()
    });
    assert_eq!(received[0].state, InstanceState::Unregistered);
    Finding::kept()
}
