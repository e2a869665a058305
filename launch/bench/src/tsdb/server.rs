//! A running database: a process with its own folder.

use std::fs::File;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::{Child, Stdio};
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use rustix::process::{Pid, Signal, kill_process};

use super::client::Client;
use super::database::{Database, Request};
use super::{Programs, fail, interrupted};
use crate::{BenchError, disk, usage};

const START_TIMEOUT: Duration = Duration::from_secs(60);

/// How long one may take until its files stop changing.
const SETTLE_TIMEOUT: Duration = Duration::from_secs(3600);

// An error quotes the end of a log, or the beginning of a response.
const QUOTED_LOG_BYTES: usize = 2000;
const QUOTED_RESPONSE_BYTES: usize = 300;

pub struct TimedResponse {
    /// The time until the last byte.
    pub ms: f64,
    pub body: Vec<u8>,
}

/// A database that runs. It is killed when dropped.
pub struct Server {
    pub database: Database,
    process: Child,
    address: SocketAddr,
    dir: PathBuf,
    clients: Vec<Client>,
}

impl Server {
    /// Starts a database in a new folder below `scratch`.
    pub fn start(
        database: Database,
        programs: &Programs<'_>,
        scratch: &Path,
        clients: usize,
        stop: &AtomicBool,
    ) -> Result<Self, BenchError> {
        Self::start_with(database, database.name(), &[], programs, scratch, clients, stop)
    }

    /// Starts a database in the folder `name`, with more options. It is ready once it accepts a
    /// write.
    pub fn start_with(
        database: Database,
        name: &str,
        options: &[&str],
        programs: &Programs<'_>,
        scratch: &Path,
        clients: usize,
        stop: &AtomicBool,
    ) -> Result<Self, BenchError> {
        let dir = scratch.join(name);
        let log = scratch.join(format!("{name}.log"));
        let port = crate::port::free_port().map_err(fail)?;
        std::fs::create_dir_all(&dir).map_err(fail)?;
        let file = File::create(&log).map_err(fail)?;

        let mut command = database.command(programs, &dir, port);
        command.args(options);
        command.stdin(Stdio::null()).stdout(file.try_clone().map_err(fail)?).stderr(file);
        let process = command.spawn().map_err(fail)?;

        let address = ([127, 0, 0, 1], port).into();
        let clients = (0..clients).map(|_| Client::new(address)).collect();
        let mut server = Self { database, process, address, dir, clients };
        server.await_ready(&log, stop)?;
        Ok(server)
    }

    fn await_ready(&mut self, log: &Path, stop: &AtomicBool) -> Result<(), BenchError> {
        let deadline = Instant::now() + START_TIMEOUT;
        while self.prepare_for_writes().is_err() {
            interrupted(stop)?;
            let has_ended = self.process.try_wait().map_err(fail)?.is_some();
            if has_ended || Instant::now() > deadline {
                let log = std::fs::read(log).unwrap_or_default();
                let tail =
                    String::from_utf8_lossy(&log[log.len().saturating_sub(QUOTED_LOG_BYTES)..]);
                let name = self.database.name();
                return Err(fail(format!("{name} does not start; its output: {}", tail.trim())));
            }
            std::thread::sleep(Duration::from_millis(50));
        }
        Ok(())
    }

    fn prepare_for_writes(&mut self) -> Result<(), BenchError> {
        self.get(self.database.health_path(), &[])?;
        if let Some((path, params)) = self.database.preparation() {
            let response = self.clients[0].post(path, &params, b"").map_err(fail)?;
            body_of(self.database, path, response)?;
        }
        Ok(())
    }

    /// Returns the id of the process.
    pub fn process(&self) -> u32 {
        self.process.id()
    }

    pub fn address(&self) -> SocketAddr {
        self.address
    }

    pub fn suspend(&self) -> Result<(), BenchError> {
        kill_process(Pid::from_child(&self.process), Signal::STOP).map_err(fail)
    }

    pub fn resume(&self) -> Result<(), BenchError> {
        kill_process(Pid::from_child(&self.process), Signal::CONT).map_err(fail)
    }

    /// Writes batches of lines over all connections; returns once the last one is acknowledged.
    pub fn write(&mut self, batches: &[Vec<u8>]) -> Result<(), BenchError> {
        self.post("/write", self.database.writes_to(), batches)
    }

    /// Posts batches of any format. Each connection takes the next one as soon as it is free.
    pub fn post(
        &mut self,
        path: &str,
        params: &[(&str, &str)],
        batches: &[Vec<u8>],
    ) -> Result<(), BenchError> {
        let next = AtomicUsize::new(0);
        let database = self.database;
        let work = |client: &mut Client| {
            while let Some(batch) = batches.get(next.fetch_add(1, Ordering::Relaxed)) {
                let response = client.post(path, params, batch).map_err(fail)?;
                body_of(database, path, response)?;
            }
            Ok(())
        };
        std::thread::scope(|scope| {
            let threads: Vec<_> =
                self.clients.iter_mut().map(|client| scope.spawn(|| work(client))).collect();
            let mut results = threads.into_iter().map(|thread| thread.join());
            results.try_for_each(|result| result.map_err(|_| fail("a client panicked"))?)
        })
    }

    pub fn query(&mut self, (path, params): &Request) -> Result<TimedResponse, BenchError> {
        let start = Instant::now();
        let body = self.get(path, params)?;
        Ok(TimedResponse { ms: start.elapsed().as_secs_f64() * 1e3, body })
    }

    fn get(&mut self, path: &str, params: &[(&str, String)]) -> Result<Vec<u8>, BenchError> {
        let response = self.clients[0].get(path, params).map_err(fail)?;
        body_of(self.database, path, response)
    }

    /// Returns once compaction has ended: no file has appeared, vanished or grown for `rest`.
    pub fn settle(&mut self, rest: Duration, stop: &AtomicBool) -> Result<(), BenchError> {
        if self.database == Database::VictoriaMetrics {
            self.get("/internal/force_flush", &[])?;
            // It responds at once and merges in the background.
            self.get("/internal/force_merge", &[])?;
        }

        let begun = Instant::now();
        let mut last_change = begun;
        let mut last_files = Vec::new();
        while last_change.elapsed() < rest {
            interrupted(stop)?;
            if begun.elapsed() > SETTLE_TIMEOUT {
                return Err(fail(format!("{} does not settle", self.database.name())));
            }
            let files = disk::files(&self.dir);
            if files != last_files {
                last_change = Instant::now();
                last_files = files;
            }
            std::thread::sleep(Duration::from_millis(200));
        }
        Ok(())
    }

    pub fn disk_bytes(&self) -> u64 {
        disk::size(&self.dir)
    }

    pub fn cpu_seconds(&self) -> Result<f64, BenchError> {
        usage::cpu_seconds(self.process()).map_err(fail)
    }

    pub fn memory(&self) -> Result<usage::ResidentMemory, BenchError> {
        usage::memory(self.process()).map_err(fail)
    }
}

impl Drop for Server {
    /// The server's data is thrown away, so it does not need a clean shutdown.
    fn drop(&mut self) {
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}

/// The body of a successful response.
fn body_of(
    database: Database,
    path: &str,
    (status, body): (u16, Vec<u8>),
) -> Result<Vec<u8>, BenchError> {
    if (200..300).contains(&status) {
        return Ok(body);
    }
    Err(fail(format!("{} answers {path} with {status}: {}", database.name(), excerpt(&body))))
}

/// Returns as much of a response as an error quotes.
pub fn excerpt(body: &[u8]) -> String {
    String::from_utf8_lossy(&body[..body.len().min(QUOTED_RESPONSE_BYTES)]).into_owned()
}
