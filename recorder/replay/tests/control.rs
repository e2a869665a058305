//! Tests that a running replay executes commands, from its own program and from a topic, and
//! reports its position. Tick `n` of the recording is at `10 * n` ms.

use std::sync::atomic::AtomicBool;

use crate::common::*;
use tidewire_bus::{RawReader, RawTopic};
use tidewire_qos::Qos;
use tidewire_replay::{Command, Controls, Progress, ReplayOptions};
use tidewire_types::replay::{Action, Control, State, Status};

/// Records a second of `ticks`, and two samples of the durable topic `mounts`.
fn recording() -> tempfile::TempDir {
    let dir = tempfile::tempdir().unwrap();
    let ticks = (0..100).map(|i| Numbered { ms: 10 * i, writer: 1, number: i as u8 });
    record(dir.path(), "ticks", &Qos::reliable(), ticks);
    let mounts =
        [Numbered { ms: 5, writer: 2, number: 7 }, Numbered { ms: 705, writer: 2, number: 8 }];
    record(dir.path(), "mounts", &Qos::event(), mounts);
    dir
}

/// Decodes a ROS `Clock` message: a CDR header, seconds and nanoseconds.
fn clock_time_ns(payload: &[u8]) -> i64 {
    let seconds = u32::from_le_bytes(payload[4..8].try_into().unwrap());
    let nanoseconds = u32::from_le_bytes(payload[8..12].try_into().unwrap());
    i64::from(seconds) * 1_000 * MS + i64::from(nanoseconds)
}

/// Waits until the clock shows `ms` after the beginning of the recording.
fn await_clock(clock: &RawReader, ms: i64) {
    let deadline = std::time::Instant::now() + TIMEOUT;
    let mut last = None;
    while std::time::Instant::now() < deadline {
        if let Some(sample) = clock.recv_timeout(TIMEOUT).unwrap() {
            last = Some(clock_time_ns(&sample.payload) - START);
            if last == Some(ms * MS) {
                return;
            }
        }
    }
    panic!("the clock says {last:?} ns, and not {ms} ms");
}

#[test]
fn a_topic_controls_a_replay() {
    let dir = recording();
    let (player, listener) = player_and_listener();
    let ticks = listen(&listener, "ticks");
    let mounts = listen(&listener, "mounts");
    let clock = RawTopic::new("rt/clock", "rosgraph_msgs::msg::dds_::Clock_", false);
    let clock = listener.raw_reader(&clock, &Qos::sensor_data()).unwrap();
    let status = listener.reader::<Status>("wish/status", &Qos::event()).unwrap();
    let commands = listener.writer::<Control>("wish", &Qos::reliable()).unwrap();
    let options = ReplayOptions {
        start_paused: true,
        control: Some("wish".into()),
        clock: Some(200.0),
        wait: 5.0,
        ..ReplayOptions::new(dir.path())
    };
    let stop = AtomicBool::new(false);

    std::thread::scope(|scope| {
        let replay = || tidewire_replay::run(&player, &options, &stop, &mut |_| ()).unwrap();
        let replay = scope.spawn(replay);
        let _stop_on_failure = StopOnDrop(&stop);
        commands.wait_for_readers(1, TIMEOUT).unwrap();
        let send = |command| commands.write(&command).unwrap();
        let defaults = Control::default();
        await_clock(&clock, 0);

        // Three steps play the first tick, the first mount and the second tick.
        send(Control { action: Action::Step, samples: 3, ..defaults });
        assert_eq!(receive_numbers(&ticks, 2), [0, 1]);
        assert_eq!(receive_numbers(&mounts, 1), [7]);
        await_clock(&clock, 10);

        // A seek sends what the durable topic held at that time, even while paused.
        send(Control { action: Action::Seek, seconds: 0.5, ..defaults });
        assert_eq!(receive_numbers(&mounts, 1), [7]);
        await_clock(&clock, 500);
        send(Control { action: Action::Step, ..defaults });
        assert_eq!(receive_numbers(&ticks, 1), [50]);

        // The rest plays at full speed.
        send(Control { action: Action::Rate, rate: f64::INFINITY, ..defaults });
        send(Control { action: Action::Resume, ..defaults });
        assert_eq!(receive_numbers(&ticks, 49), (51..100).collect::<Vec<u8>>());
        assert_eq!(receive_numbers(&mounts, 1), [8]);

        // The summary counts each sample that was received above.
        let summary = replay.join().unwrap();
        assert_eq!((summary.samples, summary.rounds), (2 + 1 + 1 + 1 + 49 + 1, 1));
    });

    let mut statuses = Vec::new();
    while let Some(report) = status.recv_timeout(std::time::Duration::from_millis(100)).unwrap() {
        statuses.push(report.data);
    }
    let last = statuses.last().unwrap();
    assert_eq!((last.state, last.samples, last.point.as_str()), (State::Ended, 55, "player"));
    assert_eq!((last.time_ns, last.end_seconds), (START + 990 * MS, 0.99));
    let paused = statuses.iter().find(|report| report.state == State::Paused).unwrap();
    assert_eq!(paused.rate, 1.0);
}

#[test]
fn a_program_controls_its_replay() {
    let dir = recording();
    let (player, listener) = player_and_listener();
    let ticks = listen(&listener, "ticks");
    let controls = Controls::default();
    let options = ReplayOptions {
        // At this rate the replay stands still after its first sample.
        rate: 1e-12,
        wait: 5.0,
        topics: vec!["ticks".into()],
        controls: controls.clone(),
        ..ReplayOptions::new(dir.path())
    };
    let mut reports: Vec<Progress> = Vec::new();
    let stop = AtomicBool::new(false);

    std::thread::scope(|scope| {
        let replay = scope.spawn(|| {
            tidewire_replay::run(&player, &options, &stop, &mut |report| reports.push(report))
                .unwrap()
        });
        let _stop_on_failure = StopOnDrop(&stop);
        assert_eq!(receive_numbers(&ticks, 1), [0]);

        // Two relative seeks end at 300 ms, and stepping pauses the replay.
        for command in [Command::SeekBy(0.4), Command::SeekBy(-0.1), Command::Step(2)] {
            controls.send(command);
        }
        assert_eq!(receive_numbers(&ticks, 2), [30, 31]);

        // Invalid commands are ignored.
        for command in [Command::Rate(0.0), Command::Rate(f64::NAN), Command::Seek(f64::NAN)] {
            controls.send(command);
        }

        // The replay goes back to the beginning, speeds up and resumes.
        for command in [Command::SeekBy(-9e9), Command::RateBy(1e18), Command::Toggle] {
            controls.send(command);
        }
        assert_eq!(receive_numbers(&ticks, 100), (0..100).collect::<Vec<u8>>());
        let summary = replay.join().unwrap();
        assert_eq!(summary.samples, 103);
    });

    assert!(
        reports.iter().any(|report| report.paused && report.position_ns == 300 * MS),
        "{reports:?}"
    );
    assert!(reports.last().unwrap().rate > 1e5);
}
