//! Times and names in a replay of [`record_latched`], as the users of rosbag2 expect them.

use serde_json::{Value, json};
use tidewire_bus::testing::free_domain;
use tidewire_tests::{Child, CommandOutput, Peer, TIMEOUT, text};

use super::{on_both_releases, record_latched, request, tidewire_in};

on_both_releases!(an_old_latched_message_delays_nothing);

fn an_old_latched_message_delays_nothing(release: &str) {
    let (_scratch, dir) = record_latched();
    let period = ["--from", "2023-11-14T22:13:20.5Z", "--to", "2023-11-14T22:13:20.7Z"];

    for (options, texts) in [(&[][..], 1..21), (&["--order", "source"], 1..21), (&period, 10..14)] {
        let domain = free_domain();
        let listener = Peer::ros(release, domain, &["listener", "/chatter", "/tf_static"]);

        let replay = [&["replay", text(&dir), "--wait", "30"], options].concat();
        assert!(Child::spawn(&mut tidewire_in(domain, &replay)).wait(2 * TIMEOUT).success());

        let received =
            request(&listener, &format!("take {} 1", texts.len()), "taken")["messages"].take();
        let texts: Vec<Value> = texts.map(|number| json!({ "data": number.to_string() })).collect();
        assert_eq!(
            received,
            json!({ "/chatter": texts, "/tf_static": [{ "transforms": [] }] }),
            "{options:?}"
        );
    }
}

#[test]
fn a_regex_matches_the_names_of_ros_and_of_the_bus() {
    let (_scratch, dir) = record_latched();
    for regex in ["^/tf_static$", "^rt/tf_"] {
        let replay = ["replay", text(&dir), "--regex", regex, "--wait", "0"];
        let output = CommandOutput::of(&mut tidewire_in(free_domain(), &replay)).succeeds();
        assert!(output.out.contains("tf_static") && !output.out.contains("chatter"), "{output}");
    }
}
