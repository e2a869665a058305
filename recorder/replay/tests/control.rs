//! A running replay executes commands, from its own program and over a topic, and reports its position.

use std::sync::atomic::AtomicBool;

use crate::common::*;
use tidewire_bus::{RawReader, RawTopic};
use tidewire_qos::Qos;
use tidewire_replay::{Command, Controls, Progress, ReplayOptions};
use tidewire_types::replay::{Action, Control, State, Status};

/// A second of `ticks`, one each 10 ms, and `mounts`, which is written at 5 ms and 705 ms.
fn recording() -> tempfile::TempDir {
    let dir = tempfile::tempdir().unwrap();
    record(dir.path(), "ticks", &Qos::reliable(), (0..100).map(|i| (10 * i, 1, i as u8)));
    record(dir.path(), "mounts", &Qos::event(), [(5, 2, 7), (705, 2, 8)].into_iter());
    dir
}

/// Waits until the clock shows so many ms since the beginning.
fn await_clock(clock: &RawReader, ms: i64) {
    let deadline = std::time::Instant::now() + TIMEOUT;
    let mut last = None;
    while std::time::Instant::now() < deadline {
        if let Some(sample) = clock.recv_timeout(TIMEOUT).unwrap() {
            let word = |at| u32::from_le_bytes(sample.payload[at..at + 4].try_into().unwrap());
            last = Some(i64::from(word(4)) * 1_000 * MS + i64::from(word(8)) - START);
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
    let (player, office) = pair();
    let (ticks, mounts) = (listen(&office, "ticks"), listen(&office, "mounts"));
    let clock = RawTopic::new("rt/clock", "rosgraph_msgs::msg::dds_::Clock_", false);
    let clock = office.raw_reader(&clock, &Qos::sensor_data()).unwrap();
    let status = office.reader::<Status>("wish/status", &Qos::event()).unwrap();
    let commands = office.writer::<Control>("wish", &Qos::reliable()).unwrap();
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
        let _end = StopOnDrop(&stop);
        commands.wait_for_readers(1, TIMEOUT).unwrap();
        let ask = |wanted| commands.write(&wanted).unwrap();
        let nothing = Control::default();
        await_clock(&clock, 0);
        // The first tick, the mounts and the second tick.
        ask(Control { action: Action::Step, samples: 3, ..nothing });
        assert_eq!((numbers(&ticks, 2), numbers(&mounts, 1)), (vec![0, 1], vec![7]));
        await_clock(&clock, 10);
        // What late readers would have had there comes at once, also in the pause.
        ask(Control { action: Action::Seek, seconds: 0.5, ..nothing });
        assert_eq!(numbers(&mounts, 1), [7]);
        await_clock(&clock, 500);
        ask(Control { action: Action::Step, ..nothing });
        assert_eq!(numbers(&ticks, 1), [50]);
        ask(Control { action: Action::Rate, rate: f64::INFINITY, ..nothing });
        ask(Control { action: Action::Resume, ..nothing });
        assert_eq!(numbers(&ticks, 49), (51..100).collect::<Vec<u8>>());
        assert_eq!(numbers(&mounts, 1), [8]);
        let summary = replay.join().unwrap();
        assert_eq!((summary.samples, summary.rounds), (2 + 1 + 1 + 1 + 49 + 1, 1));
    });
    let mut statuses = Vec::new();
    while let Some(now) = status.recv_timeout(std::time::Duration::from_millis(100)).unwrap() {
        statuses.push(now.data);
    }
    let last = statuses.last().unwrap();
    assert_eq!((last.state, last.samples, last.point.as_str()), (State::Ended, 55, "player"));
    assert_eq!((last.time_ns, last.end_seconds), (START + 990 * MS, 0.99));
    let paused = statuses.iter().find(|now| now.state == State::Paused).unwrap();
    assert_eq!(paused.rate, 1.0);
}

#[test]
fn a_program_controls_its_replay() {
    let dir = recording();
    let (player, office) = pair();
    let ticks = listen(&office, "ticks");
    let controls = Controls::default();
    let options = ReplayOptions {
        rate: 1e-12,
        wait: 5.0,
        topics: vec!["ticks".into()],
        controls: controls.clone(),
        ..ReplayOptions::new(dir.path())
    };
    let (mut seen, stop): (Vec<Progress>, _) = (Vec::new(), AtomicBool::new(false));
    std::thread::scope(|scope| {
        let replay = scope.spawn(|| {
            tidewire_replay::run(&player, &options, &stop, &mut |now| seen.push(now)).unwrap()
        });
        let _end = StopOnDrop(&stop);
        assert_eq!(numbers(&ticks, 1), [0]);
        for command in [Command::SeekBy(0.4), Command::SeekBy(-0.1), Command::Step(2)] {
            controls.send(command);
        }
        assert_eq!(numbers(&ticks, 2), [30, 31]);
        // What makes no sense changes nothing.
        for command in [Command::Rate(0.0), Command::Rate(f64::NAN), Command::Seek(f64::NAN)] {
            controls.send(command);
        }
        for command in [Command::SeekBy(-9e9), Command::RateBy(1e18), Command::Toggle] {
            controls.send(command);
        }
        assert_eq!(numbers(&ticks, 100), (0..100).collect::<Vec<u8>>());
        let summary = replay.join().unwrap();
        assert_eq!(summary.samples, 103);
    });
    assert!(seen.iter().any(|now| now.paused && now.position_ns == 300 * MS), "{seen:?}");
    assert!(seen.last().unwrap().rate > 1e5);
}
