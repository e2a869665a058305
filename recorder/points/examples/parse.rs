//! How fast lines become rows on disk:
//! `cargo run --profile demo -p tidewire-points -p tidewire-unify --example parse -- [HOSTS] [BATCHES]`
//!
//! Each batch has 5,000 lines with 10 tags and 10 fields, as monitoring of servers makes them. Times are CPU times, so
//! that other programs do not count.

use std::fmt::Write;
use std::time::{Duration, Instant};

use rand::{Rng, SeedableRng, rngs::StdRng};
use rustix::time::{ClockId, clock_gettime};
use tidewire_points::{Heads, Lines, Target};
use tidewire_store::{Store, StoreOptions};

const BATCH: usize = 5000;

fn main() -> Result<(), Box<dyn std::error::Error>> {
    let mut arguments = std::env::args().skip(1);
    let mut number = |default: usize| arguments.next().map_or(Ok(default), |text| text.parse());
    let hosts = number(100)?;
    let batches = number(400)?;
    let texts = batches_of_lines(hosts, batches.min(100));
    let dir = tempfile::tempdir()?;
    let store = Store::open(dir.path(), StoreOptions::default())?;
    let heads = Heads::default();
    let mut parsing = Duration::ZERO;
    let mut writing = Duration::ZERO;
    let start = Instant::now();
    let begun = used(ClockId::ProcessCPUTime);
    let mut last = 0;
    for text in texts.iter().cycle().take(batches) {
        let start = used(ClockId::ThreadCPUTime);
        let mut lines = Lines::new(&heads, store.batch(), Target::default());
        lines.read(text.as_bytes(), true);
        let (batch, report) = lines.end();
        assert_eq!(report.taken, BATCH as u64, "{report}");
        let parsed = used(ClockId::ThreadCPUTime);
        last = store.write(batch)?;
        parsing += parsed - start;
        writing += used(ClockId::ThreadCPUTime) - parsed;
    }
    store.wait(last)?;
    let wall = start.elapsed();
    let all = used(ClockId::ProcessCPUTime) - begun;
    let bytes: usize = texts.iter().cycle().take(batches).map(String::len).sum();
    let lines = (batches * BATCH) as f64;
    let each = |time: Duration| time.as_secs_f64() * 1e9 / lines;
    println!("{lines} lines of {:.0} bytes, {hosts} hosts", bytes as f64 / lines);
    println!("parse {:6.0} ns a line", each(parsing));
    println!("write {:6.0} ns a line", each(writing));
    println!("all   {:6.0} ns a line, {:.0} lines/s", each(all), lines / wall.as_secs_f64());
    store.close()?;
    let settled = used(ClockId::ProcessCPUTime) - begun;
    println!(
        "      {:6.0} ns a line with the blocks: {:.3} s for a million values",
        each(settled),
        each(settled) / 1e4
    );
    Ok(())
}

/// The CPU time of this thread or process.
fn used(clock: ClockId) -> Duration {
    let time = clock_gettime(clock);
    Duration::new(time.tv_sec as u64, time.tv_nsec as u32)
}

fn batches_of_lines(hosts: usize, batches: usize) -> Vec<String> {
    let mut rng = StdRng::seed_from_u64(1);
    let heads: Vec<String> = (0..hosts)
        .map(|host| {
            let zone = rng.random_range(0..3);
            format!(
                "cpu,hostname=host_{host},region=eu-west-{zone},datacenter=eu-west-{zone}a,rack={},\
                 os=Ubuntu16.04LTS,arch=x64,team=NYC,service={},service_version=1,\
                 service_environment=production",
                rng.random_range(0..100),
                rng.random_range(0..20)
            )
        })
        .collect();
    let fields = "user system idle nice iowait irq softirq steal guest guest_nice";
    let mut values = vec![50i32; hosts * 10];
    let mut lines = 0..;
    let mut batch = || {
        let mut text = String::new();
        for line in lines.by_ref().take(BATCH) {
            let (tick, host) = (line / hosts, line % hosts);
            text.push_str(&heads[host]);
            for (at, name) in fields.split(' ').enumerate() {
                let value = &mut values[host * 10 + at];
                *value = (*value + rng.random_range(-1..=1)).clamp(0, 100);
                let _ = write!(text, "{}usage_{name}={value}", if at == 0 { ' ' } else { ',' });
            }
            let _ = writeln!(text, " {}", (1_451_606_400 + 10 * tick as i64) * 1_000_000_000);
        }
        text
    };
    (0..batches).map(|_| batch()).collect()
}
