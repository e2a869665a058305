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

    /// The same with a folder's name and more options. It is ready once it accepts a write.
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
        let deadline = Instant::now() + START_TIMEOUT;
        while !server.is_ready() {
            interrupted(stop)?;
            let ended = server.process.try_wait().map_err(fail)?.is_some();
            if ended || Instant::now() > deadline {
                let words = std::fs::read(&log).unwrap_or_default();
                let words = String::from_utf8_lossy(&words[words.len().saturating_sub(2000)..]);
                let name = database.name();
                return Err(fail(format!("{name} does not start; its output: {}", words.trim())));
            }
            std::thread::sleep(Duration::from_millis(50));
        }
        Ok(server)
    }

    fn is_ready(&mut self) -> bool {
        let database = self.database;
        let greeted = self.get(database.health_path(), &[]).is_ok();
        greeted
            && database.preparation().is_none_or(|(path, params)| {
                let result = self.clients[0].post(path, &params, b"").map_err(fail);
                result.and_then(|result| body_of(database, path, result)).is_ok()
            })
    }

    /// Its pid.
    pub fn process(&self) -> u32 {
        self.process.id()
    }

    pub fn address(&self) -> SocketAddr {
        self.address
    }

    /// Suspends or resumes the process.
    pub fn pause(&self, stopped: bool) -> Result<(), BenchError> {
        let signal = if stopped { Signal::STOP } else { Signal::CONT };
        kill_process(Pid::from_child(&self.process), signal).map_err(fail)
    }

    /// Writes batches of lines over all connections; returns once the last one is acknowledged.
    pub fn write(&mut self, batches: &[Vec<u8>]) -> Result<(), BenchError> {
        self.post("/write", self.database.writes_to(), batches)
    }

    /// The same with any format.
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
                let result = client.post(path, params, batch).map_err(fail)?;
                body_of(database, path, result)?;
            }
            Ok(())
        };
        std::thread::scope(|scope| {
            let threads: Vec<_> =
                self.clients.iter_mut().map(|client| scope.spawn(|| work(client))).collect();
            let mut ends = threads.into_iter().map(|thread| thread.join());
            ends.try_for_each(|end| end.map_err(|_| fail("a client panicked"))?)
        })
    }

    /// Runs a query; returns the milliseconds until the last byte, and the response body.
    pub fn query(&mut self, (path, params): &Request) -> Result<(f64, Vec<u8>), BenchError> {
        let start = Instant::now();
        let body = self.get(path, params)?;
        Ok((start.elapsed().as_secs_f64() * 1e3, body))
    }

    fn get(&mut self, path: &str, params: &[(&str, String)]) -> Result<Vec<u8>, BenchError> {
        let result = self.clients[0].get(path, params).map_err(fail)?;
        body_of(self.database, path, result)
    }

    /// Returns once compaction has ended: no file has appeared, vanished or grown for `rest`.
    pub fn settle(&mut self, rest: Duration, stop: &AtomicBool) -> Result<(), BenchError> {
        if self.database == Database::VictoriaMetrics {
            self.get("/internal/force_flush", &[])?;
            // It responds at once and merges in the background.
            self.get("/internal/force_merge", &[])?;
        }
        let (begun, mut since, mut last) = (Instant::now(), Instant::now(), Vec::new());
        while since.elapsed() < rest {
            interrupted(stop)?;
            if begun.elapsed() > SETTLE_TIMEOUT {
                return Err(fail(format!("{} does not settle", self.database.name())));
            }
            let now = disk::files(&self.dir);
            if now != last {
                (since, last) = (Instant::now(), now);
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

    /// Its current and peak memory in MiB.
    pub fn memory(&self) -> Result<[f64; 2], BenchError> {
        usage::memory(self.process()).map_err(fail)
    }
}

impl Drop for Server {
    /// Kills it and deletes its folder: nothing needs a clean shutdown.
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
    let words = String::from_utf8_lossy(&body[..body.len().min(300)]).into_owned();
    Err(fail(format!("{} answers {path} with {status}: {words}", database.name())))
}
