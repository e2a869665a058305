//! Measures line protocol throughput: one client on a Unix socket, one local reader.
//!
//! ```sh
//! cargo run --profile demo -p tidewire-ingress -p tidewire-unify --example lines
//! ```

use std::io::{Read, Write};
use std::net::Shutdown;
use std::os::unix::net::UnixStream;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use tidewire_bus::{Participant, RawTopic, Transports, testing::free_domain};
use tidewire_idl::TypeSupport;
use tidewire_ingress::{IngressOptions, Running};
use tidewire_qos::Qos;
use tidewire_types::line::Row;

const LINES: usize = 200_000;
const SERIES: usize = 100;

fn main() -> Result<(), Box<dyn std::error::Error>> {
    for fields in [1, 10] {
        let mut rates: Vec<f64> = (0..5).map(|_| run(fields)).collect::<Result<_, _>>()?;
        rates.sort_by(f64::total_cmp);
        println!("{fields:2} fields a line: {:.0} lines/s (median of 5)", rates[2]);
    }
    Ok(())
}

/// Lines a second, from the first byte until the ingress has written the last one.
fn run(fields: usize) -> Result<f64, Box<dyn std::error::Error>> {
    let dir = tempfile::tempdir()?;
    let domain = free_domain();
    let transports = Transports { dds: false, shm: true };
    let join = |name: &str| {
        Participant::builder().domain(domain).name(name).transports(transports).build()
    };
    let bus = join("ingress")?;
    let desk = join("desk")?;
    let socket = dir.path().join("in");
    let listen = vec![format!("line+unix://{}", socket.display())];
    let ingress = Running::start(&bus, IngressOptions { listen, ..IngressOptions::default() })?;
    let text = lines(fields);
    let done = AtomicBool::new(false);
    let elapsed = std::thread::scope(|scope| -> Result<Duration, Box<dyn std::error::Error>> {
        let topic = RawTopic::new("cpu", Row::TYPE_NAME, true);
        let reader = desk.raw_reader(&topic, &Qos::reliable())?;
        let mut client = UnixStream::connect(&socket)?;
        // The first line makes the topic.
        client.write_all(b"cpu warm=1\n")?;
        reader.recv_timeout(Duration::from_secs(10))?.ok_or("nothing has come")?;
        let done = &done;
        scope.spawn(move || {
            let mut batch = Vec::new();
            while !done.load(Ordering::Relaxed) {
                if reader.take_into(&mut batch, 512) == 0 {
                    std::thread::sleep(Duration::from_micros(200));
                }
                batch.clear();
            }
        });
        let start = Instant::now();
        let sent =
            client.write_all(text.as_bytes()).and_then(|()| client.shutdown(Shutdown::Write));
        let mut refused = String::new();
        let heard = client.read_to_string(&mut refused);
        let elapsed = start.elapsed();
        done.store(true, Ordering::Relaxed);
        sent.and(heard)?;
        assert_eq!(refused, "", "every line is right");
        Ok(elapsed)
    })?;
    drop(ingress);
    Ok(LINES as f64 / elapsed.as_secs_f64())
}

/// Returns lines as Telegraf sends them: a few tags, and a time.
fn lines(fields: usize) -> String {
    let mut text = String::new();
    for i in 0..LINES {
        text += &format!("cpu,host=server{},region=us-east ", i % SERIES);
        for field in 0..fields {
            let comma = if field == 0 { "" } else { "," };
            text += &format!("{comma}usage_{field}={}.5", (i + field) % 100);
        }
        text += &format!(" {}\n", 1_700_000_000_000_000_000 + i as i64 * 1_000_000);
    }
    text
}
