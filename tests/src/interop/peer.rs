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
    let lock = std::fs::File::create(dir.join(format!("{}.lock", recipe.program)));
    lock.and_then(|file| file.lock().map(|()| file)).map_or_else(
        |error| panic!("cannot lock {}: {error}", dir.display()),
        |_held| build_in(&dir, recipe),
    )
}

/// Builds the C program `tests/interop/native/NAME.c`, which needs no package.
///
/// # Panics
/// It does not compile.
pub fn compile_c(name: &'static str) -> PathBuf {
    compile(&Recipe { program: name, header: "", package: "", libraries: &[], idl: &[] })
}

fn build_in(dir: &Path, recipe: &Recipe) -> PathBuf {
    let sources = root().join("tests/interop/native");
    let program = dir.join(format!("{}-{:016x}", recipe.program, digest(&sources, recipe)));
    if program.exists() {
        return program;
    }
    let made = dir.join(format!("{}-idl", recipe.program));
    std::fs::create_dir_all(&made).expect("the target directory can be written");
    let mut objects = Vec::new();
    for idl in recipe.idl {
        let idl = root().join(idl);
        let stem = idl.file_stem().and_then(|stem| stem.to_str()).expect("an IDL file has a name");
        let object = made.join(stem).with_extension("o");
        run(Command::new("idlc").arg("-I").arg(ros_idl()).arg(&idl).current_dir(&made));
        run(Command::new("cc")
            .args(["-O1", "-c"])
            .arg(made.join(stem).with_extension("c"))
            .arg("-o")
            .arg(&object));
        objects.push(object);
    }
    let partial = program.with_extension("partial");
    let source = sources.join(recipe.program);
    let mut compiler = match source.with_extension("c") {
        c if c.exists() => {
            let mut compiler = Command::new("cc");
            compiler.arg(c);
            compiler
        }
        _ => {
            let mut compiler = Command::new("c++");
            compiler.arg("-std=c++17").arg(source.with_extension("cpp"));
            compiler
        }
    };
    run(compiler
        .args(["-O1", "-Wall", "-Wextra", "-I"])
        .arg(&made)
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

/// A running program of `tests/interop/native`. `script.hpp` there describes its commands.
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
        let is = |line: &str| {
            let value: Value = serde_json::from_str(line).unwrap_or_default();
            assert!(value["event"] != "error", "the peer says: {line}");
            value["event"] == event
        };
        let line = self.child.line_where(limit, is);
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
