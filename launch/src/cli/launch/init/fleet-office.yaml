# The office of a fleet: records all robots, and tells each of its faults.
#   tidewire up FILE --for 0 listen:=10.0.0.7:7447
version: 1

args:
  listen: {default: "127.0.0.1:7447", help: "address and port for the robots"}
  watch: {default: /imu, help: "the topic to watch while there is no model"}
  model: {default: none, help: "a model from `tidewire train`"}
  domain: {default: "${env:ROS_DOMAIN_ID:-0}", help: "the office's DDS domain"}
  interface: {default: lo, help: "where DDS looks for nodes; lo: on this machine only"}
  port: {default: 0, help: "port of the dashboard; 0: a free one"}
  data: {default: "${launch_dir}/office", help: "folder of the recording, the bridge's log and the authority"}

sites:
  office: {domain: "${domain}", interfaces: "${interface}"}
site: office

nodes:
  # Serves the dashboard to this machine only.
  recorder:
    kind: record
    respawn: on-failure
    params:
      dir: "${data}/recording"
      http: "127.0.0.1:${port}"
      alerts: "${launch_dir}/fleet-alerts.yaml"

  # One of these two runs. It publishes the faults of robot1 on /robot1/diagnostics.
  novelty:
    kind: detect
    if: "${model} == none"
    needs: recorder
    respawn: on-failure
    params: {ros: true, topics: "${watch}", state: "${data}/novelty"}
  detector:
    kind: detect
    if: "${model} != none"
    needs: recorder
    respawn: on-failure
    params: {ros: true, models: "${model}", state: "${data}/detector"}

  bridge:
    kind: bridge
    needs: [recorder, "novelty?", "detector?"]
    respawn: on-failure
    params:
      listen: "tcp/${listen}"
      # From the first `tidewire fleet issue NAME` on, robots join only over TLS, under that name.
      authority: "${data}/authority"
      durable: "${data}/bridge"
      upload_to: "${data}/recording"
      # A robot forgets a sample only when that recording has it on disk.
      hand_over: true
      # Whatever the robots send. No robot gets another one's topics.
      receive: ["/*"]
      # The /cmd_vel of robot1 is /robot1/cmd_vel here, and so on.
      namespaced: [/battery_state, /cmd_vel, /diagnostics]
      # Nothing else reaches a robot. Give each topic that you add a maximum age.
      send: ["/*/diagnostics"]
      max_age: {"/*/diagnostics": 5s}
