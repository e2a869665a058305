//! Notices when a participant misses others, because their network has appeared after its start.
//!
//! Both DDS backends choose their interfaces once. So a participant has to be replaced in order to
//! use a cable that is plugged in later, or a new address. That has a cost, and modems and container
//! bridges come and go all the time. An interface therefore counts as *missed* only once a
//! participant of the domain has announced itself there. Without multicast that cannot be heard, so
//! then each new interface counts.
//!
//! The other host may have started before the network too, and be listening likewise. So each also
//! sends *probes*: messages of DDS without content, which only such a listener heeds.

use std::io;
use std::net::{SocketAddr, SocketAddrV4, UdpSocket};
use std::os::fd::OwnedFd;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};

use parking_lot::Mutex;
use rustix::event::{EventfdFlags, PollFd, PollFlags, Timespec, eventfd, poll};
use rustix::net::netlink::SocketAddrNetlink;
use rustix::net::{AddressFamily, SocketFlags, SocketType, bind, socket_with, sockopt};
use tidewire_transport::Prefix;
use tidewire_transport::rtps::{self, MULTICAST_GROUP};

use super::Waker;
use super::interfaces::{self, InterfaceAddress, InterfaceChoice};

// The kernel's news of links and of IPv4 addresses: see rtnetlink(7).
const RTMGRP_LINK: u32 = 0x01;
const RTMGRP_IPV4_IFADDR: u32 = 0x10;

const SOCKET_FLAGS: SocketFlags = SocketFlags::CLOEXEC.union(SocketFlags::NONBLOCK);

/// Each message of DDS begins so.
const RTPS_MAGIC: [u8; 4] = *b"RTPS";

/// A switch may forward nothing for half a minute after the carrier, so probes are repeated. Their
/// pause doubles, since they may go to a modem for ever.
const FIRST_PROBE_PAUSE: Duration = Duration::from_secs(1);
const MAX_PROBE_PAUSE: Duration = Duration::from_secs(60);

/// Where a participant looks for others.
#[derive(Clone)]
pub(crate) struct Reach {
    pub domain: u16,
    pub choice: InterfaceChoice,
    /// What the choice gave at the participant's start.
    pub interfaces: Vec<InterfaceAddress>,
    pub uses_multicast: bool,
    pub has_remote_peers: bool,
}

impl Reach {
    /// Whether a new interface could lead to further participants.
    fn can_grow(&self) -> bool {
        !self.choice.keeps_to_loopback() && (self.uses_multicast || self.has_remote_peers)
    }

    fn new_interfaces(&self) -> Vec<InterfaceAddress> {
        let mut current = self.choice.current();
        current.retain(|interface| !self.interfaces.iter().any(|used| used.is_same(interface)));
        current
    }
}

impl std::fmt::Display for Reach {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let means = match (self.uses_multicast, self.has_remote_peers) {
            (true, false) => "by multicast",
            (true, true) => "by multicast and at its peers",
            (false, true) => "at its peers",
            (false, false) => return write!(formatter, "on this host only"),
        };
        write!(formatter, "{means} on {}", interfaces::list(&self.interfaces))
    }
}

struct Findings {
    /// The interface that is missed, until the participant's owner has taken it.
    missed: Mutex<Option<String>>,
    has_missed: AtomicBool,
    /// Whether that owner replaces the participant. Otherwise the user is warned.
    is_followed: AtomicBool,
    /// An eventfd that ends the thread.
    stop: OwnedFd,
}

/// The thread, which sleeps until the kernel has news. It is stopped and joined on drop.
pub(crate) struct NetworkWatch {
    findings: Arc<Findings>,
    thread: Option<JoinHandle<()>>,
}

impl NetworkWatch {
    /// Returns `None` if there is nothing to watch. `waker` is used when an interface is missed.
    pub fn start(reach: Reach, waker: Waker) -> io::Result<Option<Self>> {
        if !reach.can_grow() {
            return Ok(None);
        }
        let news = socket_with(AddressFamily::NETLINK, SocketType::RAW, SOCKET_FLAGS, None)?;
        bind(&news, &SocketAddrNetlink::new(0, RTMGRP_LINK | RTMGRP_IPV4_IFADDR))?;
        let findings = Arc::new(Findings {
            missed: Mutex::default(),
            has_missed: AtomicBool::new(false),
            is_followed: AtomicBool::new(false),
            stop: eventfd(0, EventfdFlags::CLOEXEC)?,
        });

        let thread = std::thread::Builder::new().name("tidewire-net".into()).spawn({
            let findings = findings.clone();
            move || {
                if let Some(interface) = await_missed(&reach, &news, &findings.stop) {
                    findings.report(&interface, reach.domain);
                    waker.wake();
                }
            }
        })?;
        Ok(Some(Self { findings, thread: Some(thread) }))
    }

    /// The interface that is missed, once. From the first call on, the user is not warned.
    pub fn take_missed(&self) -> Option<String> {
        let findings = &self.findings;
        findings.is_followed.store(true, Ordering::Relaxed);
        if !findings.has_missed.load(Ordering::Acquire) {
            return None;
        }
        findings.missed.lock().take()
    }
}

impl Drop for NetworkWatch {
    fn drop(&mut self) {
        // A counter that is written once cannot be full.
        let _ = rustix::io::write(&self.findings.stop, &1u64.to_ne_bytes());
        if let Some(thread) = self.thread.take() {
            let _ = thread.join();
        }
    }
}

impl Findings {
    fn report(&self, interface: &InterfaceAddress, domain: u16) {
        if !self.is_followed.load(Ordering::Relaxed) {
            tracing::warn!(
                "the network interface {interface} came up after this program, which does not reach \
                 domain {domain} there: start it again"
            );
        }
        *self.missed.lock() = Some(interface.to_string());
        self.has_missed.store(true, Ordering::Release);
    }
}

/// Sleeps until an interface is missed. Returns `None` once `stop` is readable.
fn await_missed(reach: &Reach, news: &OwnedFd, stop: &OwnedFd) -> Option<InterfaceAddress> {
    loop {
        // What the news say does not matter, since the interfaces are listed afterwards.
        while rustix::io::read(news, &mut [0; 1]).is_ok() {}
        let mut candidates = reach.new_interfaces();
        // With no means to listen, replacing the participant is the safe side.
        let Ok(listener) = listen(reach, &candidates) else { return candidates.pop() };

        let mut probes = Probes { due: Instant::now(), pause: FIRST_PROBE_PAUSE };
        loop {
            let timeout = probes.send_if_due(reach.domain, &candidates);
            let mut sources =
                vec![PollFd::new(stop, PollFlags::IN), PollFd::new(news, PollFlags::IN)];
            sources.extend(listener.iter().map(|socket| PollFd::new(socket, PollFlags::IN)));
            // After a signal, no source has events.
            let _ = poll(&mut sources, timeout.as_ref());
            if !sources[0].revents().is_empty() {
                return None;
            }
            if !sources[1].revents().is_empty() {
                break;
            }
            if let Some(heard) = listener.as_ref().and_then(|socket| hear(socket, &candidates)) {
                return Some(heard.clone());
            }
        }
    }
}

struct Probes {
    due: Instant,
    pause: Duration,
}

impl Probes {
    /// Returns the time until the next probe, if there is to be one.
    fn send_if_due(&mut self, domain: u16, candidates: &[InterfaceAddress]) -> Option<Timespec> {
        if candidates.is_empty() {
            return None;
        }
        let now = Instant::now();
        if now >= self.due {
            let probe = rtps::header(1, &Prefix::default());
            for interface in candidates {
                if let Err(error) = rtps::multicast(interface.address, domain, &probe) {
                    tracing::debug!(%interface, %error, "cannot probe for other participants");
                }
            }
            self.due = now + self.pause;
            self.pause = MAX_PROBE_PAUSE.min(2 * self.pause);
        }
        Timespec::try_from(self.due - now).ok()
    }
}

/// A socket that gets the announcements of participants on these interfaces, if there are any.
fn listen(reach: &Reach, candidates: &[InterfaceAddress]) -> io::Result<Option<UdpSocket>> {
    if candidates.is_empty() {
        return Ok(None);
    }
    if reach.has_remote_peers || candidates.iter().any(InterfaceAddress::is_loopback) {
        return Err(io::ErrorKind::Unsupported.into());
    }

    let socket = socket_with(AddressFamily::INET, SocketType::DGRAM, SOCKET_FLAGS, None)?;
    sockopt::set_socket_reuseaddr(&socket, true)?;
    let port = u16::try_from(rtps::first_port(reach.domain)).map_err(io::Error::other)?;
    bind(&socket, &SocketAddrV4::new(MULTICAST_GROUP, port))?;
    let socket = UdpSocket::from(socket);
    for interface in candidates {
        // This fails for a second address of an interface, and for one that has just gone.
        let _ = socket.join_multicast_v4(&MULTICAST_GROUP, &interface.address);
    }
    Ok(Some(socket))
}

/// Takes one datagram, and returns the interface on which another host has sent it.
fn hear<'a>(
    socket: &UdpSocket,
    candidates: &'a [InterfaceAddress],
) -> Option<&'a InterfaceAddress> {
    let mut magic = [0; RTPS_MAGIC.len()];
    let (_, SocketAddr::V4(sender)) = socket.recv_from(&mut magic).ok()? else { return None };
    if magic != RTPS_MAGIC {
        return None;
    }
    // The socket also gets what arrives on the interfaces that other sockets have joined.
    candidates.iter().find(|interface| interface.is_neighbour(*sender.ip()))
}
