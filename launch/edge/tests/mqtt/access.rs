//! TLS and credentials of the MQTT ingress, and how it reports what a broker refuses.
//!
//! A [`Plant`] is a folder, a DDS domain and a port, on which mosquitto or a scripted broker
//! listens.

use std::io::{Read, Write};
use std::process::Command;

use tidewire_tests::CommandOutput;

use super::{Plant, program};

/// The password has characters that a URL must escape. No output may contain its start, `s3cr`.
const PASSWORD: &str = "s3cr@t/pw";

const TLS_OPTIONS: [&str; 6] =
    ["--ca-file", "ca.pem", "--cert-file", "client.pem", "--key-file", "client.key"];

/// Runs a tool in the plant's folder. Spaces separate its arguments.
fn run_tool(plant: &Plant, mut command: Command, args: &str) {
    CommandOutput::of(command.args(args.split(' ')).current_dir(plant.dir.path())).succeeds();
}

/// Starts a broker that demands a client certificate and the password of the user `ann`.
fn start_secured_broker(plant: &mut Plant) {
    let request = "req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -days 2";
    let signed = "-CA ca.pem -CAkey ca.key -addext basicConstraints=CA:FALSE \
                  -addext subjectAltName=IP:127.0.0.1";
    for (name, more) in [("ca", "-batch"), ("broker", signed), ("client", signed)] {
        let args = format!("{request} -subj /CN={name} -keyout {name}.key -out {name}.pem {more}");
        run_tool(plant, Command::new("openssl"), &args);
    }

    run_tool(plant, program("bin", "mosquitto_passwd"), &format!("-c -b users ann {PASSWORD}"));
    std::fs::write(plant.path("password"), format!("{PASSWORD}\r\n")).unwrap();
    plant.start_broker(
        "password_file users\n\
         cafile ca.pem\n\
         certfile broker.pem\n\
         keyfile broker.key\n\
         require_certificate true",
    );
}

/// `login` is the part of the URL before the host, including the `@`.
fn tls_url(plant: &Plant, login: &str) -> String {
    format!("mqtts://{login}127.0.0.1:{}/#", plant.port)
}

/// Asserts that the ingress fails with `message`, and does not print the password.
fn assert_login_fails(plant: &Plant, login: &str, options: &[&str], message: &str) {
    let printed = CommandOutput::of(&mut plant.ingress_command(&tls_url(plant, login), options));
    let printed = printed.fails_with(1, &[message]);
    assert!(!printed.err.contains("s3cr") && !printed.out.contains("s3cr"), "{printed}");
}

#[test]
fn tls_and_credentials_are_checked_and_never_printed() {
    let mut plant = Plant::without_broker();
    start_secured_broker(&mut plant);

    // A wrong password is reported with both versions of the protocol.
    assert_login_fails(&plant, "ann:s3cr@", &TLS_OPTIONS, "user name and password");
    let version_3 = [&TLS_OPTIONS[..], &["--mqtt-version", "3.1.1"]].concat();
    assert_login_fails(&plant, "ann:s3cr@", &version_3, "user name and password");

    // The right password is of no use while the broker's certificate cannot be verified.
    let without_ca_file = &TLS_OPTIONS[2..];
    assert_login_fails(&plant, "ann:s3cr%40t%2Fpw@", without_ca_file, "--ca-file");

    // Each way to give the password lets one more large message through.
    let _recorder = plant.start_recorder(&[]);
    let mut by_variables = plant.ingress_command(&tls_url(&plant, ""), &TLS_OPTIONS);
    by_variables.env("TIDEWIRE_MQTT_USERNAME", "ann").env("TIDEWIRE_MQTT_PASSWORD", PASSWORD);
    let mut by_file = plant.ingress_command(&tls_url(&plant, "ann@"), &TLS_OPTIONS);
    by_file.args(["--password-file", "password"]);
    let by_url = plant.ingress_command(&tls_url(&plant, "ann:s3cr%40t%2Fpw@"), &TLS_OPTIONS);
    let publisher_options =
        format!("--cafile ca.pem --cert client.pem --key client.key -u ann -P {PASSWORD} -s");
    for (count, mut command) in (1..).zip([by_variables, by_file, by_url]) {
        command.arg("-vv");
        let mut ingress = plant.spawn_until_logged(command, "subscribed to");
        plant.publish("large", &publisher_options.split(' ').collect::<Vec<_>>(), &[b'x'; 500_000]);
        plant.await_rows_where("large", count, |row| {
            row["value_string"].as_str().map(str::len) == Some(500_000)
        });

        let output = format!("{}{}", ingress.finish(libc::SIGINT), plant.read("ingress.log"));
        assert!(!output.contains("s3cr"), "{output}");
    }
}

#[test]
fn an_absent_broker_and_a_downgrade_are_reported() {
    let mut plant = Plant::without_broker();
    let mut ingress =
        plant.spawn_until_logged(plant.ingress_command(&plant.url("a/#"), &[]), "retrying");

    plant.start_broker("allow_anonymous true\nmax_qos 0");
    plant.await_log("grants only QoS 0 for `a/#`");

    let second = CommandOutput::of(&mut plant.ingress_command(&plant.url("b/#"), &[]));
    second.fails_with(1, &["another --name or --buffer"]);

    let report = ingress.finish(libc::SIGINT);
    assert!(report["note"].as_str().unwrap().contains("QoS 0"), "{report}");
}

/// Without a plug-in, mosquitto neither lacks version 5 nor refuses a subscription.
#[test]
fn an_old_broker_that_refuses_the_subscription_ends_the_ingress() {
    let plant = Plant::without_broker();
    let listener = std::net::TcpListener::bind(("127.0.0.1", plant.port)).unwrap();
    let connack_wrong_version: &[u8] = &[0x20, 2, 0, 1];
    let connack_accepted: &[u8] = &[0x20, 2, 0, 0];
    let suback_refused: &[u8] = &[0x90, 3, 0, 1, 0x80];
    let answers_by_connection =
        [vec![connack_wrong_version], vec![connack_accepted, suback_refused]];
    std::thread::spawn(move || {
        for answers in answers_by_connection {
            let (mut client, _) = listener.accept().unwrap();
            for answer in answers {
                assert!(client.read(&mut [0; 1024]).unwrap() > 0);
                client.write_all(answer).unwrap();
            }
        }
    });

    let printed = CommandOutput::of(&mut plant.ingress_command(&plant.url("a/#"), &[]));

    printed.fails_with(1, &["refused the subscription to `a/#`", "access rights"]);
}
