# Records the sensors of a plant, and watches them for anomalies.
# Set an argument on the command line: sim:=false port:=8080
version: 1

args:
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
      # keep: 30d

  # Learns what is normal as it runs; it needs no training.
  detector:
    kind: detect
    needs: recorder
    params: {topics: [current, temperature]}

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

  # Your sensors can send InfluxDB line protocol; each measurement is a topic:
  # sensors: {kind: ingress, params: {listen: "line+udp://127.0.0.1:8089"}}
