//! One Cyclone DDS domain per participant. A domain has one configuration and one network stack,
//! and two participants of a process may need different ones, or to communicate over the network.
//!
//! The domain's id inside Cyclone is unique in the process. The id on the wire, which the user
//! chose, is part of its configuration. This file also routes Cyclone's log into ours.

use std::ffi::{CStr, CString, c_void};
use std::net::SocketAddr;
use std::sync::Once;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::{Duration, Instant};

use cyclors::{
    DDS_LC_ERROR, DDS_LC_FATAL, DDS_RETCODE_PRECONDITION_NOT_MET, dds_entity_t, dds_log_data_t,
};
use parking_lot::Mutex;
use tidewire_transport::dds::{DdsError, DdsOptions, DiscoveryRange};
use tidewire_transport::rtps;

use crate::config::{config_xml, further_peer_xml, is_local};
use crate::error::{CycloneError, check};
use crate::security::{self, SecurityFault};

const UNREACHABLE_REPORT_INTERVAL: Duration = Duration::from_secs(3600);

/// A domain of Cyclone's, with its threads and sockets, for one participant.
pub(crate) struct CycloneDomain {
    /// Cyclone's internal domain id, not the one on the wire.
    pub id: u32,
    entity: dds_entity_t,
}

/// Internal ids begin above the ids on the wire, which secured domains use.
static NEXT_INTERNAL_ID: AtomicU32 = AtomicU32::new(1000);

impl CycloneDomain {
    /// A new domain for `options`.
    ///
    /// Permissions are checked against the internal id, so a secured domain must use the one on the
    /// wire. A process can therefore have only one secured participant per domain.
    pub fn new(
        options: &DdsOptions,
        range: Option<DiscoveryRange>,
        relay: Option<SocketAddr>,
    ) -> Result<Self, DdsError> {
        install_log_sink();

        let mut user_config = std::env::var("CYCLONEDDS_URI").unwrap_or_default();
        if let Some(fault) = security::fault_in_user_config(&user_config) {
            return Err(fault.in_domain(options.domain));
        }
        // IMPORTANT: Cyclone DDS adds the user's peers and interfaces to ours, so they would lead
        // out of a local range.
        if is_local(range) {
            user_config.clear();
        }
        let mut xml = config_xml(options, range, &user_config);
        xml.extend(relay.map(further_peer_xml));
        let xml = CString::new(xml).map_err(|error| join_error(options, error))?;

        let id = match options.security {
            Some(_) => u32::from(options.domain),
            None => NEXT_INTERNAL_ID.fetch_add(1, Ordering::Relaxed),
        };
        // SAFETY: the text is read before the call returns.
        match check(unsafe { cyclors::dds_create_domain(id, xml.as_ptr()) }) {
            Ok(entity) => Ok(Self { id, entity }),
            Err(error) => Err(creation_error(options, &error, &user_config)),
        }
    }
}

impl Drop for CycloneDomain {
    fn drop(&mut self) {
        // SAFETY: we own the domain, and its participant is gone.
        unsafe { cyclors::dds_delete(self.entity) };
    }
}

/// Explains why Cyclone DDS has not created a domain.
fn creation_error(options: &DdsOptions, error: &CycloneError, user_config: &str) -> DdsError {
    let is_id_taken = *error == CycloneError::Code(DDS_RETCODE_PRECONDITION_NOT_MET);
    if is_id_taken && options.security.is_some() {
        let reason = "this process has a secured participant in it already".to_owned();
        let remedy = "use that one, or another process: there can be one of each domain";
        SecurityFault { reason, remedy }.in_domain(options.domain)
    } else if user_config.is_empty() {
        join_error(options, error)
    } else {
        join_error(options, format!("{error} (CYCLONEDDS_URI is set: is it valid?)"))
    }
}

pub(crate) fn join_error(options: &DdsOptions, reason: impl std::fmt::Display) -> DdsError {
    let port = rtps::first_port(options.domain);
    DdsError::Join { domain: options.domain, port, reason: reason.to_string() }
}

fn install_log_sink() {
    static INSTALLED: Once = Once::new();
    INSTALLED.call_once(|| {
        // SAFETY: the sink is a static function that needs no argument.
        unsafe { cyclors::dds_set_log_sink(Some(forward_log), std::ptr::null_mut()) }
    });
}

unsafe extern "C" fn forward_log(_argument: *mut c_void, data: *const dds_log_data_t) {
    // SAFETY: the record is valid for the length of the call.
    let record = unsafe { &*data };
    // SAFETY: its message is a C string.
    let message = unsafe { CStr::from_ptr(record.message) }.to_string_lossy();
    let message = message.trim_end();

    let is_error = record.priority & (DDS_LC_FATAL | DDS_LC_ERROR) != 0;
    if !is_error {
        tracing::warn!("Cyclone DDS: {message}");
        return;
    }
    // An error during one of our calls becomes part of that call's result instead.
    let is_captured = security::capture(message);
    if is_captured {
        return;
    }
    match unreachable_address(message) {
        Some(address) => report_unreachable(address),
        None => tracing::error!("Cyclone DDS: {message}"),
    }
}

/// The address in Cyclone's message about a datagram that it could not send.
fn unreachable_address(message: &str) -> Option<&str> {
    let (_, rest) = message.split_once("ddsi_udp_conn_write to udp/")?;
    rest.split(' ').next()
}

/// A link that is down, or an address that has changed, fails several datagrams a second. A log of
/// them all would wear out a flash card.
fn report_unreachable(address: &str) {
    static REPORTED_AT: Mutex<Option<Instant>> = Mutex::new(None);
    let mut reported_at = REPORTED_AT.lock();
    if reported_at.is_none_or(|at| at.elapsed() >= UNREACHABLE_REPORT_INTERVAL) {
        *reported_at = Some(Instant::now());
        tracing::warn!(
            "DDS cannot send to {address}: an interface is down, has another address now, or has \
             no route there (this is logged once an hour)"
        );
    }
}
