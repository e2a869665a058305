//! Simulates two networked hosts in one process, for the tests and benchmarks of UDP.
//!
//! Each host is a thread with a network namespace of its own, and a veth pair joins the two.
//!
//! ```no_run
//! use std::net::UdpSocket;
//! use tidewire_ingress::{testing::Pair, udp::{self, UdpOptions}};
//!
//! let pair = Pair::new()?; // takes root, and the program `ip`
//! let mut receiver =
//!     pair.here.run(|| udp::open(&UdpOptions::at("10.9.0.1:7500".parse().unwrap())).unwrap());
//! let sender = pair.there.run(|| UdpSocket::bind("10.9.0.2:0").unwrap());
//! sender.send_to(b"hello", "10.9.0.1:7500").unwrap();
//! receiver.receive(std::time::Duration::from_secs(1), |datagram| println!("{datagram:?}")).unwrap();
//! # Ok::<(), String>(())
//! ```

use std::path::PathBuf;
use std::process::Command;
use std::sync::mpsc::{Sender, channel};

type HostJob = Box<dyn FnOnce() + Send>;

/// A thread in a network namespace of its own.
pub struct Host {
    jobs: Sender<HostJob>,
    namespace: PathBuf,
}

impl Host {
    fn new() -> Result<Self, HostError> {
        let (jobs, job_receiver) = channel::<HostJob>();
        let (namespace_sender, namespace_receiver) = channel();
        std::thread::spawn(move || {
            // This cannot fail, since the creating thread waits for it.
            let _ = namespace_sender.send(enter_new_namespace());
            for job in job_receiver {
                job();
            }
        });

        let entered = namespace_receiver.recv().map_err(|_| HostError::ThreadEnded)?;
        Ok(Self { jobs, namespace: entered.map_err(HostError::NoNamespace)? })
    }

    /// Runs `job` in the namespace; sockets and threads it makes stay there.
    ///
    /// # Panics
    /// The job panics.
    pub fn run<T: Send + 'static>(&self, job: impl FnOnce() -> T + Send + 'static) -> T {
        let (done, result) = channel();
        let job = Box::new(move || drop(done.send(job())));
        // A thread that is gone drops the job, and with it `done`.
        drop(self.jobs.send(job));
        result.recv().expect("the job did not panic")
    }

    /// Runs `program` in the namespace, with `args` split at spaces.
    ///
    /// # Errors
    /// The program cannot start, or fails. The error includes what it wrote to standard error.
    pub fn command(&self, program: &str, args: &str) -> Result<(), String> {
        self.run_program(program, args).map_err(|error| error.to_string())
    }

    fn run_program(&self, program: &str, args: &str) -> Result<(), HostError> {
        let line = format!("{program} {args}");
        let mut command = Command::new(program);
        command.args(args.split(' '));

        let output = self
            .run(move || command.output())
            .map_err(|error| HostError::Start { line: line.clone(), error })?;
        if !output.status.success() {
            let stderr = String::from_utf8_lossy(&output.stderr).trim().to_owned();
            return Err(HostError::Failed { line, stderr });
        }
        Ok(())
    }

    fn ip(&self, args: &str) -> Result<(), HostError> {
        self.run_program("ip", args)
    }

    /// Gives a link its address, brings it up and routes multicast over it.
    fn configure_link(&self, link: &str, address: &str) -> Result<(), HostError> {
        self.ip(&format!("addr add {address} dev {link}"))?;
        self.ip(&format!("link set {link} up multicast on"))?;
        self.ip(&format!("route add 224.0.0.0/4 dev {link}"))
    }
}

#[derive(Debug, thiserror::Error)]
enum HostError {
    #[error("a thread ended early")]
    ThreadEnded,
    #[error("no network namespace ({0}); it takes root")]
    NoNamespace(std::io::Error),
    #[error("{line}: {error}")]
    Start { line: String, error: std::io::Error },
    #[error("{line}: {stderr}")]
    Failed { line: String, stderr: String },
}

/// Moves the calling thread into a new network namespace, and returns the path that names it.
fn enter_new_namespace() -> std::io::Result<PathBuf> {
    // SAFETY: the call changes only the network of this thread, which was made for it.
    if unsafe { libc::unshare(libc::CLONE_NEWNET) } != 0 {
        return Err(std::io::Error::last_os_error());
    }
    let thread = rustix::thread::gettid().as_raw_nonzero();
    Ok(PathBuf::from(format!("/proc/{}/task/{thread}/ns/net", std::process::id())))
}

/// Two linked hosts. `here` is 10.9.0.1 on the interface `va`, and `there` is 10.9.0.2 on `vb`.
pub struct Pair {
    /// The receiving end.
    pub here: Host,
    /// The sending end.
    pub there: Host,
}

impl Pair {
    /// MAC address of `here`.
    pub const MAC_HERE: [u8; 6] = [2, 0, 0, 0, 0, 1];
    /// MAC address of `there`.
    pub const MAC_THERE: [u8; 6] = [2, 0, 0, 0, 0, 2];

    /// Creates both hosts. They vanish with the process, or once they are dropped and their sockets
    /// are closed.
    ///
    /// # Errors
    /// Namespaces are not permitted, or `ip` (package iproute2) is missing.
    pub fn new() -> Result<Self, String> {
        Self::create().map_err(|error| error.to_string())
    }

    fn create() -> Result<Self, HostError> {
        let here = Host::new()?;
        let there = Host::new()?;
        here.ip("link set lo up")?;
        there.ip("link set lo up")?;

        // Both ends of a veth pair are created in one namespace, and then one is moved.
        here.ip("link add name va address 02:00:00:00:00:01 type veth peer name vb address 02:00:00:00:00:02")?;
        here.ip(&format!("link set vb netns {}", there.namespace.display()))?;

        here.configure_link("va", "10.9.0.1/24")?;
        there.configure_link("vb", "10.9.0.2/24")?;
        Ok(Self { here, there })
    }
}
