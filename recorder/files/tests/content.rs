//! Tests that the format of a file is detected from its content, whatever its name is and whether
//! or not it is compressed.

use std::path::Path;

use tidewire_files::rows::{Kind, RowsError};
use tidewire_files::{ImportError, Job, TempSpace, import_all};
use tidewire_store::Store;

/// Detects the kind of the content under several file names, both plain and compressed.
fn detected_kinds(content: &[u8]) -> Vec<Result<Option<Kind>, RowsError>> {
    let dir = tempfile::tempdir().unwrap();
    let compressed = zstd::encode_all(content, 1).unwrap();
    let kind = |name: &str, content: &[u8]| {
        std::fs::write(dir.path().join(name), content).unwrap();
        Kind::of(&dir.path().join(name))
    };
    let names = ["a", "a.csv", "a.txt", "a.json", "a.lp", "a.parquet", "a.gz"];
    names.iter().flat_map(|name| [kind(name, content), kind(name, &compressed)]).collect()
}

#[test]
fn the_name_does_not_matter() {
    let utf16: Vec<u8> = "\u{feff}m v=1 5\r\n".encode_utf16().flat_map(u16::to_le_bytes).collect();
    let noise: Vec<u8> = (1..4000u32).map(|index| (index * index % 251 + 1) as u8).collect();

    for (content, expected) in [
        // CSV, also if it resembles lines, Parquet or JSON, or ends in zeros.
        (&b"time,v\n2026-05-01,1\n"[..], Some(Kind::Csv)),
        (b"time;a=1 b\r2026-05-01;1\r", Some(Kind::Csv)),
        (b"PAR1,time\n1,2026-05-01\n", Some(Kind::Csv)),
        (b"[Data]\ntime,v\n2026-05-01,1\n", Some(Kind::Csv)),
        (b"{0a1b},2026-05-01,1\n", Some(Kind::Csv)),
        (b"time,v\n2026-05-01,1\n\0\0\0\0", Some(Kind::Csv)),
        // Line protocol, also after a cut-off first line.
        (b"# a comment\nm,a=b v=1 5\n", Some(Kind::Lines)),
        (b"1 4\nm v=1 5\nm v=2 6\n", Some(Kind::Lines)),
        (&utf16, Some(Kind::Lines)),
        // JSON, also after a byte order mark or a cut-off first line.
        (b"\xef\xbb\xbf[\n  {\n    \"time\": 1\n  }\n]", Some(Kind::Json)),
        (b"e\":1}\n{\"time\":1}\n{\"time\":2}\n", Some(Kind::Json)),
        (b"{\"measurement\":\"m\",\"fields\":{\"v\":1}}\n", Some(Kind::Points)),
        (b"PAR1\x15\x04\x15\0", Some(Kind::Parquet)),
        // No table at all.
        (b"<!DOCTYPE html>\n<p>404,1</p>", None),
        (b"\0\x01\x02", None),
        (&noise, None),
    ] {
        for kind in detected_kinds(content) {
            assert_eq!(kind.unwrap(), expected, "{}", content.escape_ascii());
        }
    }
}

#[test]
fn other_formats_are_named_with_a_converter() {
    let tar = [&b"a.csv"[..], &[0; 252], b"ustar\0"].concat();
    for (content, remedy) in [
        // Logs of ROS 1 and PX4.
        (&b"#ROSBAG V2.0\n"[..], "rosbags-convert --src"),
        (b"ULog\x01\x12\x35\x01", "ulog2csv"),
        // pcap in microseconds, pcap in nanoseconds and pcapng, each in both byte orders.
        (b"\xa1\xb2\xc3\xd4\0\x02", "tshark -r"),
        (b"\xd4\xc3\xb2\xa1\x02\0", "tshark -r"),
        (b"\xa1\xb2\x3c\x4d\0\x02", "tshark -r"),
        (b"\x4d\x3c\xb2\xa1\x02\0", "tshark -r"),
        (b"\n\r\r\n\x1c\0\0\0\x4d\x3c\x2b\x1a", "tshark -r"),
        (b"\n\r\r\n\0\0\0\x1c\x1a\x2b\x3c\x4d", "tshark -r"),
        // An old Excel workbook, and archives.
        (b"\xd0\xcf\x11\xe0\xa1\xb1\x1a\xe1", "--convert-to xlsx"),
        (b"\xfd7zXZ\0", "unxz"),
        (&tar, "tar -xf"),
    ] {
        for kind in detected_kinds(content) {
            let error = kind.unwrap_err().to_string();
            assert!(error.contains(remedy), "{error}");
        }
    }
}

/// Imports a file with this content into a new recording, and returns the error.
fn import_error(dir: &Path, content: &[u8]) -> ImportError {
    let file = dir.join("file");
    let store = Store::open(dir.join("run"), Default::default()).unwrap();
    std::fs::write(&file, content).unwrap();
    let job = Job {
        store: &store,
        rows: &Default::default(),
        messages: &Default::default(),
        access: &Default::default(),
        space: &TempSpace::new(dir.to_owned()),
    };
    import_all(&file, &job, None, &mut |_, _| {}).parts.remove(0).result.unwrap_err()
}

#[test]
fn an_import_of_nothing_is_an_error() {
    let mut mcap = mcap::Writer::new(std::io::Cursor::new(Vec::new())).unwrap();
    mcap.finish().unwrap();
    let mcap = mcap.into_inner().into_inner();
    let lines = format!("{}\n", tidewire_line::NANOSECONDS);

    // Each of these files is valid, but has no data.
    for content in [&b""[..], b"\n\n", b"time,v\n", b"[]", b"# DML\n", lines.as_bytes(), &mcap] {
        for content in [content, &zstd::encode_all(content, 1).unwrap()] {
            let error = import_error(tempfile::tempdir().unwrap().path(), content);

            // The error blames the file, and not the recording.
            assert!(!error.is_of_recording(), "{error}");
        }
    }
}
