//! The queue of replies to a Unix socket client.
//!
//! A client need not read its replies, so sending never blocks and the queue is bounded.

use std::collections::VecDeque;
use std::os::fd::BorrowedFd;

use rustix::io::Errno;
use rustix::net::{SendFlags, send};

use super::SocketKind;
use crate::stats::EndpointStats;

/// Once the queue has this size, further replies are dropped.
const MAX_QUEUE_BYTES: usize = 64 << 10;

pub(super) struct ReplyQueue {
    kind: SocketKind,
    /// The encoded replies, one after the other.
    bytes: Vec<u8>,
    /// How much of `bytes` has been sent.
    sent: usize,
    /// Where each unsent reply ends in `bytes`, if each is a packet. It stays empty for a stream.
    packet_ends: VecDeque<usize>,
}

impl ReplyQueue {
    pub fn new(kind: SocketKind) -> Self {
        Self { kind, bytes: Vec::new(), sent: 0, packet_ends: VecDeque::new() }
    }

    pub fn is_empty(&self) -> bool {
        self.bytes.is_empty()
    }

    /// Queues the reply that `encode` appends, or counts it as dropped if the queue is full.
    pub fn add(&mut self, stats: &EndpointStats, encode: impl FnOnce(&mut Vec<u8>)) {
        if self.bytes.len() >= MAX_QUEUE_BYTES {
            EndpointStats::add(&stats.replies_dropped, 1);
            return;
        }
        encode(&mut self.bytes);
        if self.kind == SocketKind::Packets {
            self.packet_ends.push_back(self.bytes.len());
        }
    }

    /// Sends as much as the socket takes without blocking.
    pub fn send(&mut self, fd: BorrowedFd<'_>) {
        while self.sent < self.bytes.len() {
            let end = self.packet_ends.front().copied().unwrap_or(self.bytes.len());
            match send(fd, &self.bytes[self.sent..end], SendFlags::DONTWAIT | SendFlags::NOSIGNAL) {
                Ok(count) => {
                    self.sent += count;
                    // A packet is sent whole or not at all.
                    self.packet_ends.pop_front();
                }
                Err(Errno::AGAIN) => break,
                Err(Errno::INTR) => {}
                // The client may have closed only its reading side. Its replies are discarded, but
                // what it sends still counts.
                Err(_) => self.sent = self.bytes.len(),
            }
        }
        self.reclaim_space();
    }

    fn reclaim_space(&mut self) {
        if self.sent == self.bytes.len() {
            self.bytes.clear();
            self.packet_ends.clear();
            self.sent = 0;
        } else if self.kind == SocketKind::Stream && self.sent > MAX_QUEUE_BYTES / 2 {
            // With packets, moving the bytes would invalidate `packet_ends`.
            self.bytes.drain(..self.sent);
            self.sent = 0;
        }
    }
}
