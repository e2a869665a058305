# yaml-language-server: $schema=launch.schema.json
# Two sites on one machine: a plant with three pumps and a robot arm, an exchange with a trading
# gateway. Each has a DDS domain of its own, a recorder and detectors; zenoh bridges forward anomalies
# across, and the viewer shows both. Each recorder has its own dashboard.
#
#   tidewire up launch/demo.yaml
#   tidewire up launch/demo.yaml --for 0 rate:=8000 view:=false
version: 1

args:
  rate: {default: 5000, help: "quotes and trades per second"}
  seed: {default: 1, help: "seed of the market; the machines have their own"}
  arm_seed: {default: 1, help: "seed of the arm's moves"}
  quiet: {default: 12, help: "seconds before the first fault; 1e9: none, to train on"}
  view: {default: true, help: "whether to show it in Rerun"}
  target: {default: auto, help: "where the viewer shows: auto, spawn, web, save:FILE, connect:URL"}
  interface: {default: lo, help: "network interface of DDS; lo keeps the demo on this machine"}
  page: {default: 0, help: "TCP port of the plant's dashboard, on loopback; 0: a free one"}
  port: {default: 7447, help: "TCP port of the bridge between the sites, on loopback"}

sites:
  plant: {domain: 42, interfaces: "${interface}"}
  exchange: {domain: 43, interfaces: "${interface}"}

x-respawn: &always-back
  policy: always
  backoff: 250ms
  max_backoff: 2s

nodes:
  # --- plant ---
  plant-recorder:
    kind: record
    resources: {class: record}
    site: plant
    respawn: *always-back
    params: {http: "127.0.0.1:${page}", boards: boards/plant}

  pump1:
    kind: pump
    resources: {class: control}
    site: plant
    needs: [plant-recorder, plant-detector]
    params:
      seed: 11
      faults: {kinds: [bearing], first_s: "${quiet}", every_s: 40}

  pump2:
    kind: pump
    resources: {class: control}
    site: plant
    needs: [plant-recorder, plant-detector]
    params:
      seed: 12
      load: 0.8
      faults: {kinds: [stuck_current, stuck_temperature], first_s: "${quiet}", every_s: 40}

  pump3:
    kind: pump
    resources: {class: control}
    site: plant
    needs: [plant-recorder, plant-detector]
    params:
      seed: 13
      load: 0.6
      shaft_hz: 24.6
      faults: {kinds: [drift], first_s: "${quiet}", every_s: 40}

  arm1:
    kind: arm
    site: plant
    needs: [plant-recorder, plant-detector]
    resources: {deadline: 5ms}
    params:
      seed: "${arm_seed}"
      faults: {kinds: [collision], first_s: "${quiet}", every_s: 40}

  plant-detector:
    kind: detect
    site: plant
    needs: plant-recorder
    params:
      models: [models/vibration.twm, models/current.twm, models/temperature.twm, models/joint_states.twm]

  plant-bridge:
    kind: bridge
    resources: {class: record}
    site: plant
    needs: plant-recorder
    params:
      listen: ["tcp/127.0.0.1:${port}"]
      allow: [anomaly]

  # --- exchange ---
  exchange-recorder:
    kind: record
    resources: {class: record}
    site: exchange
    respawn: *always-back
    params: {http: "127.0.0.1:0", boards: boards/exchange}

  gateway:
    kind: gateway
    resources: {class: control}
    site: exchange
    needs: [exchange-recorder, exchange-detector]
    params:
      rate: "${rate}"
      seed: "${seed}"
      faults: {kinds: [flash_crash, stale_feed], first_s: "${quiet}", every_s: 20}

  exchange-detector:
    kind: detect
    site: exchange
    needs: exchange-recorder
    params: {models: [models/quotes.twm]}

  exchange-bridge:
    kind: bridge
    resources: {class: record}
    site: exchange
    needs: exchange-recorder
    params:
      connect: ["tcp/127.0.0.1:${port}"]
      allow: [anomaly]

  # --- both ---
  viewer:
    kind: view
    site: plant
    if: "${view}"
    needs: [plant-recorder, exchange-recorder]
    params: {max_hz: 50, target: "${target}"}
