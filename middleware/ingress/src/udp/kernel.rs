//! The two receive methods that go through the kernel's network stack and need no privileges.
//!
//! [`BlockingReceiver`] takes one datagram with each system call. [`BatchReceiver`] takes many, and
//! busy-polls before it sleeps. AF_XDP waits in the same way, with [`spin`] and [`wait_readable`].

use std::io;
use std::mem::MaybeUninit;
use std::net::{Ipv4Addr, SocketAddr, SocketAddrV4, UdpSocket};
use std::os::fd::{AsFd, AsRawFd};
use std::time::{Duration, Instant};

use rustix::event::{PollFd, PollFlags, Timespec, poll};

use super::socket::dropped_datagrams;
use super::{Datagram, DatagramSource};

/// The largest payload of UDP over IPv4: 65,535 bytes less both headers.
const MAX_DATAGRAM_BYTES: usize = 65_507;

/// The most datagrams that one call of `recvmmsg` returns.
const BATCH_SIZE: usize = 32;

/// How long a receiver busy-polls before it sleeps.
pub(super) const SPIN_TIME: Duration = Duration::from_micros(50);

/// Waits until there is something to read. Returns false after `timeout` or a signal.
pub(super) fn wait_readable(fds: &mut [PollFd<'_>], timeout: Duration) -> io::Result<bool> {
    let timeout = Timespec {
        tv_sec: timeout.as_secs().try_into().unwrap_or(i64::MAX),
        tv_nsec: timeout.subsec_nanos().into(),
    };
    match poll(fds, Some(&timeout)) {
        Ok(count) => Ok(count > 0),
        Err(rustix::io::Errno::INTR) => Ok(false),
        Err(error) => Err(error.into()),
    }
}

/// Sleeps in `recv` for each datagram.
pub(super) struct BlockingReceiver {
    socket: UdpSocket,
    /// The read timeout that the socket has, so that it is set again only when it changes.
    timeout: Duration,
    buffer: Vec<u8>,
}

impl BlockingReceiver {
    pub fn new(socket: UdpSocket) -> io::Result<Self> {
        let timeout = Duration::from_millis(100);
        socket.set_read_timeout(Some(timeout))?;
        Ok(Self { socket, timeout, buffer: vec![0; MAX_DATAGRAM_BYTES] })
    }
}

impl DatagramSource for BlockingReceiver {
    fn receive(
        &mut self,
        timeout: Duration,
        take: &mut dyn FnMut(Datagram<'_>),
    ) -> io::Result<usize> {
        // To the kernel, a timeout of zero would mean none.
        let timeout = timeout.max(Duration::from_micros(1));
        if timeout != self.timeout {
            self.socket.set_read_timeout(Some(timeout))?;
            self.timeout = timeout;
        }

        match self.socket.recv_from(&mut self.buffer) {
            Ok((count, SocketAddr::V4(source))) => {
                take(Datagram { source, bytes: &self.buffer[..count] });
                Ok(1)
            }
            Ok((_, SocketAddr::V6(_))) => Ok(0),
            Err(error) => ignore_transient(error),
        }
    }

    fn dropped(&self) -> u64 {
        dropped_datagrams(&self.socket)
    }
}

/// Turns an error after which the socket still works into a count of 0 datagrams.
fn ignore_transient(error: io::Error) -> io::Result<usize> {
    match error.kind() {
        // A stray ICMP error also ends a receive.
        io::ErrorKind::WouldBlock
        | io::ErrorKind::TimedOut
        | io::ErrorKind::Interrupted
        | io::ErrorKind::ConnectionRefused => Ok(0),
        _ => Err(error),
    }
}

/// Busy-polls for [`SPIN_TIME`], or `timeout` if shorter. Returns the number of datagrams.
pub(super) fn spin(
    timeout: Duration,
    mut receive_once: impl FnMut() -> io::Result<usize>,
) -> io::Result<usize> {
    let start = Instant::now();
    loop {
        let count = receive_once()?;
        if count > 0 || start.elapsed() >= SPIN_TIME.min(timeout) {
            return Ok(count);
        }
        std::hint::spin_loop();
    }
}

/// Receives with `recvmmsg`, which it busy-polls for a while before it sleeps.
pub(super) struct BatchReceiver {
    socket: UdpSocket,
    buffers: Box<[[u8; MAX_DATAGRAM_BYTES]]>,
}

impl BatchReceiver {
    pub fn new(socket: UdpSocket) -> Self {
        let spin_micros = SPIN_TIME.as_micros() as libc::c_int;
        // The kernel then polls the driver itself; a refusal (no driver, no privileges) changes
        // nothing.
        let _ = crate::sockopt::set(&socket, libc::SOL_SOCKET, libc::SO_BUSY_POLL, &spin_micros);
        Self { socket, buffers: vec![[0; MAX_DATAGRAM_BYTES]; BATCH_SIZE].into_boxed_slice() }
    }

    /// Calls `take` for up to [`BATCH_SIZE`] datagrams, without waiting. Returns their number.
    pub fn receive_batch(&mut self, take: &mut dyn FnMut(Datagram<'_>)) -> io::Result<usize> {
        // Each message header points to a place for the sender and, through an iovec, to a buffer.
        let mut senders = [const { MaybeUninit::<libc::sockaddr_in>::zeroed() }; BATCH_SIZE];
        let unset = libc::iovec { iov_base: std::ptr::null_mut(), iov_len: MAX_DATAGRAM_BYTES };
        let mut iovecs = [unset; BATCH_SIZE];
        for (iovec, buffer) in iovecs.iter_mut().zip(&mut self.buffers) {
            iovec.iov_base = buffer.as_mut_ptr().cast();
        }
        let mut messages: [libc::mmsghdr; BATCH_SIZE] = std::array::from_fn(|index| {
            // SAFETY: all of its fields are numbers and pointers, for which zero is a value.
            let mut message: libc::mmsghdr = unsafe { MaybeUninit::zeroed().assume_init() };
            message.msg_hdr.msg_name = senders[index].as_mut_ptr().cast();
            message.msg_hdr.msg_namelen = size_of::<libc::sockaddr_in>() as libc::socklen_t;
            message.msg_hdr.msg_iov = &raw mut iovecs[index];
            message.msg_hdr.msg_iovlen = 1;
            message
        });

        // SAFETY: each of the `BATCH_SIZE` messages points to an address and a buffer of the
        // lengths given, which live until the call returns; the kernel writes to them and to
        // `messages` only.
        let count = unsafe {
            libc::recvmmsg(
                self.socket.as_raw_fd(),
                messages.as_mut_ptr(),
                BATCH_SIZE as libc::c_uint,
                libc::MSG_DONTWAIT,
                std::ptr::null_mut(),
            )
        };
        let Ok(count) = usize::try_from(count) else {
            return ignore_transient(io::Error::last_os_error());
        };

        for ((message, sender), buffer) in
            messages.iter().zip(&senders).zip(&self.buffers).take(count)
        {
            // SAFETY: it was zeroed, so it is a value whatever the kernel wrote.
            let sender = unsafe { sender.assume_init_ref() };
            let length = (message.msg_len as usize).min(MAX_DATAGRAM_BYTES);
            take(Datagram { source: to_socket_address(sender), bytes: &buffer[..length] });
        }
        Ok(count)
    }

    pub fn socket(&self) -> &UdpSocket {
        &self.socket
    }
}

impl DatagramSource for BatchReceiver {
    fn receive(
        &mut self,
        timeout: Duration,
        take: &mut dyn FnMut(Datagram<'_>),
    ) -> io::Result<usize> {
        let count = spin(timeout, || self.receive_batch(take))?;
        if count > 0 {
            return Ok(count);
        }

        let mut fds = [PollFd::from_borrowed_fd(self.socket.as_fd(), PollFlags::IN)];
        if wait_readable(&mut fds, timeout.saturating_sub(SPIN_TIME))? {
            self.receive_batch(take)
        } else {
            Ok(0)
        }
    }

    fn dropped(&self) -> u64 {
        dropped_datagrams(&self.socket)
    }
}

fn to_socket_address(address: &libc::sockaddr_in) -> SocketAddrV4 {
    let ip = Ipv4Addr::from_bits(u32::from_be(address.sin_addr.s_addr));
    SocketAddrV4::new(ip, u16::from_be(address.sin_port))
}
