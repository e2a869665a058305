//! The programs on `rustdds` and `cyclonedds-rs` in `examples/` exchange typed samples with
//! Tidewire.

use std::process::Command;

use serde_json::json;
use tidewire_bus::testing::free_domain;
use tidewire_tests::{Child, TIMEOUT, root, text, tidewire};

/// Builds a program of `examples/`.
fn build(example: &str) -> Command {
    let built = Command::new(root().join("deploy/example.sh")).arg(example).output().unwrap();
    let stderr = String::from_utf8_lossy(&built.stderr);
    assert!(built.status.success(), "{example} is not built: {stderr}");
    Command::new(String::from_utf8(built.stdout).unwrap().trim_end())
}

/// The example's pump decodes each order, and replies with a sample that Tidewire decodes.
fn assert_exchanges_samples(example: &str) {
    let domain = free_domain().to_string();
    let types = root().join("examples/pump.idl");
    let bus_options = ["--domain", &domain, "--types", text(&types)];
    let pump = Child::spawn(build(example).arg(&domain));
    let echo = ["topic", "echo", "pump/status", "--json"];
    let echo = Child::spawn(tidewire(&echo).args(bus_options));
    let orders = ["topic", "pub", "pump/order", "plant::Order", "-", "--wait", "1"];
    let orders = Child::spawn(tidewire(&orders).args(bus_options));

    let speeds_and_reasons = [(1480.5, "the tank is low"), (-0.1, "Rückspülung"), (0.0, "")];
    for (count, (speed, reason)) in (1..).zip(speeds_and_reasons) {
        orders.send_line(&json!({"pump": "north", "speed": speed, "reason": reason}).to_string());

        assert_eq!(pump.line(TIMEOUT), format!("north is to run at {speed}/min: {reason}"));
        let reply = echo.json_line();
        let expected = json!({
            "pump": "north", "count": count, "speed": speed, "reason": reason, "bearings": [20.5, 21.25],
        });
        assert_eq!(reply["value"], expected);
    }
}

#[test]
fn a_program_on_rustdds_exchanges_samples_with_us() {
    assert_exchanges_samples("rustdds");
}

#[test]
fn a_program_on_cyclonedds_rs_exchanges_samples_with_us() {
    assert_exchanges_samples("cyclonedds-rs");
}
