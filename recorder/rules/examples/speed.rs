//! What rules cost: `cargo build --profile demo -p tidewire-rules -p tidewire-unify --example speed`, and then `examples/speed` there
//!
//! Batches of 5,000 lines with 10 fields of 100 hosts go into a store: without rules, with five, and with scripts. Times are those of the
//! thread that writes, so that other programs do not count.

use std::fmt::Write;
use std::sync::Arc;
use std::time::Duration;

use rustix::time::{ClockId, clock_gettime};
use tidewire_points::{Heads, Lines, Target};
use tidewire_rules::{RuleEngine, Rules};
use tidewire_store::{Store, StoreOptions};

const BATCH: usize = 5000;
const BATCHES: usize = 200;
const HOSTS: usize = 100;

const RULES: &str = "
rules:
  - {field: 'f*', range: {min: 0, max: 1000}}
  - {field: f0, convert: {from: °F, to: °C}}
  - {rename: {tags: {host: machine}, fields: {f1: load}}}
  - {derive: {power: f2 * f3 / 1000}}
  - {field: f4, rate: {max: 100, per: 1s}}
";

/// What `derive` does, too.
const SCRIPT: &str = "
rules:
  - script: |
      power = f2 * f3 / 1000;
";

/// Only what has changed.
const BAND: &str = "
rules:
  - script: |
      if abs(f0 - memo.f0) < 0.5 && host != \"h0\" { drop(); }
      memo.f0 = f0;
      power = f2 * f3 / 1000;
      if f4 > 1000 { fail(\"f4 is too high\"); }
";

fn main() -> Result<(), Box<dyn std::error::Error>> {
    let texts: Vec<String> = (0..20).map(lines).collect();
    for (name, rules) in [
        ("no rules", None),
        ("5 rules", Some(RULES)),
        ("1 derive", Some("rules: [{derive: {power: f2 * f3 / 1000}}]")),
        ("script of 1 line", Some(SCRIPT)),
        ("script of 4 lines", Some(BAND)),
    ] {
        let dir = tempfile::tempdir()?;
        let store = Store::open(dir.path(), StoreOptions::default())?;
        let engine = rules.map(|text| Rules::parse("rules.yaml", text, dir.path())).transpose()?;
        if let Some(rules) = &engine {
            store.set_write_hook(Arc::new(RuleEngine::new(rules)));
        }
        let heads = Heads::default();
        let mut reading = Duration::ZERO;
        let mut writing = Duration::ZERO;
        for text in texts.iter().cycle().take(BATCHES) {
            let start = used();
            let mut lines = Lines::new(&heads, store.batch(), Target::default());
            lines.read(text.as_bytes(), true);
            let (batch, report) = lines.end();
            assert_eq!(report.taken, BATCH as u64, "{report}");
            let read = used();
            store.write(batch)?;
            reading += read - start;
            writing += used() - read;
        }
        store.close()?;
        let each = |time: Duration| time.as_secs_f64() * 1e9 / (BATCH * BATCHES) as f64;
        let read = each(reading);
        let write = each(writing);
        let rate = 1e9 / (read + write);
        println!(
            "{name}: read {read:.0} ns, rules and write {write:.0} ns a row; {rate:.0} rows/s"
        );
    }
    Ok(())
}

fn used() -> Duration {
    let time = clock_gettime(ClockId::ThreadCPUTime);
    Duration::new(time.tv_sec as u64, time.tv_nsec as u32)
}

/// Values that change by little from one second to the next.
fn lines(batch: usize) -> String {
    let mut text = String::new();
    for line in batch * BATCH..(batch + 1) * BATCH {
        let (second, host) = (line / HOSTS, line % HOSTS);
        let _ = write!(text, "cpu,host=h{host},site=s{}", host % 7);
        for field in 0..10 {
            let value = 50 + (second + field * host) % 30;
            let _ = write!(text, "{}f{field}={value}", if field == 0 { ' ' } else { ',' });
        }
        let _ = writeln!(text, " {}000000000", 1_700_000_000 + second);
    }
    text
}
