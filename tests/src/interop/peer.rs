//! Builds the programs on other vendors' DDS, and talks to them.

use std::hash::{DefaultHasher, Hash, Hasher};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use serde_json::Value;

use crate::command::run;
use crate::{Child, TIMEOUT, root};

/// Another vendor's DDS in C or C++, with a program in `tests/interop/native`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Vendor {
    /// eProsima Fast DDS, as Debian packages it (2.9.1 in Debian 12).
    FastDds,
    /// Eclipse Cyclone DDS 0.10, as Debian packages it (0.10.2 in Debian 12).
    Cyclone010,
}

/// What it takes to build the program of one vendor.
struct Recipe {
    program: &'static str,
    /// Found only where the package is installed.
    header: &'static str,
    package: &'static str,
    libraries: &'static [&'static str],
    /// IDL files, in the repository, that `idlc` makes C of.
    idl: &'static [&'static str],
}

impl Vendor {
    const fn recipe(self) -> Recipe {
        match self {
            Self::FastDds => Recipe {
                program: "fastdds",
                header: "/usr/include/fastdds/dds/domain/DomainParticipant.hpp",
                package: "libfastrtps-dev",
                libraries: &["-lfastrtps", "-lfastcdr"],
                idl: &[],
            },
            Self::Cyclone010 => Recipe {
                program: "cyclone010",
                header: "/usr/include/dds/ddsi/ddsi_serdata.h",
                package: "cyclonedds-dev",
                libraries: &["-lddsc"],
                idl: &[
                    "tests/interop/works.idl",
                    "idl/types/ros2/builtin_interfaces.idl",
                    "idl/types/ros2/std_msgs.idl",
                    "idl/types/ros2/geometry_msgs.idl",
                    "idl/types/ros2/sensor_msgs.idl",
                    "idl/types/ros2/rmw_dds_common.idl",
                ],
            },
        }
    }

    /// Builds the program if its sources have changed, and starts it as a participant of `domain`;
    /// `None`, with the reason printed, on systems that do not package this vendor's DDS.
    ///
    /// # Panics
    /// The package exists but is not installed; the program does not compile.
    pub fn start(self, domain: u16) -> Option<NativePeer> {
        let peer = NativePeer::spawn(&mut Command::new(self.build()?));
        peer.request(&format!("participant {domain}"), "joined");
        Some(peer)
    }

    /// The same with a ROS 2 style participant, whose name and user data give its enclave.
    ///
    /// # Panics
    /// As [`Vendor::start`].
    pub fn start_ros(self, domain: u16) -> Option<NativePeer> {
        let peer = NativePeer::spawn(&mut Command::new(self.build()?));
        peer.request(&format!("participant {domain} name=/ user_data=enclave=/;"), "joined");
        Some(peer)
    }

    /// The built program; for `ip netns exec`, say.
    ///
    /// # Panics
    /// As [`Vendor::start`].
    pub fn build(self) -> Option<PathBuf> {
        let recipe = self.recipe();
        if !Path::new(recipe.header).exists() {
            tidewire_skip::skip_without_package(recipe.package);
            return None;
        }
        Some(compile(&recipe))
    }
}

fn compile(recipe: &Recipe) -> PathBuf {
    let dir = crate::binary().with_file_name("interop");
    std::fs::create_dir_all(&dir).expect("the target directory can be written");

    // Tests of other processes may want the same program.
    let _lock = std::fs::File::create(dir.join(format!("{}.lock", recipe.program)))
        .and_then(|file| file.lock().map(|()| file))
        .unwrap_or_else(|error| panic!("cannot lock {}: {error}", dir.display()));
    build_in(&dir, recipe)
}

/// Builds the C program `tests/interop/native/NAME.c`, which needs no package.
///
/// # Panics
/// It does not compile.
pub fn compile_c(name: &'static str) -> PathBuf {
    compile(&Recipe { program: name, header: "", package: "", libraries: &[], idl: &[] })
}

/// Generates C for an IDL file in the folder `generated`, and returns its object file.
fn compile_idl(idl: &Path, generated: &Path) -> PathBuf {
    let stem = idl.file_stem().and_then(|stem| stem.to_str()).expect("an IDL file has a name");
    let object = generated.join(stem).with_extension("o");
    run(Command::new("idlc").arg("-I").arg(ros_idl()).arg(idl).current_dir(generated));
    run(Command::new("cc")
        .args(["-O1", "-c"])
        .arg(generated.join(stem).with_extension("c"))
        .arg("-o")
        .arg(&object));
    object
}

/// The compiler for `SOURCE.c` if that exists, and for `SOURCE.cpp` otherwise.
fn compiler_for(source: &Path) -> Command {
    let c_file = source.with_extension("c");
    if c_file.exists() {
        let mut compiler = Command::new("cc");
        compiler.arg(c_file);
        compiler
    } else {
        let mut compiler = Command::new("c++");
        compiler.arg("-std=c++17").arg(source.with_extension("cpp"));
        compiler
    }
}

/// The program's name has a hash of its sources, so one that exists is up to date.
fn build_in(dir: &Path, recipe: &Recipe) -> PathBuf {
    let sources = root().join("tests/interop/native");
    let program = dir.join(format!("{}-{:016x}", recipe.program, digest(&sources, recipe)));
    if program.exists() {
        return program;
    }

    let generated = dir.join(format!("{}-idl", recipe.program));
    std::fs::create_dir_all(&generated).expect("the target directory can be written");
    let objects: Vec<PathBuf> =
        recipe.idl.iter().map(|idl| compile_idl(&root().join(idl), &generated)).collect();

    // An interrupted build must leave nothing under the final name.
    let partial = program.with_extension("partial");
    run(compiler_for(&sources.join(recipe.program))
        .args(["-O1", "-Wall", "-Wextra", "-I"])
        .arg(&generated)
        .args(&objects)
        .arg("-o")
        .arg(&partial)
        .args(recipe.libraries));
    std::fs::rename(&partial, &program).expect("a file can be renamed in its folder");
    program
}

fn ros_idl() -> PathBuf {
    root().join("idl/types/ros2")
}

/// A hash of the program's sources.
fn digest(sources: &Path, recipe: &Recipe) -> u64 {
    let mut hasher = DefaultHasher::new();
    let mut files: Vec<PathBuf> = std::fs::read_dir(sources)
        .expect("tests/interop/native is part of the repository")
        .filter_map(|entry| Some(entry.ok()?.path()))
        .chain(recipe.idl.iter().map(|idl| root().join(idl)))
        .collect();
    files.sort();
    for file in files {
        std::fs::read(&file).unwrap_or_default().hash(&mut hasher);
    }
    hasher.finish()
}

/// A running program of `tests/interop/native`. It answers each command with a JSON line whose
/// `event` says what it has done. `script.hpp` there describes them all; the usual ones are:
///
/// - `writer ID TOPIC TYPE` and `reader ID TOPIC TYPE` create an endpoint.
/// - `await ID N` waits until the endpoint has `N` matches.
/// - `write ID FROM COUNT` writes numbered samples.
pub struct NativePeer {
    child: Child,
}

impl NativePeer {
    /// Starts `command`, which runs a program that [`Vendor::build`] made.
    ///
    /// # Panics
    /// It cannot be started.
    pub fn spawn(command: &mut Command) -> Self {
        Self { child: Child::spawn(command) }
    }

    /// Sends a command.
    ///
    /// # Panics
    /// The program has ended.
    pub fn send(&self, command: &str) {
        self.child.send_line(command);
    }

    /// Sends a command and waits for its response.
    ///
    /// # Panics
    /// The response is wrong or missing.
    pub fn request(&self, command: &str, event: &str) -> Value {
        self.send(command);
        self.expect_event(event, TIMEOUT)
    }

    /// The next line with this `event`, skipping any samples before it.
    ///
    /// # Panics
    /// The program reports an error, or prints nothing for `limit`.
    pub fn expect_event(&self, event: &str, limit: Duration) -> Value {
        let is_wanted = |line: &str| {
            let value: Value = serde_json::from_str(line).unwrap_or_default();
            assert!(value["event"] != "error", "the peer says: {line}");
            value["event"] == event
        };
        let line = self.child.line_where(limit, is_wanted);
        serde_json::from_str(&line).expect("just parsed")
    }

    /// The next `count` samples, in the order they were printed.
    ///
    /// # Panics
    /// Fewer arrive.
    pub fn received(&self, count: usize) -> Vec<Value> {
        (0..count).map(|_| self.expect_event("received", TIMEOUT)).collect()
    }

    /// The output that has not been read yet.
    pub fn unread_events(&self) -> Vec<Value> {
        let lines = self.child.lines_so_far();
        lines.iter().filter_map(|line| serde_json::from_str(line).ok()).collect()
    }

    /// Ends it.
    ///
    /// # Panics
    /// It fails, or hangs.
    pub fn quit(mut self) {
        self.send("quit");
        let status = self.child.wait(TIMEOUT);
        assert!(status.success(), "the peer ended with {status}");
    }
}
