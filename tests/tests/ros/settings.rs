//! Which launch files obey the variables of ROS 2. What the variables do is tested in
//! `launch/edge/tests/ros/settings.rs`.

use tidewire_ros::settings::VARIABLES;
use tidewire_tests::{CommandOutput, Namespace, Recording, binary, scratch, tidewire};

#[test]
fn only_launch_files_for_ros_obey_the_variables() {
    let Some(laptop) = Namespace::new() else { return };
    let _robot = laptop.neighbour("10.81.1");
    let folder = scratch();
    let shared_memory = tempfile::tempdir_in("/dev/shm").unwrap();
    let run_with_zenoh = |line: &str| {
        let mut command = laptop.command(binary());
        for name in VARIABLES.into_iter().chain(["TIDEWIRE_DDS", "TIDEWIRE_DOMAIN"]) {
            command.env_remove(name);
        }
        command.env("RMW_IMPLEMENTATION", "rmw_zenoh_cpp");
        command.env("TIDEWIRE_SHM_DIR", shared_memory.path());
        CommandOutput::of(command.args(line.split(' ')).current_dir(&folder))
    };
    let zenoh = "RMW_IMPLEMENTATION=rmw_zenoh_cpp";

    std::fs::write(folder.path().join("plant.yaml"), "nodes: {pump: {kind: pump}}").unwrap();
    run_with_zenoh("up plant.yaml --for 1s").succeeds();

    CommandOutput::of(tidewire(&["init", "robot"]).current_dir(&folder)).succeeds();
    run_with_zenoh("up robot.yaml").fails_with(1, &[zenoh]);

    Recording::open(&folder.path().join("plain")).close().unwrap();
    let remapped =
        "nodes: {player: {kind: replay, params: {dir: plain, remap: ['cmd:=rt/cmd_vel']}}}";
    std::fs::write(folder.path().join("remapped.yaml"), remapped).unwrap();
    run_with_zenoh("up remapped.yaml").fails_with(1, &[zenoh]);
}
