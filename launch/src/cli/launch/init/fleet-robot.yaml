# One robot of a fleet. All robots run this file, each with its own name:
#   tidewire-edge up FILE --for 0 name:=robot1 office:=10.0.0.7:7447
version: 1

args:
  name: {help: "this robot's name, unique in the fleet"}
  office: {help: "address and port of the office's bridge"}
  watch: {default: /imu, help: "the topic that the office watches for faults"}
  domain: {default: "${env:ROS_DOMAIN_ID:-0}", help: "the robot's DDS domain"}
  interface: {default: lo, help: "where DDS looks for nodes; lo: on this machine only"}
  data: {default: "${launch_dir}/robot", help: "folder of the ring and the bridge's log"}
  credentials: {default: "${launch_dir}", help: "folder of NAME.pem, from `tidewire fleet issue`"}

sites:
  robot: {domain: "${domain}", interfaces: "${interface}"}
site: robot

nodes:
  # Keeps all topics in a ring on disk, and marks the seconds around each warning as a snapshot.
  recorder:
    kind: record
    respawn: on-failure
    params:
      dir: "${data}/snapshots"
      snapshot_on: /diagnostics
      snapshot_duration: 10s
      snapshot_after: 5s
      max_size: 10GB
      # Cameras are recorded at a lower rate, as far as this demands, except in snapshots.
      max_per_day: 20GB

  bridge:
    kind: bridge
    needs: recorder
    respawn: on-failure
    params:
      site: "${name}"
      connect: "tcp/${office}"
      # While this file exists, the link uses TLS.
      credential: "${credentials}/${name}.pem"
      # Samples wait here while the link is down.
      durable: "${data}/bridge"
      max_size: 10GB
      # These go to the office live. All others go there only in snapshots, or when it asks.
      send: ["${watch}", /battery_state, /cmd_vel, /odom, /rosout, /tf_static]
      in_order: "${watch}"
      # What was published while the bridge itself was down comes from the ring.
      fill_from: "${data}/snapshots"
      upload_from: "${data}/snapshots"
      # The office lists the snapshots beyond these limits, and can fetch them.
      upload_per_day: 1GB
      upload_cool_down: 5m
      # Nothing else reaches this robot. Give each topic that you add a maximum age.
      receive: [/diagnostics]
      max_age: {/diagnostics: 5s}
