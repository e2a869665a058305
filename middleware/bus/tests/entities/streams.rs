//! The async interface: streams of samples and of statuses, and waiting for a condition. The
//! futures run on a single-threaded runtime, with two participants of this process.

use std::future::poll_fn;
use std::pin::Pin;

use futures_core::Stream;
use tidewire_bus::{ReaderStatus, States, StatusMask, WriterStatus};
use tidewire_types::sensor::Temperature;

use crate::common::*;
use crate::entities::harness::*;

async fn next<S: Stream + Unpin>(stream: &mut S) -> S::Item {
    poll_fn(|cx| Pin::new(&mut *stream).poll_next(cx)).await.expect("it has no end")
}

fn block_on<AnyCachedReader>(future: impl Future<Output = AnyCachedReader>) -> AnyCachedReader {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_time().build().unwrap();
    runtime.block_on(async { tokio::time::timeout(TIMEOUT, future).await.expect("in time") })
}

#[test]
fn samples_and_statuses_come_as_streams() {
    on_each_transport(|publisher, subscriber, _| {
        let plain = subscriber.reader::<Temperature>("stream", &lossless_qos()).unwrap();
        let cached = subscriber.cached_reader::<Temperature>("stream", &lossless_qos()).unwrap();
        let mut reader_statuses = cached.status_stream(StatusMask::ALL).unwrap();
        let writer = publisher.writer::<Temperature>("stream", &lossless_qos()).unwrap();
        let mut writer_statuses = writer.status_stream(StatusMask::PUBLICATION_MATCHED).unwrap();

        // Both sides report the match.
        block_on(async {
            let ReaderStatus::SubscriptionMatched(status) = next(&mut reader_statuses).await else {
                panic!("another status")
            };
            assert_eq!((status.total, status.last), (1, Some(writer.guid())));
            let mut readers = 0;
            while readers < 2 {
                let WriterStatus::PublicationMatched(status) = next(&mut writer_statuses).await
                else {
                    panic!("another status")
                };
                readers = status.current;
            }
        });
        plain.wait_for_writers(1, TIMEOUT).unwrap();

        // Both readers stream every sample in order.
        let mut plain_samples = plain.stream().unwrap();
        let mut cached_samples = cached.stream(States::ANY).unwrap();
        std::thread::scope(|scope| {
            scope.spawn(|| {
                (1..=50).for_each(|i| writer.write(&temperature(Instance(1), i)).unwrap())
            });
            block_on(async {
                for value in 1..=50 {
                    let sample = next(&mut plain_samples).await.unwrap();
                    assert_eq!(sample.data.celsius, f64::from(value));
                    let sample = next(&mut cached_samples).await.unwrap();
                    assert_eq!(sample.data.unwrap().celsius, f64::from(value));
                }
            });
        });

        // The end of the writer shows as a sample without data, and as a status.
        drop(writer_statuses);
        drop(writer);
        block_on(async {
            let ended = next(&mut cached_samples).await.unwrap();
            assert!(ended.data.is_none() && ended.key.unwrap().point == "p1");
            // The end of the instance can arrive before the end of the match.
            let status = loop {
                match next(&mut reader_statuses).await {
                    ReaderStatus::SubscriptionMatched(status) => break status,
                    ReaderStatus::LivelinessChanged(_) => {}
                    other => panic!("{other:?}"),
                }
            };
            assert_eq!((status.current, status.current_change), (0, -1));
        });
    });
}

#[test]
fn a_wait_set_waits_without_a_thread() {
    let (publisher, _) = participant_pair(DDS);
    let set = publisher.wait_set();
    let guard = publisher.guard_condition();
    set.attach(&guard).unwrap();

    let trigger = guard.clone();
    let thread = std::thread::spawn(move || {
        std::thread::sleep(std::time::Duration::from_millis(20));
        trigger.set_trigger_value(true);
    });

    assert!(block_on(set.wait_async()).unwrap()[0] == guard);
    thread.join().unwrap();
}
