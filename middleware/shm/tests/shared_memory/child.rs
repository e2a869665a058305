//! Child processes that join a test's domain, so that the test can stop or kill them.
//!
//! A child is this test binary again. It reads or writes the topic `t` as its [`Role`] says, and
//! prints `ready` once its endpoint exists.

use std::io::{BufRead, BufReader};
use std::process::{Child, ChildStdout, Command, Stdio};
use std::time::Duration;

use rustix::process::{Pid, WaitOptions, waitpid};
use tidewire_shm::{ShmDomain, ShmOptions, ShmReader};
use tidewire_skip::ChildProgram;

use crate::support::*;

#[derive(Clone, Copy)]
pub enum Role {
    /// Takes every sample, and prints `got N` for each sequence number that is a multiple of 100.
    Reader,
    /// Has a reader that takes nothing.
    IdleReader,
    /// Waits for a reader, writes 1,000 samples and ends.
    Writer,
    /// Writes until it is killed.
    EndlessWriter,
}

impl Role {
    const ALL: [Self; 4] = [Self::Reader, Self::IdleReader, Self::Writer, Self::EndlessWriter];

    /// The role's name in the child's environment.
    fn name(self) -> &'static str {
        match self {
            Self::Reader => "reader",
            Self::IdleReader => "idle reader",
            Self::Writer => "writer",
            Self::EndlessWriter => "endless writer",
        }
    }
}

/// A process of ours, killed when dropped.
pub struct ChildProcess {
    child: Child,
    lines: BufReader<ChildStdout>,
}

impl ChildProcess {
    /// Starts `role` as participant `id` and waits until it says it is ready.
    pub fn start(program: &ChildProgram, shm: &TestDomain, role: Role, id: u8) -> Self {
        let mut child = program
            .command()
            .env("TIDEWIRE_TEST_ROLE", role.name())
            .env("TIDEWIRE_TEST_ID", id.to_string())
            .env("TIDEWIRE_TEST_DOMAIN", shm.domain.to_string())
            .env("TIDEWIRE_SHM_DIR", &shm.root)
            .stdout(Stdio::piped())
            .spawn()
            .unwrap();
        let lines = BufReader::new(child.stdout.take().unwrap());
        let mut process = Self { child, lines };
        process.await_line("ready");
        process
    }

    /// Reads its output up to a line that contains `word`.
    pub fn await_line(&mut self, word: &str) {
        let mut line = String::new();
        while !line.contains(word) {
            line.clear();
            assert!(self.lines.read_line(&mut line).unwrap() > 0, "child ended before `{word}`");
        }
    }

    pub fn signal(&self, signal: i32) {
        let status =
            Command::new("kill").args([format!("-{signal}"), self.child.id().to_string()]).status();
        assert!(status.unwrap().success());
    }

    /// Sends SIGSTOP and waits until every thread has stopped: `kill` returns before that.
    pub fn stop(&self) {
        self.signal(libc::SIGSTOP);
        waitpid(Some(Pid::from_child(&self.child)), WaitOptions::UNTRACED).unwrap();
    }

    /// Sends SIGKILL and waits until the process is gone.
    pub fn kill(&mut self) {
        self.signal(libc::SIGKILL);
        self.child.wait().unwrap();
    }

    /// Waits until the process ends by itself, which it must do successfully.
    pub fn wait_for_exit(&mut self) {
        assert!(self.child.wait().unwrap().success());
    }
}

impl Drop for ChildProcess {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

/// The child process plays the role that its environment names.
pub fn play_role() {
    let role_name = std::env::var("TIDEWIRE_TEST_ROLE").unwrap();
    let role = Role::ALL.into_iter().find(|role| role.name() == role_name).expect("a known role");
    let number = |name: &str| std::env::var(name).unwrap().parse::<u16>().unwrap();
    let id = number("TIDEWIRE_TEST_ID") as u8;
    let domain = number("TIDEWIRE_TEST_DOMAIN");
    // The root comes from TIDEWIRE_SHM_DIR, as for any program.
    let domain = ShmDomain::join(domain, prefix(id), "child", &ShmOptions::default()).unwrap();
    let spec = reliable("t", Duration::from_secs(10));
    let ready = || println!("\nready");

    match role {
        Role::Reader => {
            let mut reader = domain.reader(&spec, guid(id)).unwrap();
            assert!(reader.take().unwrap().is_none());
            ready();
            read_and_report(&domain, &mut reader);
        }
        Role::IdleReader => {
            let mut reader = domain.reader(&spec, guid(id)).unwrap();
            assert!(reader.take().unwrap().is_none());
            ready();
            std::thread::sleep(Duration::from_secs(120));
        }
        Role::Writer => {
            let mut writer = domain.writer(&spec, guid(id)).unwrap();
            ready();
            until("a reader", || writer.matched() > 0);
            for sequence in 1..=1_000 {
                writer.send(&meta(guid(id), sequence), &payload(sequence, SMALL_LEN)).unwrap();
            }
        }
        Role::EndlessWriter => {
            let mut writer = domain.writer(&spec, guid(id)).unwrap();
            ready();
            for sequence in 1..u64::MAX {
                writer.send(&meta(guid(id), sequence), &payload(sequence, SMALL_LEN)).unwrap();
                std::thread::sleep(Duration::from_micros(200));
            }
        }
    }
}

fn read_and_report(domain: &ShmDomain, reader: &mut ShmReader) -> ! {
    let mut next = None;
    loop {
        let seen = domain.epoch();
        for sequence in drain_sequences(reader) {
            assert!(next.is_none_or(|next| sequence >= next));
            next = Some(sequence + 1);
            if sequence % 100 == 0 {
                println!("\ngot {sequence}");
            }
        }
        domain.wait(seen, Duration::from_secs(60));
    }
}
