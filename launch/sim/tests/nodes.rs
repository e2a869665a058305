//! Simulated sources on a real bus: everything written arrives, faults are announced, and CSV rows
//! keep their values.
//!
//! Each test runs a source on one participant and reads on another, in a domain of its own.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use tidewire_bus::testing::free_domain;
use tidewire_bus::{Participant, RawTopic, Reader};
use tidewire_idl::{TypeSupport, Value, decode};
use tidewire_qos::Qos;
use tidewire_sim::fault::{Kind, Plan};
use tidewire_sim::{Stats, Wiring, csv, gateway, pump};
use tidewire_types::event::FaultTruth;
use tidewire_types::market::{Quote, Trade};
use tidewire_types::sensor::{Reading, Vibration};

fn join(domain: u16, name: &str) -> Participant {
    Participant::builder().domain(domain).name(name).build().unwrap()
}

/// Makes a source wait until the participant `name` reads its topics.
fn waiting_for(name: &str) -> Wiring {
    Wiring { wait_for: vec![name.into()], ..Wiring::default() }
}

fn written(stats: &Stats, topic: &str) -> u64 {
    stats.topics().iter().find(|counts| counts.topic == topic).map_or(0, |counts| counts.written)
}

/// Takes samples until there are `wanted`, or none comes for five seconds. Returns their number.
fn take_up_to<T: TypeSupport>(reader: &Reader<T>, wanted: u64) -> u64 {
    let mut taken = 0;
    let mut last_arrival = Instant::now();
    while taken < wanted && last_arrival.elapsed() < Duration::from_secs(5) {
        if reader.take().unwrap().is_some() {
            taken += 1;
            last_arrival = Instant::now();
        } else {
            std::thread::sleep(Duration::from_millis(2));
        }
    }
    taken
}

#[test]
fn every_event_of_the_gateway_arrives() {
    let domain = free_domain();
    let source = join(domain, "exchange/gateway");
    let listener = join(domain, "recorder");
    let quotes = listener.reader::<Quote>("quotes", &Qos::reliable()).unwrap();
    let trades = listener.reader::<Trade>("trades", &Qos::reliable()).unwrap();
    let _truth = listener.reader::<FaultTruth>("truth", &Qos::event()).unwrap();
    let stop = AtomicBool::new(false);
    let stats = Stats::default();
    let options = gateway::Options { rate: 2000.0, ..Default::default() };

    let mut taken_quotes = 0;
    let mut taken_trades = 0;
    std::thread::scope(|scope| {
        let node = scope
            .spawn(|| gateway::run(&source, &options, &waiting_for("recorder"), &stop, &stats));
        while written(&stats, "quotes") < 1500 && !node.is_finished() {
            taken_quotes += u64::from(quotes.take().unwrap().is_some());
            taken_trades += u64::from(trades.take().unwrap().is_some());
        }
        stop.store(true, Ordering::Relaxed);
        node.join().unwrap().unwrap();
    });

    let written_quotes = written(&stats, "quotes");
    let written_trades = written(&stats, "trades");
    taken_quotes += take_up_to(&quotes, written_quotes - taken_quotes);
    taken_trades += take_up_to(&trades, written_trades - taken_trades);
    assert_eq!(taken_quotes, written_quotes);
    assert_eq!(taken_trades, written_trades);
    assert!(written_trades > 0);
}

#[test]
fn a_fault_is_announced_and_ended_under_one_key() {
    let domain = free_domain();
    let source = join(domain, "plant/pump1");
    let listener = join(domain, "watcher");
    let truth = listener.reader::<FaultTruth>("truth", &Qos::event()).unwrap();
    let vibration = listener.reader::<Vibration>("vibration", &Qos::reliable()).unwrap();
    let stop = AtomicBool::new(false);
    let stats = Stats::default();
    let faults = Plan { kinds: vec![Kind::Bearing], first_s: 0.1, every_s: 4.0, lasts_s: 2.0 };
    let options = pump::Options { faults, ..Default::default() };
    let wiring =
        Wiring { remap: [("current".into(), "motor/current".into())].into(), ..Wiring::default() };

    let mut announced = Vec::new();
    std::thread::scope(|scope| {
        let node = scope.spawn(|| pump::run(&source, &options, &wiring, &stop, &stats));
        let begun = Instant::now();
        while announced.len() < 2
            && begun.elapsed() < Duration::from_secs(20)
            && !node.is_finished()
        {
            // A reliable reader that takes nothing would block the pump.
            while vibration.take().unwrap().is_some() {}
            announced.extend(truth.recv_timeout(Duration::from_millis(20)).unwrap());
        }
        stop.store(true, Ordering::Relaxed);
        node.join().unwrap().unwrap();
    });

    let [start, end] = &announced[..2] else { panic!("two announcements") };
    assert_eq!((start.data.kind.as_str(), start.data.topic.as_str()), ("bearing", "vibration"));
    assert_eq!(start.data.end_ns, 0);
    assert_eq!(start.info.key, end.info.key);
    assert!(end.data.end_ns >= start.data.start_ns + 250_000_000);
    assert!(written(&stats, "motor/current") > 0, "remapped: {:?}", stats.topics());
}

#[test]
fn csv_rows_keep_their_values_and_labels_go_apart() {
    let dir = std::env::temp_dir().join(format!("tidewire-csv-{}", std::process::id()));
    std::fs::create_dir_all(&dir).unwrap();
    let file = dir.join("run.csv");
    let text = "datetime;Flow RateRMS;Pressure;anomaly\n2020-03-09 12:14:36;76.5;-0.25;0.0\n2020-03-09 12:14:37;77;0.5;1.0\n";
    std::fs::write(&file, text).unwrap();
    let idl = dir.join("made.idl");
    let options = csv::Options {
        file,
        topic: "rig".into(),
        point: "bench1".into(),
        speed: 0.0,
        idl_out: Some(idl.clone()),
        ..Default::default()
    };
    let domain = free_domain();
    let source = join(domain, "rig");
    let listener = join(domain, "recorder");
    let rows =
        listener.raw_reader(&RawTopic::new("rig", "csv::Row", true), &Qos::reliable()).unwrap();
    let labels = listener.reader::<Reading>("rig_label", &Qos::reliable()).unwrap();
    let stop = AtomicBool::new(false);
    let stats = Stats::default();
    let registry = tidewire_types::registry();

    csv::run(&source, &options, &registry, &waiting_for("recorder"), &stop, &stats).unwrap();

    // The rows decode with the IDL file that the player has generated.
    let mut generated_types = tidewire_idl::TypeRegistry::new();
    generated_types.add_file(&idl).unwrap();
    let row_type = generated_types.get("csv::Row").unwrap();
    let wait = Duration::from_secs(30);

    for (flow, pressure, second) in [(76.5, -0.25, 0), (77.0, 0.5, 1)] {
        let sample = rows.recv_timeout(wait).unwrap().unwrap();
        let value = decode(&row_type, &sample.payload).unwrap();
        assert_eq!(value.get("point"), Some(&Value::String("bench1".into())));
        assert_eq!(value.get("flow_rate_rms"), Some(&Value::F64(flow)));
        assert_eq!(value.get("pressure"), Some(&Value::F64(pressure)));
        assert_eq!(sample.info.source_time, 1_583_756_076_000_000_000 + second * 1_000_000_000);
    }

    // The column `anomaly` is a label, which goes to a topic of its own.
    let label = labels.recv_timeout(wait).unwrap().unwrap();
    assert_eq!((label.data.channel.as_str(), label.data.value), ("anomaly", 0.0));
    assert_eq!(written(&stats, "rig"), 2);

    std::fs::remove_dir_all(&dir).unwrap();
}

#[test]
fn columns_that_do_not_fit_the_type_are_all_named() {
    let domain = free_domain();
    let source = join(domain, "rig");
    let file = std::env::temp_dir().join(format!("tidewire-misfit-{}.csv", std::process::id()));
    std::fs::write(&file, "time;celsius;humidity\n2020-03-09 12:14:36;20;50\n").unwrap();
    let options = csv::Options {
        file: file.clone(),
        type_name: "tidewire::sensor::Current".into(),
        ..Default::default()
    };
    let stop = AtomicBool::new(false);
    let stats = Stats::default();

    let error =
        csv::run(&source, &options, &tidewire_types::registry(), &Wiring::default(), &stop, &stats)
            .unwrap_err();
    let message = error.to_string();
    assert!(
        ["amperes", "celsius", "humidity"].iter().all(|name| message.contains(name)),
        "{message}"
    );

    std::fs::remove_file(&file).unwrap();
}

#[test]
fn a_reader_that_never_comes_is_named() {
    let domain = free_domain();
    let source = join(domain, "rig");
    let wiring = Wiring { patience: Duration::from_millis(300), ..waiting_for("recorder") };
    let stop = AtomicBool::new(false);
    let stats = Stats::default();

    let error = pump::run(&source, &pump::Options::default(), &wiring, &stop, &stats).unwrap_err();
    assert!(error.to_string().contains("`recorder` does not read topic `vibration`"), "{error}");
}
