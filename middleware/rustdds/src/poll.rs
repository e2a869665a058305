//! A participant's receive thread.
//!
//! It alone handles RustDDS's discovery events. It also *drains* a reader, moving its samples to
//! its sink, when no application thread does: on a command, when the participant's timer expires,
//! and once a second in any case. And it keeps dropped writers alive while they *linger*, so that
//! their readers can take the last samples.
//!
//! A sample's type is checked against what is known of its writer. So discovery is brought up to
//! date before a drain, and again if that has parked samples.

use std::collections::HashMap;
use std::io;
use std::ops::ControlFlow;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use crossbeam_channel::Receiver;
use mio::{Events, Interest, Poll, Token};
use rustdds::{DomainParticipantStatusListener, StatusEvented};
use tidewire_transport::dds::{DdsError, DdsEvent};

use crate::departures::Departures;
use crate::discovery::to_event;
use crate::failure::BackendFailure;
use crate::fragments::Interception;
use crate::guard::SocketGuard;
use crate::health::RustDdsThreads;
use crate::inbox::Inbox;
use crate::state::ParticipantState;
use crate::writer::RustDdsWriter;

// The three things that wake the thread.
pub(crate) const COMMAND_EVENT: Token = Token(0);
const DISCOVERY_EVENT: Token = Token(1);
pub(crate) const TIMER_EVENT: Token = Token(2);

const MAX_EVENTS_PER_POLL: usize = 64;

/// How often all readers and RustDDS's threads are checked. The reassembler counts its timeouts in
/// these ticks.
const TICK_PERIOD: Duration = Duration::from_secs(1);

/// What other threads ask of the receive thread. A reader is named by its token.
pub(crate) enum ReceiveCommand {
    AddReader(usize, Arc<Inbox>),
    RemoveReader(usize),
    /// Samples may have arrived that no application thread is going to take.
    Drain(usize),
    /// Samples were set aside, since their writer was not discovered yet.
    DeliverParked(usize),
    Linger(LingeringWriter),
    Stop,
}

/// A writer that its owner has dropped, and that stays on the wire for a while.
pub(crate) struct LingeringWriter {
    pub until: Instant,
    pub _writer: Arc<RustDdsWriter>,
}

/// The handle of the thread. Dropping it stops and joins the thread.
pub(crate) struct ReceiveThread {
    participant: Arc<ParticipantState>,
    handle: Option<JoinHandle<()>>,
}

impl ReceiveThread {
    pub fn spawn(
        mut poll: Poll,
        commands: Receiver<ReceiveCommand>,
        mut status: DomainParticipantStatusListener,
        participant: Arc<ParticipantState>,
        threads: RustDdsThreads,
        guard: SocketGuard,
        participant_name: &str,
    ) -> Result<Self, DdsError> {
        poll.registry().register(
            status.as_status_source_mio1(),
            DISCOVERY_EVENT,
            Interest::READABLE,
        )?;
        let shared = participant.clone();
        let name = participant_name.to_owned();
        let interception = Interception::new(&threads, &participant.reassembler);

        let handle = std::thread::Builder::new().name("tidewire-dds".into()).spawn(move || {
            // Fragments pass through the reassembler for as long as this thread runs.
            let _interception = interception;
            let mut receive_loop = ReceiveLoop {
                readers: HashMap::new(),
                lingering: Vec::new(),
                departures: Departures::default(),
                participant: shared,
                guard,
                status: &status,
            };
            let run = || receive_loop.run(&mut poll, &commands, &threads);
            match catch_unwind(AssertUnwindSafe(run)) {
                Ok(Ok(())) => {}
                Ok(Err(failure)) => receive_loop.report_failure(&name, failure),
                Err(_) => receive_loop.report_failure(&name, BackendFailure::ReceiveThreadPanicked),
            }
        })?;
        Ok(Self { participant, handle: Some(handle) })
    }
}

impl Drop for ReceiveThread {
    fn drop(&mut self) {
        self.participant.send(ReceiveCommand::Stop);
        // A callback on the thread may drop the participant, and a thread cannot join itself.
        if let Some(handle) = self.handle.take()
            && handle.thread().id() != std::thread::current().id()
        {
            let _ = handle.join();
        }
    }
}

struct ReceiveLoop<'a> {
    /// The thread owns the inboxes of the readers, by their tokens.
    readers: HashMap<usize, Arc<Inbox>>,
    lingering: Vec<LingeringWriter>,
    departures: Departures,
    participant: Arc<ParticipantState>,
    guard: SocketGuard,
    /// The source of RustDDS's discovery events.
    status: &'a DomainParticipantStatusListener,
}

impl ReceiveLoop<'_> {
    fn run(
        &mut self,
        poll: &mut Poll,
        commands: &Receiver<ReceiveCommand>,
        threads: &RustDdsThreads,
    ) -> Result<(), BackendFailure> {
        let mut events = Events::with_capacity(MAX_EVENTS_PER_POLL);
        let mut last_tick = Instant::now();
        self.update_discovery();
        loop {
            if let Err(error) = poll.poll(&mut events, Some(self.poll_timeout()))
                && error.kind() != io::ErrorKind::Interrupted
            {
                return Err(BackendFailure::Poll(error));
            }

            if events.iter().any(|event| event.token() == DISCOVERY_EVENT) {
                self.update_discovery();
            }
            // Commands are checked on every wake-up, so that none waits for the next.
            if self.execute_commands(commands).is_break() {
                return Ok(());
            }
            if events.iter().any(|event| event.token() == TIMER_EVENT) {
                self.on_timer();
            }
            self.lingering.retain(|writer| writer.until > Instant::now());

            if last_tick.elapsed() >= TICK_PERIOD {
                last_tick = Instant::now();
                self.tick();
                if !threads.are_all_alive() {
                    return Err(BackendFailure::RustDdsThreadDied);
                }
            }
        }
    }

    fn poll_timeout(&self) -> Duration {
        match self.lingering.iter().map(|writer| writer.until).min() {
            Some(next_drop) => next_drop.saturating_duration_since(Instant::now()).min(TICK_PERIOD),
            None => TICK_PERIOD,
        }
    }

    /// Executes the commands that have arrived, and breaks at a stop.
    fn execute_commands(&mut self, commands: &Receiver<ReceiveCommand>) -> ControlFlow<()> {
        // The commands are collected first, so that the update covers every discovery event that
        // preceded one of them.
        let pending: Vec<ReceiveCommand> = commands.try_iter().collect();
        if !pending.is_empty() {
            self.update_discovery();
        }

        for command in pending {
            match command {
                ReceiveCommand::AddReader(token, inbox) => {
                    // The first drain also arms the reader's notifier.
                    inbox.drain_on_receive_thread(&self.participant);
                    self.readers.insert(token, inbox);
                }
                ReceiveCommand::RemoveReader(token) => {
                    self.readers.remove(&token);
                    self.participant.unqueue_dropped_readers();
                }
                ReceiveCommand::Drain(token) => {
                    if let Some(inbox) = self.readers.get(&token) {
                        inbox.drain_on_receive_thread(&self.participant);
                    }
                }
                ReceiveCommand::DeliverParked(token) => self.deliver_parked(token),
                ReceiveCommand::Linger(writer) => self.lingering.push(writer),
                ReceiveCommand::Stop => {
                    self.wait_for_lingering();
                    return ControlFlow::Break(());
                }
            }
        }
        ControlFlow::Continue(())
    }

    fn deliver_parked(&mut self, token: usize) {
        let Some(inbox) = self.readers.get(&token).cloned() else { return };
        // RustDDS reports a writer before its first sample, so this update covers these writers.
        let writers = inbox.parked_writers(&self.participant);
        self.update_discovery();
        inbox.deliver_parked(writers, &self.participant);
    }

    /// Takes over the readers to which application threads have not come back in time.
    fn on_timer(&mut self) {
        self.participant.timer.acknowledge_expiry();
        self.update_discovery();
        for inbox in self.readers.values() {
            inbox.drain_if_unarmed(&self.participant);
        }
    }

    fn tick(&mut self) {
        self.update_discovery();
        // This finds the samples that RustDDS has released without a notification.
        for inbox in self.readers.values() {
            inbox.notifier.force_check();
            inbox.drain_on_receive_thread(&self.participant);
        }
        self.participant.reassembler.tick();
    }

    /// Keeps the participant until its lingering writers are dropped.
    fn wait_for_lingering(&self) {
        if let Some(last_drop) = self.lingering.iter().map(|writer| writer.until).max() {
            std::thread::sleep(last_drop.saturating_duration_since(Instant::now()));
        }
    }

    /// Handles all discovery events that RustDDS has queued.
    fn update_discovery(&mut self) {
        let statuses = std::iter::from_fn(|| self.status.try_recv_status());
        let events: Vec<DdsEvent> = statuses.filter_map(to_event).collect();

        // The socket filter learns of a new participant before observers act on it, since its first
        // sample may be fragmented.
        self.guard.on_discovery(&events);
        for reported in events {
            let known = self.participant.discovered.lock();
            let ordered = self.departures.put_in_order(reported, &known, Instant::now());
            drop(known);
            for event in &ordered {
                self.apply_event(event);
            }
        }
    }

    fn apply_event(&self, event: &DdsEvent) {
        let participant = &self.participant;
        let is_new = participant.discovered.lock().apply(event);
        participant.pacing.on_discovery(self.guard.own_prefix, event);
        participant.reassembler.on_discovery(event);
        if !is_new {
            return;
        }

        match event {
            DdsEvent::Matched { .. } => {
                participant.match_count.fetch_add(1, Ordering::AcqRel);
            }
            DdsEvent::WriterFound(_) | DdsEvent::EndpointLost(_) | DdsEvent::ParticipantLost(_) => {
                for inbox in self.readers.values() {
                    inbox.forget_type_checks(event, participant);
                }
            }
            _ => {}
        }

        for observer in participant.observers.read().iter() {
            observer(event);
        }
    }

    /// Marks the participant as stopped, and wakes the threads that wait for samples so that they
    /// notice.
    fn report_failure(&self, participant_name: &str, failure: BackendFailure) {
        let reason = failure.to_string();
        tracing::error!(participant = participant_name, reason, "the DDS backend has stopped");
        self.participant.fail(failure);
        for inbox in self.readers.values() {
            inbox.flush_after_failure();
        }
    }
}
