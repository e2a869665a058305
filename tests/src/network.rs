//! Network namespaces that stand in for hosts, and links between them that may lose, delay and
//! reorder packets. They need root; without it the constructors skip the test.

use std::fs::File;
use std::io::Read;
use std::process::Command;
use std::sync::Mutex;
use std::time::{Duration, Instant};

use rustix::thread::{LinkNameSpaceType, move_into_link_name_space};

use crate::command::run;
use crate::{Child, TIMEOUT, interop};

/// A network namespace that stands in for another host. It is removed on drop, or when the test
/// process is killed.
pub struct Namespace {
    /// The process that keeps the namespace alive.
    _holder: Mutex<Child>,
    pub(crate) pid: i32,
    /// The handle through which a thread enters the namespace.
    file: File,
}

impl Namespace {
    /// Creates a namespace. Returns `None`, with the reason printed, where that is not permitted.
    ///
    /// # Panics
    /// `unshare` and `ip` are not installed.
    pub fn new() -> Option<Self> {
        let our_namespace = std::fs::read_link("/proc/self/ns/net").expect("Linux has namespaces");
        let mut holder = Child::spawn(Command::new("unshare").args(["--net", "cat"]));
        let path = format!("/proc/{}/ns/net", holder.pid());

        // Wait until `unshare` has left our namespace, or has failed.
        let deadline = Instant::now() + TIMEOUT;
        while std::fs::read_link(&path).is_ok_and(|theirs| theirs == our_namespace) {
            if holder.ended() || Instant::now() > deadline {
                break;
            }
            std::thread::sleep(Duration::from_millis(2));
        }
        if holder.ended() {
            tidewire_skip::skip!("network namespaces are not permitted here (it takes root)");
            return None;
        }

        let file = File::open(&path).expect("the holder lives");
        let pid = holder.pid();
        let namespace = Self { _holder: Mutex::new(holder), pid, file };
        namespace.ip("link set lo up");
        // With IPv6 the kernel would send packets of its own on each link. A kernel without it has
        // no such file.
        let _ =
            namespace.enter(|| std::fs::write("/proc/sys/net/ipv6/conf/default/disable_ipv6", "1"));
        namespace.inherit_reserved_ports();
        Some(namespace)
    }

    /// `.ci/isolate.sh` keeps the kernel from giving the ports of DDS to other sockets, but a new
    /// namespace starts without that.
    fn inherit_reserved_ports(&self) {
        const SETTING: &str = "/proc/sys/net/ipv4/ip_local_reserved_ports";
        // The kernel answers only the first read of this file, so the buffer must hold all of it.
        let mut ports = [0; 4096];
        let length = File::open(SETTING).and_then(|mut file| file.read(&mut ports)).expect(SETTING);
        self.enter(|| std::fs::write(SETTING, &ports[..length])).expect(SETTING);
    }

    /// Runs `work` on a thread in the namespace. Its sockets, threads and interface lookups stay in
    /// the namespace.
    ///
    /// # Panics
    /// `work` panics.
    pub fn enter<R: Send>(&self, work: impl FnOnce() -> R + Send) -> R {
        let file = &self.file;
        let inside = || {
            let kind = Some(LinkNameSpaceType::Network);
            move_into_link_name_space(std::os::fd::AsFd::as_fd(file), kind)
                .expect("root may enter a namespace");
            work()
        };
        std::thread::scope(|scope| match scope.spawn(inside).join() {
            Ok(result) => result,
            Err(panic) => std::panic::resume_unwind(panic),
        })
    }

    /// A command that runs in the namespace.
    pub fn command(&self, program: impl AsRef<std::ffi::OsStr>) -> Command {
        let mut command = Command::new("nsenter");
        command.arg(format!("--net=/proc/{}/ns/net", self.pid)).arg(program);
        command
    }

    /// Creates another host with a direct link to this one. `network` is the first three octets of
    /// their addresses.
    ///
    /// # Panics
    /// The link cannot be made.
    pub fn neighbour(&self, network: &str) -> Self {
        let other = Self::new().expect("one namespace was permitted");
        let link = format!("to{}", other.pid);
        self.ip(&format!("link add {link} type veth peer name eth0 netns {}", other.pid));
        self.ip(&format!("addr add {network}.1/24 dev {link}"));
        self.ip(&format!("link set {link} up multicast on"));
        other.assign_address("eth0", &format!("{network}.2"));
        self.wait_for_carrier(&link);
        other.wait_for_carrier("eth0");
        other
    }

    /// Packets that an interface has received.
    ///
    /// # Panics
    /// There is no such interface.
    pub fn received(&self, interface: &str) -> u64 {
        let table = std::fs::read_to_string(format!("/proc/{}/net/dev", self.pid));
        let table = table.expect("the holder lives");
        let row =
            table.lines().find_map(|line| line.trim().strip_prefix(interface)?.strip_prefix(':'));
        row.and_then(|row| row.split_whitespace().nth(1)?.parse().ok()).expect("a row of numbers")
    }

    /// Runs `ip` in the namespace, with space-separated arguments.
    pub fn ip(&self, args: &str) {
        run(self.command("ip").args(args.split(' ')));
    }

    /// Gives the interface an address and the default route.
    fn assign_address(&self, interface: &str, address: &str) {
        self.ip(&format!("addr add {address}/24 dev {interface}"));
        self.ip(&format!("link set {interface} up multicast on"));
        self.ip(&format!("route add default dev {interface}"));
    }

    /// The kernel reports the carrier some time after a link is created, and participants that
    /// start earlier do not announce the interface's address.
    pub(crate) fn wait_for_carrier(&self, interface: &str) {
        let deadline = Instant::now() + TIMEOUT;
        loop {
            let shown = self.command("ip").args(["-o", "link", "show", interface]).output();
            let shown = shown.expect("ip runs").stdout;
            let shown = String::from_utf8_lossy(&shown).into_owned();
            if shown.contains("LOWER_UP") && !shown.contains("DOWN ") {
                return;
            }
            assert!(Instant::now() < deadline, "no carrier: {shown}");
            std::thread::sleep(Duration::from_millis(20));
        }
    }
}

/// Link impairments: loss, delay and reordering.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct Impairment {
    /// Percentage of frames lost.
    pub loss: f64,
    /// Delay in milliseconds.
    pub delay: f64,
    /// Percentage of frames reordered by a further 10 ms of delay.
    pub reorder: f64,
    /// Percentage of multicast frames lost; many networks carry none.
    pub multicast_loss: f64,
}

/// The addresses of [`TwoHosts`].
pub const HOSTS: [&str; 2] = ["10.78.0.1", "10.78.0.2"];

/// Two hosts, `10.78.0.1` and `10.78.0.2`, and the link between them.
pub struct TwoHosts {
    /// The first host.
    pub left: Namespace,
    /// The second host.
    pub right: Namespace,
    /// The link emulator, if the link is impaired.
    link: Option<Child>,
}

impl TwoHosts {
    /// Connects the hosts by a veth pair or, with impairments, by `tests/interop/native/link.c`,
    /// which does what netem does without a kernel module. `None`, with the reason printed, where
    /// that is not permitted.
    ///
    /// # Panics
    /// `ip` fails.
    pub fn joined(impairment: Impairment) -> Option<Self> {
        let left = Namespace::new()?;
        let right = Namespace::new()?;
        if impairment == Impairment::default() {
            let peer = format!("link add lan type veth peer name lan netns {}", right.pid);
            left.ip(&peer);
            left.assign_address("lan", HOSTS[0]);
            right.assign_address("lan", HOSTS[1]);
            left.wait_for_carrier("lan");
            right.wait_for_carrier("lan");
            return Some(Self { left, right, link: None });
        }

        let names = [left.pid, right.pid].map(|pid| format!("tw{pid}"));
        let link = impaired_link([&left, &right], &names, impairment)?;
        for (name, (host, address)) in names.iter().zip([(&left, HOSTS[0]), (&right, HOSTS[1])]) {
            host.assign_address(name, address);
            host.wait_for_carrier(name);
        }
        Some(Self { left, right, link: Some(link) })
    }

    /// The numbers of lost and reordered frames; zero on an unimpaired link.
    ///
    /// # Panics
    /// The emulation failed.
    pub fn finish(mut self) -> (u64, u64) {
        let Some(mut link) = self.link.take() else { return (0, 0) };
        drop(link.close_stdin());
        let done = link.event("done", TIMEOUT);
        let number = |name: &str| done[name].as_u64().unwrap_or_default();
        (number("lost"), number("reordered"))
    }
}

/// Gives each host an interface, with an impaired link between them. Both are created outside the
/// namespaces, so their names must be unique.
pub(crate) fn impaired_link(
    hosts: [&Namespace; 2],
    names: &[String; 2],
    impairment: Impairment,
) -> Option<Child> {
    if !std::path::Path::new("/dev/net/tun").exists() {
        tidewire_skip::skip!("/dev/net/tun is missing here, so no link can be emulated");
        return None;
    }

    let Impairment { loss, delay, reorder, multicast_loss } = impairment;
    let impairment = [loss, delay, reorder, multicast_loss].map(|part| part.to_string());
    let seed = "1";
    let mut emulator = Command::new(interop::compile_c("link"));
    let link = Child::spawn(emulator.args(names).args(impairment).arg(seed));
    link.event("ready", TIMEOUT);

    for (name, host) in names.iter().zip(hosts) {
        let pid = host.pid.to_string();
        run(Command::new("ip").args(["link", "set", name, "netns", &pid]));
    }
    Some(link)
}
