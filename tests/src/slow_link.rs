use std::io::{Read, Write};
use std::net::{Ipv4Addr, Shutdown, TcpListener, TcpStream};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use parking_lot::Mutex;

/// A TCP proxy between two sites with a bandwidth limit in each direction. It can stall and be cut.
pub struct SlowLink {
    port: u16,
    link: Arc<Link>,
}

struct Link {
    to: u16,
    rate: u64,
    carried: AtomicU64,
    breaks: AtomicU64,
    ended: AtomicBool,
    cut: AtomicBool,
    stalled: AtomicBool,
    open: Mutex<Vec<TcpStream>>,
}

impl SlowLink {
    /// Forwards to a local port.
    ///
    /// # Panics
    /// There is no free port.
    pub fn to(to: u16, rate: u64) -> Self {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).expect("a port is free");
        let port = listener.local_addr().expect("it is bound").port();
        let link = Arc::new(Link {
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
                for here in listener.incoming().map_while(Result::ok) {
                    if link.ended.load(Ordering::Relaxed) {
                        return;
                    }
                    link.join(here);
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
            self.link.close();
        }
    }
}

impl Drop for SlowLink {
    fn drop(&mut self) {
        self.link.ended.store(true, Ordering::Relaxed);
        self.link.close();
        // Wakes the listener.
        TcpStream::connect((Ipv4Addr::LOCALHOST, self.port)).ok();
    }
}

impl Link {
    fn close(&self) {
        self.open.lock().drain(..).for_each(|stream| drop(stream.shutdown(Shutdown::Both)));
    }

    fn join(self: &Arc<Self>, here: TcpStream) {
        let Ok(there) = TcpStream::connect((Ipv4Addr::LOCALHOST, self.to)) else { return };
        let mut open = self.open.lock();
        if self.cut.load(Ordering::Relaxed) {
            return;
        }
        for (from, to) in [(&here, &there), (&there, &here)] {
            let both = [from, to].map(|stream| stream.try_clone().expect("it is open"));
            open.push(from.try_clone().expect("it is open"));
            let link = self.clone();
            std::thread::spawn(move || link.carry(both));
        }
    }

    fn carry(&self, [mut from, mut to]: [TcpStream; 2]) {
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
