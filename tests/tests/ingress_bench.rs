//! `tidewire bench ingress`. The ingress itself is tested in `launch/edge/tests`.

use tidewire_tests::cli;

#[test]
fn every_udp_receive_path_is_benchmarked_against_blocking_recv() {
    let printed = cli(&["bench", "ingress", "--json"]);
    if printed.code != Some(0) && printed.err.contains("it takes root") {
        tidewire_skip::skip!("{}", printed.err);
        return;
    }

    let mut names = Vec::new();
    for metric in printed.succeeds().json_lines() {
        assert_eq!(metric["peer"], "blocking recv", "{metric}");
        assert!(metric["ours"].as_f64().is_some_and(|ours| ours > 0.0), "{metric}");
        names.push(metric["name"].as_str().unwrap().to_owned());
    }
    // AF_XDP may not work here; ordinary sockets do.
    let busy = names.iter().filter(|name| name.ends_with("busy-poll recvmmsg")).count();
    assert_eq!(busy, 4, "{names:?}");
}
