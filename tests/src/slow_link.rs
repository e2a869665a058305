//! A slow and unreliable connection between two local processes, which needs no privileges.

use std::io::{Read, Write};
use std::net::{Ipv4Addr, Shutdown, TcpListener, TcpStream};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use parking_lot::Mutex;

/// A TCP proxy between two sites with a bandwidth limit in each direction. It can stall and be cut.
pub struct SlowLink {
    port: u16,
    link: Arc<LinkState>,
}

/// What a [`SlowLink`] shares with its threads.
struct LinkState {
    /// The port to forward to.
    to: u16,
    /// The limit in bytes a second, for each connection and direction.
    rate: u64,
    carried: AtomicU64,
    breaks: AtomicU64,
    /// The `SlowLink` was dropped.
    ended: AtomicBool,
    cut: AtomicBool,
    stalled: AtomicBool,
    /// Both sockets of each connection, so that a cut can shut them down.
    open: Mutex<Vec<TcpStream>>,
}

impl SlowLink {
    /// Forwards to the local port `to`, at `rate` bytes a second.
    ///
    /// # Panics
    /// There is no free port.
    pub fn to(to: u16, rate: u64) -> Self {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).expect("a port is free");
        let port = listener.local_addr().expect("it is bound").port();
        let link = Arc::new(LinkState {
            to,
            rate,
            carried: AtomicU64::default(),
            breaks: AtomicU64::default(),
            ended: AtomicBool::default(),
            cut: AtomicBool::default(),
            stalled: AtomicBool::default(),
            open: Mutex::default(),
        });

        std::thread::spawn({
            let link = link.clone();
            move || {
                for client in listener.incoming().map_while(Result::ok) {
                    if link.ended.load(Ordering::Relaxed) {
                        return;
                    }
                    link.connect(client);
                }
            }
        });
        Self { port, link }
    }

    /// Where to connect to.
    pub fn port(&self) -> u16 {
        self.port
    }

    /// Bytes that have crossed, both ways.
    pub fn carried(&self) -> u64 {
        self.link.carried.load(Ordering::Relaxed)
    }

    /// How often one of the sites has closed a connection.
    pub fn breaks(&self) -> u64 {
        self.link.breaks.load(Ordering::Relaxed)
    }

    /// Silently stops forwarding, or resumes.
    pub fn stall(&self, stalled: bool) {
        self.link.stalled.store(stalled, Ordering::Relaxed);
    }

    /// Closes all connections and refuses new ones, or accepts them again.
    pub fn cut(&self, cut: bool) {
        self.link.cut.store(cut, Ordering::Relaxed);
        if cut {
            self.link.close_connections();
        }
    }
}

impl Drop for SlowLink {
    fn drop(&mut self) {
        self.link.ended.store(true, Ordering::Relaxed);
        self.link.close_connections();
        // Wakes the listener.
        TcpStream::connect((Ipv4Addr::LOCALHOST, self.port)).ok();
    }
}

impl LinkState {
    fn close_connections(&self) {
        for stream in self.open.lock().drain(..) {
            stream.shutdown(Shutdown::Both).ok();
        }
    }

    /// Connects a client to the server, with a thread for each direction.
    fn connect(self: &Arc<Self>, client: TcpStream) {
        let Ok(server) = TcpStream::connect((Ipv4Addr::LOCALHOST, self.to)) else { return };
        // The flag is read under the lock, so that a cut either refuses this connection or closes
        // it.
        let mut open = self.open.lock();
        if self.cut.load(Ordering::Relaxed) {
            return;
        }

        for (from, to) in [(&client, &server), (&server, &client)] {
            let both = [from, to].map(|stream| stream.try_clone().expect("it is open"));
            open.push(from.try_clone().expect("it is open"));
            let link = self.clone();
            std::thread::spawn(move || link.forward(both));
        }
    }

    /// Copies one direction until either side closes.
    fn forward(&self, [mut from, mut to]: [TcpStream; 2]) {
        let mut part = vec![0; 16 << 10];
        while let Ok(size @ 1..) = from.read(&mut part) {
            std::thread::sleep(Duration::from_secs(size as u64) / self.rate as u32);
            while self.stalled.load(Ordering::Relaxed) && !self.ended.load(Ordering::Relaxed) {
                std::thread::sleep(Duration::from_millis(10));
            }
            if to.write_all(&part[..size]).is_err() {
                break;
            }
            self.carried.fetch_add(size as u64, Ordering::Relaxed);
        }

        if !self.cut.load(Ordering::Relaxed) && !self.ended.load(Ordering::Relaxed) {
            self.breaks.fetch_add(1, Ordering::Relaxed);
        }
        for stream in [from, to] {
            stream.shutdown(Shutdown::Both).ok();
        }
    }
}
