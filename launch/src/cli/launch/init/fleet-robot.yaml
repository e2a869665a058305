# One robot of a fleet. All robots run this file, each with its own name:
#   tidewire-edge up FILE --for 0 name:=robot1 office:=10.0.0.7:7447
version: 1

args:
  name: {help: "this robot's name, unique in the fleet"}
  office: {help: "address and port of the office's bridge"}
  watch: {default: /imu, help: "the topic that the office watches for faults"}
  domain: {default: "${env:ROS_DOMAIN_ID:-0}", help: "the robot's DDS domain"}
  interface: {default: lo, help: "where DDS looks for nodes; lo: on this machine only"}
  data: {default: "${launch_dir}/robot", help: "folder of the snapshots and the bridge's log"}

sites:
  robot: {domain: "${domain}", interfaces: "${interface}"}
site: robot

nodes:
  # Keeps all topics in memory, cameras too, and saves the seconds around each warning.
  recorder:
    kind: record
    respawn: on-failure
    params:
      dir: "${data}/snapshots"
      snapshot_on: /diagnostics
      snapshot_duration: 10s
      snapshot_after: 5s
      max_size: 10GB

  bridge:
    kind: bridge
    needs: recorder
    respawn: on-failure
    params:
      site: "${name}"
      # Not encrypted: use a VPN, or tls/ with tls_ca, tls_cert and tls_key.
      connect: "tcp/${office}"
      # Samples wait here while the link is down.
      durable: "${data}/bridge"
      max_size: 10GB
      # These go to the office live. All others go there only in snapshots.
      send: ["${watch}", /battery_state, /cmd_vel, /odom, /rosout, /tf_static]
      in_order: "${watch}"
      upload_from: "${data}/snapshots"
      # Nothing else reaches this robot. Give each topic that you add a maximum age.
      receive: [/diagnostics]
      max_age: {/diagnostics: 5s}
