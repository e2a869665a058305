//! What wakes a participant's janitor: its own process, and changes in the domain's directory.
//!
//! The kernel reports the changes through inotify. A participant that joins or leaves creates or
//! removes its presence file, one that changes its endpoints touches the control file, and one that
//! is killed closes its files. So nobody has to poll a domain in which nothing happens.

use std::io;
use std::mem::MaybeUninit;
use std::os::fd::OwnedFd;
use std::path::Path;
use std::sync::Arc;
use std::time::Instant;

use rustix::event::{EventfdFlags, PollFd, PollFlags, Timespec, eventfd, poll};
use rustix::fs::inotify::{self, CreateFlags, ReadFlags, WatchFlags};

/// Each read has room for at least one event with the longest name of a file.
const EVENT_BUFFER_BYTES: usize = 4096;

/// Why a wait has ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Wakeup {
    /// A [`JanitorWaker`] was used.
    Requested,
    /// A participant or an endpoint may have come or gone.
    DomainChanged,
    /// A file was closed. If its owner was killed, the kernel releases its lock a moment later.
    FileClosed,
    Deadline,
}

/// Makes the janitor start a round at once.
#[derive(Clone)]
pub(crate) struct JanitorWaker(Arc<OwnedFd>);

impl JanitorWaker {
    pub(crate) fn new() -> io::Result<Self> {
        Ok(Self(Arc::new(eventfd(0, EventfdFlags::CLOEXEC | EventfdFlags::NONBLOCK)?)))
    }

    pub(crate) fn wake_janitor(&self) {
        // This fails only if the counter is full, and then a round is pending anyway.
        let _ = rustix::io::write(&self.0, &1u64.to_ne_bytes());
    }

    fn take_request(&self) -> bool {
        rustix::io::read(&self.0, &mut [0; size_of::<u64>()]).is_ok()
    }
}

pub(crate) struct Alarm {
    waker: JanitorWaker,
    /// `None` if the kernel has refused, as it does beyond `fs.inotify.max_user_instances`.
    directory: Option<OwnedFd>,
}

impl Alarm {
    pub(crate) fn new(waker: JanitorWaker, dir: &Path) -> Self {
        let directory = watch(dir)
            .inspect_err(|error| tracing::debug!(%error, "the domain's directory is polled"))
            .ok();
        Self { waker, directory }
    }

    /// Whether changes of the domain end a wait. Otherwise the janitor has to poll for them.
    pub(crate) fn sees_changes(&self) -> bool {
        self.directory.is_some()
    }

    pub(crate) fn wait_until(&self, deadline: Instant) -> Wakeup {
        self.wait(deadline, self.directory.as_ref())
    }

    /// Waits like [`Self::wait_until`], but leaves the changes of the domain for a later wait.
    pub(crate) fn rest_until(&self, deadline: Instant) {
        self.wait(deadline, None);
    }

    fn wait(&self, deadline: Instant, directory: Option<&OwnedFd>) -> Wakeup {
        loop {
            if self.waker.take_request() {
                return Wakeup::Requested;
            }
            if let Some(wakeup) = directory.and_then(take_events) {
                return wakeup;
            }
            let left = deadline.saturating_duration_since(Instant::now());
            if left.is_zero() {
                return Wakeup::Deadline;
            }

            let mut sources = vec![PollFd::new(&self.waker.0, PollFlags::IN)];
            sources.extend(directory.map(|events| PollFd::new(events, PollFlags::IN)));
            // Every outcome, a signal included, leads to another check.
            let _ = poll(&mut sources, Timespec::try_from(left).ok().as_ref());
        }
    }
}

fn watch(dir: &Path) -> io::Result<OwnedFd> {
    let events = inotify::init(CreateFlags::CLOEXEC | CreateFlags::NONBLOCK)?;
    // Releases up to 0.2 do not touch the control file, but each of their endpoints modifies their
    // presence file.
    let changes = WatchFlags::CREATE | WatchFlags::DELETE | WatchFlags::ATTRIB | WatchFlags::MODIFY;
    inotify::add_watch(&events, dir, changes | WatchFlags::CLOSE_WRITE)?;
    Ok(events)
}

/// Empties the queue of events, and tells what they amount to.
fn take_events(events: &OwnedFd) -> Option<Wakeup> {
    let mut buffer = [MaybeUninit::uninit(); EVENT_BUFFER_BYTES];
    let mut reader = inotify::Reader::new(events, &mut buffer);
    let mut wakeup = None;
    while let Ok(event) = reader.next() {
        if event.events() == ReadFlags::CLOSE_WRITE {
            wakeup.get_or_insert(Wakeup::FileClosed);
        } else {
            wakeup = Some(Wakeup::DomainChanged);
        }
    }
    wakeup
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn requests_changes_and_closed_files_are_told_apart() {
        let dir = tempfile::tempdir().unwrap();
        let waker = JanitorWaker::new().unwrap();
        let alarm = Alarm::new(waker.clone(), dir.path());
        let look = || alarm.wait_until(Instant::now());
        assert_eq!(look(), Wakeup::Deadline);

        let file = std::fs::File::create(dir.path().join("presence")).unwrap();
        alarm.rest_until(Instant::now());
        assert_eq!([look(), look()], [Wakeup::DomainChanged, Wakeup::Deadline]);

        drop(file);
        waker.wake_janitor();
        assert_eq!([look(), look()], [Wakeup::Requested, Wakeup::FileClosed]);
    }
}
