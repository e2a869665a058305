//! Keeps a session with a broker, and acknowledges each message once its rows are in the buffer.
//!
//! The subscriber works in rounds: it converts all messages that have arrived into a *batch* of
//! records, appends that to the buffer on disk, and acknowledges them together. While the buffer is
//! full it stops reading, and messages wait at the broker.

use std::io;
use std::sync::Arc;
use std::time::{Duration, Instant};

use tidewire_bus::now_ns;
use tidewire_text::duration::Backoff;

use super::buffer::{RecordBatch, RowBuffer};
use super::client::{Client, ClientError, Connector, GrantedFilters, POLL_INTERVAL};
use super::intake::MessageIntake;
use super::publish_right::PublishRight;
use super::session::Session;
use super::stats::{BrokerCounter, BrokerStats};
use super::url::BrokerUrl;
use super::{MqttOptions, Version};
use crate::stats::EndpointStats;
use crate::{IngressError, IngressOptions};

const RECONNECT_BACKOFF: Backoff =
    Backoff { initial: Duration::from_millis(100), max: Duration::from_secs(5) };

/// A connection that has lasted this long resets the backoff.
const STABLE_AFTER: Duration = Duration::from_secs(10);

/// A batch is appended early at this size, since small messages can have large rows.
const MAX_BATCH_BYTES: usize = 8 << 20;

/// How often a full buffer is checked.
const FULL_POLL_INTERVAL: Duration = Duration::from_millis(10);

/// How long the buffer must refuse a batch before that is reported.
const FULL_REPORT_DELAY: Duration = Duration::from_secs(1);

/// Tells whether the subscriber is to stop.
type Stopped<'a> = &'a dyn Fn() -> bool;

/// Why a connection has ended.
enum ConnectionError {
    Client(ClientError),
    Disk(io::Error),
}

impl From<ClientError> for ConnectionError {
    fn from(error: ClientError) -> Self {
        Self::Client(error)
    }
}

/// Why the buffer does not take a batch now.
#[derive(Debug, thiserror::Error)]
enum AppendError {
    #[error("it is full: start the recorder, or see --buffer-size and --drop-oldest")]
    Full,
    #[error("{0}")]
    Disk(io::Error),
}

pub(super) struct Subscriber<'a> {
    url: BrokerUrl,
    connector: Connector,
    publish_right: PublishRight,
    session: Session,
    intake: MessageIntake<'a>,
    buffer: Arc<RowBuffer>,
    /// Whether the broker has accepted a subscription since the start.
    has_subscribed: bool,
    stats: Arc<BrokerStats>,
}

impl<'a> Subscriber<'a> {
    /// Opens the buffer, and restores the state of the last run.
    pub fn open(
        url: BrokerUrl,
        mqtt: &'a MqttOptions,
        options: &'a IngressOptions,
        stats: Arc<BrokerStats>,
    ) -> Result<Self, IngressError> {
        let mut connector = Connector::new(&url, mqtt, options.max_frame)?;
        let dir = mqtt.buffer.join(format!("{}-{}", url.host, url.port));
        let failure = || IngressError::system(&url, format!("cannot open {}", dir.display()));

        let mut intake = MessageIntake::new(mqtt, &url.filters, options, stats.clone())?;
        let buffer = RowBuffer::open(&dir, mqtt.buffer_bytes, |record| intake.restore(record));
        let buffer = Arc::new(buffer.map_err(failure())?);
        let session = Session::open(&dir, mqtt.client_id.as_deref()).map_err(failure())?;

        let mut state = stats.state.lock();
        state.client_id = session.client_id.clone();
        state.buffer = dir.display().to_string();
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

    pub fn buffer(&self) -> Arc<RowBuffer> {
        self.buffer.clone()
    }

    /// Reconnects until `stopped`.
    ///
    /// # Errors
    /// The broker refuses the settings before it has ever accepted them, or the disk has failed.
    pub fn run(&mut self, stopped: Stopped<'_>) -> Result<(), IngressError> {
        let mut retries = 0;
        while !stopped() {
            let attempted_at = Instant::now();
            let error = match self.run_connection(stopped) {
                Ok(()) => break,
                Err(ConnectionError::Client(ClientError::Refused(why))) if !self.has_subscribed => {
                    let failure = IngressError::system(&self.url, "cannot subscribe");
                    return Err(failure(io::Error::other(why)));
                }
                Err(ConnectionError::Client(_)) if stopped() => break,
                Err(ConnectionError::Client(error)) => error,
                Err(ConnectionError::Disk(error)) => {
                    let what = format!("cannot write to {}", self.buffer.dir().display());
                    return Err(IngressError::system(&self.url, what)(error));
                }
            };

            self.publish_right.connection_ended(&error, Instant::now());
            self.stats.set_problem(Some(format!("not connected, and retrying: {error}")));
            retries = if attempted_at.elapsed() >= STABLE_AFTER { 0 } else { retries + 1 };
            sleep_unless_stopped(RECONNECT_BACKOFF.delay(retries), stopped);
        }
        Ok(())
    }

    /// Connects, subscribes, and takes messages until `stopped` or an error.
    fn run_connection(&mut self, stopped: Stopped<'_>) -> Result<(), ConnectionError> {
        let mut client = self.connector.connect(stopped)?;
        EndpointStats::add(&self.stats.endpoint.connections, 1);
        self.stats.state.lock().version = Some(client.version.name());
        if !client.has_session {
            self.begin_session();
        }
        self.subscribe(&mut client)?;

        while !stopped() {
            self.run_round(&mut client, stopped)?;
        }
        client.disconnect();
        Ok(())
    }

    fn begin_session(&mut self) {
        let had_session = !self.session.filters.is_empty();
        if had_session {
            self.stats.add_and_warn(BrokerCounter::LostSessions, 1, || {
                "the broker has lost the session, with the messages that it kept for it: turn on its persistence, or raise its limit on session expiry".into()
            });
        }
        self.intake.begin_session();
    }

    /// Asks for the wanted filters, and for the end of the others that an earlier run has left.
    fn subscribe(&mut self, client: &mut Client) -> Result<(), ConnectionError> {
        let wanted = &self.url.filters;
        let mut obsolete = self.session.filters.clone();
        obsolete.retain(|filter| !wanted.contains(filter));

        // Until the broker has answered, the session may have any of them, so all are saved first.
        let possible = [wanted.as_slice(), &obsolete].concat();
        self.session.set_filters(possible).map_err(ConnectionError::Disk)?;
        client.subscribe(wanted, &obsolete)?;
        Ok(())
    }

    /// Reads what has arrived, appends it to the buffer and acknowledges it.
    fn run_round(
        &mut self,
        client: &mut Client,
        stopped: Stopped<'_>,
    ) -> Result<(), ConnectionError> {
        // An error here is returned only after the append. The messages before it are already in
        // the history, so their redelivery would be skipped.
        let receive_result = client.receive(|message| {
            self.intake.ingest(message, now_ns());
            self.intake.batch.len() < MAX_BATCH_BYTES
        });

        // IMPORTANT: the rows reach the buffer before the broker is told that it may forget their
        // messages.
        let is_appended = self.append_batch(client, stopped);
        if !is_appended {
            return Ok(());
        }
        self.begin_segment_if_due();

        // Version 3.1.1 has only a few messages in flight, and a sync for each few would make the
        // broker's queue overflow. Its sync follows the acknowledgement instead.
        if client.owes_acknowledgements() {
            if client.version == Version::V5 {
                self.buffer.sync().map_err(ConnectionError::Disk)?;
            } else {
                self.buffer.sync_timer.hurry();
            }
        }
        self.buffer.check_sync_failure().map_err(ConnectionError::Disk)?;
        receive_result?;
        client.acknowledge()?;

        if let Some(granted) = client.take_granted()? {
            self.session.set_filters(self.url.filters.clone()).map_err(ConnectionError::Disk)?;
            self.report_subscribed(granted, client.session_expiry);
        }
        self.request_rebirths(client)?;
        Ok(())
    }

    /// Appends the batch, and retries until the buffer takes it. Returns false if `stopped` first.
    fn append_batch(&mut self, client: &mut Client, stopped: Stopped<'_>) -> bool {
        let waiting_since = Instant::now();
        let mut is_reported = false;
        while let Err(error) = self.try_append_batch() {
            if waiting_since.elapsed() >= FULL_REPORT_DELAY {
                let dir = self.buffer.dir().display();
                let problem =
                    format!("messages wait at the broker, since {dir} takes none: {error}");
                self.stats.set_problem(Some(problem));
                is_reported = true;
            }
            if stopped() {
                return false;
            }
            // The batch cannot be taken back, so a lost connection is noticed only after it is
            // appended.
            let _ = client.keep_alive();
            std::thread::sleep(FULL_POLL_INTERVAL);
        }

        if is_reported {
            self.stats.set_problem(None);
        }
        true
    }

    fn try_append_batch(&mut self) -> Result<(), AppendError> {
        if self.intake.batch.is_empty() {
            return Ok(());
        }
        if self.buffer.is_full() {
            return Err(AppendError::Full);
        }
        self.buffer.append(&mut self.intake.batch).map_err(AppendError::Disk)
    }

    /// The batch must be empty, so that the snapshot covers only what is in the buffer.
    fn begin_segment_if_due(&self) {
        if !self.buffer.wants_segment() {
            return;
        }
        let mut snapshot = RecordBatch::default();
        self.intake.snapshot(&mut snapshot);
        if let Err(error) = self.buffer.begin_segment(&snapshot) {
            tracing::debug!(%error, "the last segment grows further");
        }
    }

    fn report_subscribed(&mut self, granted: GrantedFilters, session_expiry: Option<u32>) {
        let GrantedFilters { filters, mut warnings } = granted;
        if let Some(seconds) = session_expiry {
            warnings.push(format!(
                "the broker lets the session expire after {seconds} s, so a longer outage loses messages: raise its limit"
            ));
        }
        warnings.extend(self.publish_right.warning(Instant::now()));

        self.has_subscribed = true;
        self.stats.set_subscribed(filters, warnings);
    }

    /// Asks Sparkplug edge nodes to declare their metrics again, where the decoder needs that.
    fn request_rebirths(&mut self, client: &mut Client) -> Result<(), ClientError> {
        for (topic, payload) in self.intake.decoder.sparkplug.take_rebirth_requests(now_ns()) {
            if self.publish_right.begin_publish(Instant::now()) {
                tracing::info!("{}: requesting a rebirth on {topic:?}", self.url);
                self.stats.add(BrokerCounter::RebirthRequests, 1);
                client.publish(&topic, payload)?;
            }
        }
        Ok(())
    }
}

fn sleep_unless_stopped(duration: Duration, stopped: Stopped<'_>) {
    let deadline = Instant::now() + duration;
    while Instant::now() < deadline && !stopped() {
        std::thread::sleep(POLL_INTERVAL);
    }
}
