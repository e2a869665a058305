//! The second process of the bus benchmark, and how the first one drives it.
//!
//! The far side prints `made`, receives `connect`, prints `connected`, receives `go`, and prints
//! its result. It lives until its standard input closes, so that no sample it has sent is lost with
//! it.

use std::process::Command;

use tidewire_bus::testing::Domain;

use super::job::Job;
use crate::BenchError;
use crate::contender::{Measure, Role, connect};
use crate::process::{FarProcess, await_command, fail, print_line};
use crate::side::Side;

/// The first paced rate, in samples a second.
const LOWEST_RATE: u32 = 4_000;

/// A writer that reaches less than this share of its rate cannot write any faster.
const MIN_RATE_SHARE: f64 = 0.8;

/// Runs the far side, in the process that [`FarProcess::start`] starts.
///
/// # Errors
/// An endpoint cannot be created, or the other process stops responding.
pub fn far_end(job: &str) -> Result<(), BenchError> {
    let job: Job = job.parse()?;
    let _pinned = job.pin(Side::Far);
    let contender = job.contender()?;
    let mut endpoint = contender.endpoint(Role::Pong)?;
    print_line("made");
    await_command("connect")?;
    connect(&mut *endpoint)?;
    print_line("connected");
    await_command("go")?;
    print_line(&job.measure.pong(&mut *endpoint)?.to_string());
    let _ = await_command("");
    Ok(())
}

/// Runs a job, with `far` to start the second process.
///
/// # Errors
/// An endpoint cannot be created, or a sample does not arrive.
pub fn measure(job: Job, far: &dyn Fn(&str) -> Command) -> Result<f64, BenchError> {
    let mut far_process = FarProcess::start(far(&job.to_string()))?;
    let _pinned = job.pin(Side::Near);
    let contender = job.contender()?;
    let mut endpoint = contender.endpoint(Role::Ping)?;
    far_process.read_line()?;
    far_process.send_command("connect")?;
    connect(&mut *endpoint)?;
    far_process.read_line()?;
    far_process.send_command("go")?;
    job.measure.ping(&mut *endpoint, || {
        let line = far_process.read_line()?;
        line.parse().map_err(|_| fail(format!("the second process printed `{line}`")))
    })
}

/// The highest rate at which all samples of a second arrive. The rate grows by a quarter until a
/// sample is lost twice in a row.
///
/// # Errors
/// It fails like [`measure`].
pub fn best_paced(job: Job, far: &dyn Fn(&str) -> Command) -> Result<f64, BenchError> {
    let mut rate = LOWEST_RATE;
    let mut best = 0.0_f64;
    let mut losses_in_a_row = 0;
    while losses_in_a_row < 2 {
        let domain = Domain::borrow().map_err(fail)?;
        let one_second = Measure::Paced { count: rate as usize, per_second: rate };
        let reached = measure(Job { measure: one_second, domain: domain.id(), ..job }, far)?;
        // The far side reports a loss as the rate 0.
        if reached > 0.0 {
            best = best.max(reached);
            losses_in_a_row = 0;
            if reached < MIN_RATE_SHARE * f64::from(rate) {
                break;
            }
            rate += rate / 4;
        } else {
            losses_in_a_row += 1;
        }
    }
    Ok(best)
}
