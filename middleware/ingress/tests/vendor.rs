//! A C program on Cyclone DDS reads the rows that an ingress makes of lines, and prints them.

use std::io::{BufRead, BufReader};
use std::path::Path;
use std::process::{Command, Stdio};

use tidewire_bus::testing::free_domain;
use tidewire_bus::{Participant, Transports};
use tidewire_ingress::IngressOptions;

use crate::common::Site;

/// Compiles the reader in `dir`, with types that Cyclone DDS generates from our IDL. Skips the test
/// and returns `None` if Cyclone DDS is not installed.
fn compile_reader(dir: &Path) -> Option<Command> {
    if !Path::new("/usr/include/dds/dds.h").exists() {
        tidewire_skip::skip!("this system has no Cyclone DDS for C (package cyclonedds-dev)");
        return None;
    }

    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("../..");
    let run = |command: &mut Command| {
        let output = command.current_dir(dir).output().unwrap();
        let stderr = String::from_utf8_lossy(&output.stderr);
        assert!(output.status.success(), "{command:?}: {stderr}");
    };

    run(Command::new("idlc").arg(root.join("idl/types/line.idl")));
    let source = root.join("tests/interop/native/rows.c");
    let flags = ["-Wall", "-Wextra", "-Werror", "-I.", "line.c", "-lddsc", "-o", "rows"];
    run(Command::new("cc").arg(source).args(flags));
    Some(Command::new(dir.join("rows")))
}

#[test]
fn a_c_program_on_cyclone_dds_reads_rows() {
    let dir = tempfile::tempdir().unwrap();
    let Some(mut program) = compile_reader(dir.path()) else { return };

    // The program reads two samples of `cpu`.
    let domain = free_domain();
    let mut program =
        program.args([&domain.to_string(), "cpu", "2"]).stdout(Stdio::piped()).spawn().unwrap();
    let transports = Transports { dds: true, shm: false };
    let bus = Participant::builder().domain(domain).transports(transports).build().unwrap();
    tidewire_skip::until("the topic appears", || {
        bus.topics().iter().any(|topic| topic.name == "cpu")
    });

    let options = IngressOptions { point: "plant".into(), ..IngressOptions::default() };
    let site = Site::on(bus, &["line+unix://DIR/in"], options);
    let mut client = site.client("in");

    // It prints each row as its point, sorted tags, fields and time.
    let expected = [
        r#"plant host=a,room=2\ b load=1.5,n=-3i,big=18446744073709551615u,up=true,note="é" 1700000000000000000"#,
        "west  n=1i 1700000001000000000",
    ];
    client.send(
        "cpu,room=2\\ b,host=a load=1.5,n=-3i,big=18446744073709551615u,up=t,note=\"é\" \
         1700000000000000000\ncpu,point=west n=1i 1700000001000000000\n"
            .as_bytes(),
    );
    assert_eq!(client.finish(), b"");
    let printed = BufReader::new(program.stdout.take().unwrap()).lines();
    assert_eq!(printed.map(Result::unwrap).collect::<Vec<_>>(), expected);
    assert!(program.wait().unwrap().success());
}
