//! Keeps a session with a broker, and acknowledges each message once its rows are in the buffer.

use std::io;
use std::sync::Arc;
use std::time::{Duration, Instant};

use tidewire_bus::now_ns;
use tidewire_text::duration::Backoff;

use super::buffer::{Batch, Buffer};
use super::client::{Client, ClientError, Connector, Granted, POLL_INTERVAL};
use super::intake::Intake;
use super::publish_right::PublishRight;
use super::session::Session;
use super::stats::{BrokerStats, Count};
use super::url::Url;
use super::{MqttOptions, Version};
use crate::stats::EndpointStats;
use crate::{IngressError, IngressOptions};

const RECONNECT: Backoff =
    Backoff { initial: Duration::from_millis(100), max: Duration::from_secs(5) };

/// A connection that has lasted this long resets the backoff.
const STABLE_AFTER: Duration = Duration::from_secs(10);

/// A batch is appended early at this size, since small messages can have large rows.
const MAX_BATCH_BYTES: usize = 8 << 20;

/// How often a full buffer is checked, and after how long it is reported.
const FULL_POLL_INTERVAL: Duration = Duration::from_millis(10);
const FULL_REPORT_DELAY: Duration = Duration::from_secs(1);

type Stopped<'a> = &'a dyn Fn() -> bool;

/// Why a connection has ended.
enum Ended {
    Client(ClientError),
    Disk(io::Error),
}

impl From<ClientError> for Ended {
    fn from(error: ClientError) -> Self {
        Self::Client(error)
    }
}

pub(super) struct Subscriber<'a> {
    url: Url,
    connector: Connector,
    publish_right: PublishRight,
    session: Session,
    intake: Intake<'a>,
    buffer: Arc<Buffer>,
    /// Whether the broker has accepted a subscription since the start.
    has_subscribed: bool,
    stats: Arc<BrokerStats>,
}

impl<'a> Subscriber<'a> {
    /// Opens the buffer, and restores the state of the last run.
    pub fn open(
        url: Url,
        mqtt: &'a MqttOptions,
        options: &'a IngressOptions,
        stats: Arc<BrokerStats>,
    ) -> Result<Self, IngressError> {
        let mut connector = Connector::new(&url, mqtt, options.max_frame)?;
        let dir = mqtt.buffer.join(format!("{}-{}", url.host, url.port));
        let failure = || IngressError::system(&url, format!("cannot open {}", dir.display()));
        let mut intake = Intake::new(mqtt, &url.filters, options, stats.clone())?;
        let buffer = Buffer::open(&dir, mqtt.buffer_bytes, |record| intake.restore(record));
        let buffer = Arc::new(buffer.map_err(failure())?);
        let session = Session::open(&dir, mqtt.client_id.as_deref()).map_err(failure())?;
        let mut state = stats.state.lock();
        (state.client_id, state.buffer) = (session.client_id.clone(), dir.display().to_string());
        drop(state);
        connector.resume_session(&session.client_id);
        Ok(Self {
            url,
            connector,
            publish_right: PublishRight::default(),
            session,
            intake,
            buffer,
            has_subscribed: false,
            stats,
        })
    }

    pub fn buffer(&self) -> Arc<Buffer> {
        self.buffer.clone()
    }

    /// Reconnects until `stopped`.
    ///
    /// # Errors
    /// The broker refuses the settings before it has ever accepted them, or the disk has failed.
    pub fn run(&mut self, stopped: Stopped<'_>) -> Result<(), IngressError> {
        let mut retries = 0;
        while !stopped() {
            let begun = Instant::now();
            let error = match self.connection(stopped) {
                Ok(()) => break,
                Err(Ended::Client(ClientError::Refused(why))) if !self.has_subscribed => {
                    let failure = IngressError::system(&self.url, "cannot subscribe");
                    return Err(failure(io::Error::other(why)));
                }
                Err(Ended::Client(_)) if stopped() => break,
                Err(Ended::Client(error)) => error,
                Err(Ended::Disk(error)) => {
                    let what = format!("cannot write to {}", self.buffer.dir().display());
                    return Err(IngressError::system(&self.url, what)(error));
                }
            };
            self.publish_right.connection_ended(&error, Instant::now());
            self.stats.set_problem(Some(format!("not connected, and retrying: {error}")));
            retries = if begun.elapsed() >= STABLE_AFTER { 0 } else { retries + 1 };
            let until = Instant::now() + RECONNECT.delay(retries);
            while Instant::now() < until && !stopped() {
                std::thread::sleep(POLL_INTERVAL);
            }
        }
        Ok(())
    }

    fn connection(&mut self, stopped: Stopped<'_>) -> Result<(), Ended> {
        let mut client = self.connector.connect(stopped)?;
        EndpointStats::add(&self.stats.endpoint.connections, 1);
        self.stats.state.lock().version = Some(client.version.name());
        if !client.has_session {
            self.stats.warn(Count::LostSessions, (!self.session.filters.is_empty()).into(), || {
                "the broker has lost the session, with the messages that it kept for it: turn on its persistence, or raise its limit on session expiry".into()
            });
            self.intake.begin_session();
        }
        let wanted = &self.url.filters;
        let mut former = self.session.filters.clone();
        former.retain(|filter| !wanted.contains(filter));
        self.session.set_filters([&wanted[..], &former].concat()).map_err(Ended::Disk)?;
        client.subscribe(wanted, &former)?;
        while !stopped() {
            self.exchange(&mut client, stopped)?;
        }
        client.disconnect();
        Ok(())
    }

    /// Reads what has arrived, appends it to the buffer and acknowledges it.
    fn exchange(&mut self, client: &mut Client, stopped: Stopped<'_>) -> Result<(), Ended> {
        let received = client.receive(|message| {
            self.intake.take(message, now_ns());
            self.intake.batch.len() < MAX_BATCH_BYTES
        });
        // IMPORTANT: the rows reach the buffer before the broker is told that it may forget their messages.
        if !self.append(client, stopped) {
            return Ok(());
        }
        // A sync for each of the few messages that 3.1.1 has in flight would make the broker's queue overflow.
        if client.version == Version::V5 && client.owes_acknowledgements() {
            self.buffer.sync().map_err(Ended::Disk)?;
        }
        self.buffer.check().map_err(Ended::Disk)?;
        received?;
        client.acknowledge()?;
        if let Some(granted) = client.take_granted()? {
            self.session.set_filters(self.url.filters.clone()).map_err(Ended::Disk)?;
            self.subscribed(granted, client.session_expiry);
        }
        Ok(self.request_rebirths(client)?)
    }

    fn request_rebirths(&mut self, client: &mut Client) -> Result<(), ClientError> {
        for (topic, payload) in self.intake.decoder.sparkplug.take_requests(now_ns()) {
            if self.publish_right.begin_publish(Instant::now()) {
                tracing::info!("{}: requesting a rebirth on {topic:?}", self.url);
                self.stats.add(Count::RebirthRequests, 1);
                client.publish(&topic, payload)?;
            }
        }
        Ok(())
    }

    /// Appends the batch, and waits for space meanwhile. Returns false if it is stopped first.
    fn append(&mut self, client: &mut Client, stopped: Stopped<'_>) -> bool {
        let (begun, mut is_reported) = (Instant::now(), false);
        while !self.intake.batch.is_empty() {
            let why = match self.buffer.is_full() {
                true => {
                    "it is full: start the recorder, or see --buffer-size and --drop-oldest".into()
                }
                false => match self.buffer.append(&mut self.intake.batch) {
                    Ok(()) => break,
                    Err(error) => error.to_string(),
                },
            };
            if begun.elapsed() >= FULL_REPORT_DELAY {
                let dir = self.buffer.dir().display();
                let problem = format!("messages wait at the broker, since {dir} takes none: {why}");
                self.stats.set_problem(Some(problem));
                is_reported = true;
            }
            if stopped() {
                return false;
            }
            // A lost connection is noticed after the batch, which cannot be taken back, is appended.
            drop(client.keep_alive());
            std::thread::sleep(FULL_POLL_INTERVAL);
        }
        if is_reported {
            self.stats.set_problem(None);
        }
        if self.buffer.wants_segment() {
            let mut snapshot = Batch::default();
            self.intake.snapshot(&mut snapshot);
            if let Err(error) = self.buffer.begin_segment(&snapshot) {
                tracing::debug!(%error, "the last segment grows further");
            }
        }
        true
    }

    fn subscribed(&mut self, granted: Granted, session_expiry: Option<u32>) {
        let Granted { filters, mut warnings } = granted;
        warnings.extend(session_expiry.map(|seconds| {
            format!(
                "the broker lets the session expire after {seconds} s, so a longer outage loses messages: raise its limit"
            )
        }));
        warnings.extend(self.publish_right.warning(Instant::now()));
        self.has_subscribed = true;
        self.stats.set_subscribed(filters, warnings);
    }
}
