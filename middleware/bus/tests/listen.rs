//! Listeners, which `on_data` installs to be called when samples arrive.
//!
//! Two participants of this process, `near` and `far`, talk over each [`Route`]. A listener reports
//! to its test over a channel.

use std::process::Stdio;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::mpsc;
use std::time::Duration;

use tidewire_bus::{Backend, Participant, RawTopic, Transports, testing};
use tidewire_qos::{History, Qos, Reliability};
use tidewire_skip::ChildProgram;
use tidewire_types::bench::{Block64, KeyedSeq};
use tidewire_types::sensor::Temperature;

use crate::common::{DDS, SHM};

const TIMEOUT: Duration = Duration::from_secs(20);

/// How samples travel between two participants.
#[derive(Clone, Copy, Debug)]
struct Route {
    transports: Transports,
    backend: Backend,
}

/// Shared memory, and DDS on every backend there is.
fn all_routes() -> Vec<Route> {
    let backends =
        [Backend::RustDds, Backend::Cyclone].into_iter().filter(|backend| backend.is_built_in());
    let mut routes = vec![Route { transports: SHM, backend: Backend::RustDds }];
    routes.extend(backends.map(|backend| Route { transports: DDS, backend }));
    routes
}

fn participant_pair(Route { transports, backend }: Route) -> (Participant, Participant) {
    let domain = testing::free_domain();
    let join = |name| {
        let builder = Participant::builder().domain(domain).name(name);
        builder.transports(transports).dds(backend).build().unwrap()
    };
    (join("near"), join("far"))
}

fn keep_all_qos() -> Qos {
    let max_blocking_time = tidewire_qos::Duration::from_secs(10);
    let reliability = Reliability::Reliable { max_blocking_time };
    Qos { history: History::KeepAll, reliability, ..Qos::reliable() }
}

#[test]
fn a_listener_takes_every_sample_in_order() {
    for route in all_routes() {
        let (near, far) = participant_pair(route);
        let reader = far.reader::<KeyedSeq>("seq", &keep_all_qos()).unwrap();
        let writer = near.writer::<KeyedSeq>("seq", &keep_all_qos()).unwrap();
        let (report, received) = mpsc::channel();
        reader
            .on_data(move |reader| {
                while let Some(sample) = reader.take().unwrap() {
                    report.send(sample.data.seq).unwrap();
                }
            })
            .unwrap();
        writer.wait_for_readers(1, TIMEOUT).unwrap();

        for seq in 0..500 {
            writer.write(&KeyedSeq { seq, keyval: 1, baggage: vec![7; 100] }).unwrap();
        }

        for seq in 0..500 {
            assert_eq!(received.recv_timeout(TIMEOUT), Ok(seq), "{route:?}");
        }
        assert_eq!((reader.received(), reader.lost()), (500, 0), "{route:?}");
    }
}

/// RustDDS acknowledges samples on receipt, so its cache must hold what arrives meanwhile. It is
/// sized from the type.
#[test]
fn what_comes_while_a_listener_is_busy_is_not_lost() {
    const COUNT: u32 = 4_000;
    let (near, far) = participant_pair(Route { transports: DDS, backend: Backend::RustDds });
    let reader = far.reader::<Temperature>("busy", &keep_all_qos()).unwrap();
    let writer = near.writer::<Temperature>("busy", &keep_all_qos()).unwrap();

    // The listener blocks in the first sample until it is released.
    let (report_busy, busy) = mpsc::channel();
    let (report, received) = mpsc::channel();
    let (release, released) = mpsc::channel();
    reader
        .on_data(move |reader| {
            while let Some(sample) = reader.take().unwrap() {
                if sample.data.celsius == 0.0 {
                    report_busy.send(()).unwrap();
                    released.recv().unwrap();
                }
                report.send(sample.data.celsius).unwrap();
            }
        })
        .unwrap();
    writer.wait_for_readers(1, TIMEOUT).unwrap();
    let write = |i: u32| {
        let value = Temperature { point: format!("p{}", i % 3), celsius: f64::from(i) };
        writer.write(&value).unwrap();
    };

    write(0);
    busy.recv_timeout(TIMEOUT).unwrap();
    (1..COUNT).for_each(write);
    assert!(writer.wait_for_acknowledgments(TIMEOUT));
    release.send(()).unwrap();

    for i in 0..COUNT {
        assert_eq!(received.recv_timeout(TIMEOUT), Ok(f64::from(i)));
    }
    assert_eq!(reader.lost(), 0);
}

#[test]
fn a_listener_may_reply_with_a_sample() {
    const ROUNDS: u8 = 200;
    for route in all_routes() {
        let (near, far) = participant_pair(route);
        let qos = Qos::reliable();
        let ping = near.writer::<Block64>("ping", &qos).unwrap();
        let pong = near.reader::<Block64>("pong", &qos).unwrap();
        let requests = far.reader::<Block64>("ping", &qos).unwrap();
        let reply_writer = far.writer::<Block64>("pong", &qos).unwrap();
        reply_writer.wait_for_readers(1, TIMEOUT).unwrap();
        ping.wait_for_readers(1, TIMEOUT).unwrap();
        requests
            .on_data(move |reader| {
                while let Some(sample) = reader.take().unwrap() {
                    reply_writer.write(&sample.data).unwrap();
                }
            })
            .unwrap();

        for round in 0..ROUNDS {
            ping.write(&Block64 { data: [round; 64] }).unwrap();
            let sample = pong.recv_timeout(TIMEOUT).unwrap().expect("an answer");
            assert_eq!(sample.data.data, [round; 64], "{route:?}");
        }
    }
}

/// A listener replies to each of `rounds` requests with 3 MB, which is more than the window of
/// bytes that a writer may have unacknowledged.
fn answers_more_than_a_window_holds(route: Route, rounds: u32) {
    const BURST: u32 = 60;
    let (near, far) = participant_pair(route);
    let request_writer = near.writer::<Block64>("ask", &keep_all_qos()).unwrap();
    let answers = near.reader::<KeyedSeq>("answers", &keep_all_qos()).unwrap();
    let requests = far.reader::<Block64>("ask", &keep_all_qos()).unwrap();
    let reply_writer = far.writer::<KeyedSeq>("answers", &keep_all_qos()).unwrap();
    request_writer.wait_for_readers(1, TIMEOUT).unwrap();
    reply_writer.wait_for_readers(1, TIMEOUT).unwrap();
    requests
        .on_data(move |reader| {
            while reader.take().unwrap().is_some() {
                for seq in 0..BURST {
                    reply_writer
                        .write(&KeyedSeq { seq, keyval: 0, baggage: vec![1; 50_000] })
                        .unwrap();
                }
            }
        })
        .unwrap();

    for round in 0..rounds {
        request_writer.write(&Block64 { data: [0; 64] }).unwrap();
        for seq in 0..BURST {
            let sample = answers.recv_timeout(TIMEOUT).unwrap().expect("an answer").data;
            let answer = (sample.seq, sample.baggage.len());
            assert_eq!(answer, (seq, 50_000), "{route:?} in round {round}");
        }
    }
}

#[test]
fn a_listener_may_write_more_than_a_window_holds() {
    for route in all_routes() {
        answers_more_than_a_window_holds(route, 1);
    }
}

/// Repeats the test above with packet loss, after which Cyclone DDS would shrink its window.
#[test]
fn and_where_packets_are_lost() {
    let program = ChildProgram::new(answer_on_cyclone);

    // The process drops 50 of every 1,000 packets that it sends.
    const LOSSY: &str = "<CycloneDDS><Domain Id=\"any\"><Internal><Test>\
                         <XmitLossiness>50</XmitLossiness></Test></Internal></Domain></CycloneDDS>";

    let status = program.command().env("CYCLONEDDS_URI", LOSSY).stdout(Stdio::null()).status();
    assert!(status.unwrap().success());
}

/// The child process is needed because its environment configures Cyclone DDS.
fn answer_on_cyclone() {
    for route in all_routes().into_iter().filter(|route| route.backend == Backend::Cyclone) {
        answers_more_than_a_window_holds(route, 6);
    }
}

#[test]
fn what_waits_already_is_found_and_nothing_is_called_afterwards() {
    for route in all_routes() {
        let (near, far) = participant_pair(route);
        let topic = RawTopic::new("raw", "bench::Raw", false);
        let reader = far.raw_reader(&topic, &keep_all_qos()).unwrap();
        let writer = near.raw_writer(&topic, &keep_all_qos()).unwrap();
        writer.wait_for_readers(1, TIMEOUT).unwrap();
        let write = |byte: u8| {
            writer.write(&[0, 1, 0, 0, byte, 0, 0, 0], tidewire_bus::now_ns(), None).unwrap();
        };
        write(1);
        reader.wait_for_writers(1, TIMEOUT).unwrap();

        // A new listener is called for the sample that was written before it.
        let (report, received) = mpsc::channel();
        let listen = |report: mpsc::Sender<u8>| {
            reader.on_data(move |reader| {
                while let Some(sample) = reader.take().unwrap() {
                    let _ = report.send(sample.payload[4]);
                }
            })
        };
        listen(report.clone()).unwrap();
        assert_eq!(received.recv_timeout(TIMEOUT), Ok(1), "{route:?}");

        // A second listener replaces the first.
        listen(report).unwrap();
        write(2);
        assert_eq!(received.recv_timeout(TIMEOUT), Ok(2), "{route:?}");

        reader.no_listener();
        // A call in progress may still take samples. The listener is dropped once it has returned.
        let ended = received.recv_timeout(TIMEOUT);
        assert_eq!(ended, Err(mpsc::RecvTimeoutError::Disconnected), "{route:?}");
        write(3);
        let sample = reader.recv_timeout(TIMEOUT).unwrap().expect("for a plain take");
        assert_eq!(sample.payload[4], 3, "{route:?}");
    }
}

#[test]
fn a_reader_may_go_while_its_listener_runs_or_inside_it() {
    for route in all_routes() {
        let (near, far) = participant_pair(route);
        // One topic each, so that the previous round's reader cannot be matched.
        for topic in ["first", "second", "third"] {
            let writer = near.writer::<Block64>(topic, &keep_all_qos()).unwrap();
            let reader = Arc::new(far.reader::<Block64>(topic, &keep_all_qos()).unwrap());
            let calls = Arc::new(AtomicU64::new(0));
            let listeners_handle = std::sync::Mutex::new(Some(reader.clone()));
            let listener_calls = calls.clone();
            let (report, received) = mpsc::channel();
            reader
                .on_data(move |reader| {
                    listener_calls.fetch_add(1, Ordering::Relaxed);
                    if reader.take().unwrap().is_some() {
                        reader.no_listener();

                        // This is the last handle, because the test has dropped its own.
                        drop(listeners_handle.lock().unwrap().take());
                        let _ = report.send(());
                    }
                })
                .unwrap();
            writer.wait_for_readers(1, TIMEOUT).unwrap();

            drop(reader);
            writer.write(&Block64 { data: [1; 64] }).unwrap();

            received.recv_timeout(TIMEOUT).unwrap();
            assert!(calls.load(Ordering::Relaxed) >= 1);
        }
    }
}

#[test]
fn a_listener_that_panics_is_called_no_more_and_nothing_else_suffers() {
    for route in all_routes() {
        let (near, far) = participant_pair(route);
        let reader = far.reader::<Block64>("blocks", &keep_all_qos()).unwrap();
        let writer = near.writer::<Block64>("blocks", &keep_all_qos()).unwrap();
        writer.wait_for_readers(1, TIMEOUT).unwrap();
        let (report, received) = mpsc::channel();
        reader
            .on_data(move |reader| {
                if reader.take().unwrap().is_some() {
                    let _ = report.send(());
                    panic!("in a listener, on purpose");
                }
            })
            .unwrap();

        writer.write(&Block64 { data: [1; 64] }).unwrap();
        received.recv_timeout(TIMEOUT).unwrap();

        writer.write(&Block64 { data: [2; 64] }).unwrap();
        let sample = reader.recv_timeout(TIMEOUT).unwrap().expect("delivered all the same");
        assert_eq!(sample.data.data[0], 2, "{route:?}");
    }
}
