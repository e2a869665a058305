# Records the sensors of a plant, watches them for anomalies, and raises alerts.
# Set arguments on the command line: sim:=false 'broker:=mqtt://localhost/plant/#'
version: 1

args:
  broker: {default: none, help: "MQTT broker and topics: mqtt://HOST/FILTER"}
  domain: {default: 10, help: "DDS domain"}
  interface: {default: lo, help: "network interface; lo: this machine only"}
  port: {default: 0, help: "port of the dashboard; 0: a free one"}
  sim: {default: true, help: "also run two simulated pumps"}

sites:
  plant: {domain: "${domain}", interfaces: "${interface}"}
site: plant

nodes:
  # Records every topic, and serves the dashboard to this machine only.
  recorder:
    kind: record
    params:
      http: "127.0.0.1:${port}"
      alerts: "${launch_dir}/plant-alerts.yaml"
      # dir: "${launch_dir}/recording"   # without it, each run has its own
      # keep: 30d

  # Learns what is normal as it runs; it needs no training.
  detector: {kind: detect, needs: recorder, params: {topics: "*"}}

  broker:
    kind: ingress
    if: "${broker} != none"
    needs: [recorder, detector]
    params:
      listen: ["${broker}"]   # or line protocol: line+udp://127.0.0.1:8089
      # pattern: ["plant/{point}/{table}"]

  # They stand in for your machines. The second one develops a fault.
  pump1:
    kind: pump
    if: "${sim}"
    needs: [recorder, detector]
    params: {seed: 1, faults: {kinds: []}}
  pump2:
    kind: pump
    if: "${sim}"
    needs: [recorder, detector]
    params: {seed: 2, faults: {kinds: [stuck_current], first_s: 15}}
