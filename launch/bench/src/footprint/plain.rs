//! The process of the robot's nodes and that of the plain reader.

use std::ffi::{CStr, CString};
use std::time::{Duration, Instant};

use super::fail;
use super::nodes::{Job, PATTERN, READY, Role, sample};
use crate::BenchError;
use crate::process::print_line;
use crate::raw_cyclone::{CycloneError, Participant, Reader, Topic, Writer};

const TYPE_NAME: &CStr = c"std_msgs::msg::dds_::UInt8MultiArray_";

const MATCH_INTERVAL: Duration = Duration::from_millis(20);

/// The plain reader must not wake up by itself during a measurement.
const WAIT_TIMEOUT: Duration = Duration::from_secs(86_400);

pub fn serve(job: Job) -> Result<(), BenchError> {
    let names = (0..job.load.topics).map(|index| PATTERN.replace('*', &format!("value{index}")));
    let names = names.map(CString::new).collect::<Result<Vec<_>, _>>().map_err(fail)?;
    match job.role {
        Role::Nodes => write(job, &names).map_err(fail),
        Role::PlainReader => read(job, &names).map_err(fail),
    }
}

fn topic(name: &CStr) -> Topic<'_> {
    Topic { name, type_name: TYPE_NAME, has_key: false }
}

/// The topics take turns, at even intervals.
fn write(job: Job, names: &[CString]) -> Result<(), CycloneError> {
    let participant = Participant::join(job.domain)?;
    let writers = names.iter().map(|name| participant.writer(topic(name), false));
    let writers = writers.collect::<Result<Vec<_>, _>>()?;
    report_ready_once(|| writers.iter().all(Writer::has_reader));

    let Some(interval) = Duration::from_secs(1).checked_div(job.load.samples_per_second()) else {
        sleep_for_ever();
    };
    let mut due = Instant::now();
    for writer in writers.iter().cycle() {
        // A sample whose write times out is lost, as on a real robot.
        if let Err(error) = writer.write(&sample())
            && !error.is_timeout()
        {
            return Err(error);
        }
        due += interval;
        std::thread::sleep(due.saturating_duration_since(Instant::now()));
    }
    Ok(())
}

fn read(job: Job, names: &[CString]) -> Result<(), CycloneError> {
    let participant = Participant::join(job.domain)?;
    let readers = names.iter().map(|name| participant.reader(topic(name)));
    let readers = readers.collect::<Result<Vec<_>, _>>()?;
    report_ready_once(|| readers.iter().all(Reader::has_writer));

    if readers.is_empty() {
        sleep_for_ever();
    }
    let mut wait_set = participant.wait_set(&readers)?;
    loop {
        for index in wait_set.wait(WAIT_TIMEOUT)? {
            while readers[index].take(|_| ())?.is_some() {}
        }
    }
}

fn report_ready_once(is_matched: impl Fn() -> bool) {
    while !is_matched() {
        std::thread::sleep(MATCH_INTERVAL);
    }
    print_line(READY);
}

fn sleep_for_ever() -> ! {
    loop {
        std::thread::park();
    }
}
