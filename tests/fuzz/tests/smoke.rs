//! Runs every fuzz target on reproducible input. `make fuzz` searches further.

use tidewire_fuzz::{TARGETS, smoke};

fn run(name: &str, rounds: usize) {
    smoke(tidewire_fuzz::target(name).expect(name), 1, rounds);
}

#[test]
fn every_target_has_a_test_here() {
    let here = concat!(include_str!("smoke.rs"), include_str!("imports.rs"));
    for target in TARGETS {
        assert!(here.contains(&format!("run(\"{}\"", target.name)), "{}", target.name);
    }
}

/// Each file in `found` is named `TARGET.what-it-found`.
#[test]
fn inputs_that_have_found_a_bug_pass() {
    let folder = concat!(env!("CARGO_MANIFEST_DIR"), "/found");
    for entry in std::fs::read_dir(folder).unwrap() {
        let path = entry.unwrap().path();
        let name = path.file_stem().unwrap().to_str().unwrap();
        let target = tidewire_fuzz::target(name).expect(name);
        println!("{}", path.display());
        (target.run)(&std::fs::read(&path).unwrap());
    }
}

#[test]
fn cdr_payloads_are_read_or_refused() {
    run("cdr_decode", 20_000);
}

#[test]
fn cdr_values_come_back() {
    run("cdr_round_trip", 10_000);
}

#[test]
fn idl_is_read_or_refused() {
    run("idl", 3_000);
}

#[test]
fn sketches_are_read_or_refused() {
    run("sketch", 5_000);
}

#[test]
fn qos_profiles_are_read_or_refused() {
    run("qos", 3_000);
}

#[test]
fn launch_files_are_read_or_refused() {
    run("launch", 2_000);
}

#[test]
fn csv_files_are_read_or_refused() {
    run("csv", 3_000);
}

#[test]
fn messages_of_other_sites_are_read_or_refused() {
    run("sites", 20_000);
}

#[test]
fn uploaded_chunks_are_read_or_refused() {
    run("upload", 10_000);
}

#[test]
fn influxql_is_executed_or_refused() {
    run("influxql", 3_000);
}

#[test]
fn flux_is_executed_or_refused() {
    run("flux", 3_000);
}

#[test]
fn lines_are_read_quickly_and_right() {
    run("points_lines", 5_000);
}

#[test]
fn points_in_json_are_read_or_refused() {
    run("points_json", 10_000);
}

#[test]
fn points_in_json_are_the_same_however_they_are_cut() {
    run("points_stream", 10_000);
}

#[test]
fn rows_of_csv_are_the_same_however_they_are_cut() {
    run("points_csv", 3_000);
}

#[test]
fn points_in_protobuf_are_the_same_however_they_are_cut() {
    run("points_protobuf", 10_000);
}

#[test]
fn samples_of_prometheus_are_the_same_however_they_are_cut() {
    run("points_prometheus", 10_000);
}

#[test]
fn journal_segments_are_walked_to_their_end() {
    run("journal", 10_000);
}

#[test]
fn blocks_come_back_or_are_refused() {
    run("block", 3_000);
}

#[test]
fn history_comes_back_or_is_refused() {
    run("history", 10_000);
}

#[test]
fn frames_come_through_an_ingress_whatever_surrounds_them() {
    run("ingress", 3_000);
}

#[test]
fn lines_come_through_an_ingress_whatever_surrounds_them() {
    run("ingress_lines", 3_000);
}

#[test]
fn mqtt_messages_become_only_valid_rows() {
    run("mqtt", 5_000);
    run("mqtt_patterns", 5_000);
    run("sparkplug", 5_000);
}

#[test]
fn a_participant_outlives_strange_datagrams() {
    run("rtps", 3_000);
}

#[test]
fn batches_of_rows_are_read_or_refused() {
    run("batch", 3_000);
}

#[test]
fn files_of_rows_are_read_or_refused() {
    run("part", 2_000);
}

#[test]
fn sql_is_planned_or_refused() {
    run("sql", 300);
}

#[test]
fn parameters_of_sql_stay_values() {
    run("sql_parameters", 100);
}

#[test]
fn rules_are_applied_or_refused() {
    run("rules", 1_000);
}

#[test]
fn alert_rules_are_read_or_refused() {
    run("alerts", 2_000);
}

#[test]
fn content_filters_are_evaluated_or_refused() {
    run("filter", 10_000);
}

#[test]
fn model_files_come_back_or_are_refused() {
    run("model", 500);
}

#[test]
fn models_that_load_can_score() {
    run("model_scores", 2_000);
}

#[test]
fn checkpoints_forecast_or_are_refused() {
    run("checkpoint", 500);
}

#[test]
fn messages_of_recorders_come_back_or_are_refused() {
    run("cluster_rpc", 10_000);
}

#[test]
fn no_handshake_succeeds_without_the_secret() {
    run("cluster_handshake", 3_000);
}

#[test]
fn a_foxglove_client_gets_valid_responses_to_anything() {
    run("foxglove", 300);
}
