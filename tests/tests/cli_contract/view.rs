//! `view --save` writes a recording to a file for Rerun.

use tidewire_tests::{cli, scratch, text};

use super::make_recording;

#[test]
fn a_recording_is_saved_as_a_rerun_file() {
    let dir = scratch();
    let recording = make_recording(&dir);
    let file = dir.path().join("recording.rrd");

    cli(&["view", "-d", text(&recording), "--rate", "inf", "--save", text(&file)]).succeeds();

    let bytes = std::fs::read(&file).unwrap();
    assert!(bytes.starts_with(b"RRF"), "{:?}", &bytes[..bytes.len().min(8)]);
    for name in ["vibration", "plant/temperature", "celsius"] {
        let found = bytes.windows(name.len()).any(|window| window == name.as_bytes());
        assert!(found, "{name} is not in the file of {} bytes", bytes.len());
    }

    let nowhere = text(dir.path()).to_owned() + "/no/such/folder/f.rrd";
    cli(&["view", "-d", text(&recording), "--save", &nowhere]).fails_with(1, &["/no/such/folder"]);
}
