# yaml-language-server: $schema=launch.schema.json
# A recorded experiment of the Skoltech Anomaly Benchmark on the bus: a valve of a water circuit is
# closed and opened again. The detector was trained on the anomaly-free part.
#
#   git clone https://github.com/waico/SKAB
#   tidewire up launch/skab.yaml data:=$PWD/SKAB/data --for 60s
#
# Without `data:=`, the files are in $TIDEWIRE_DATA/skab, or in ./skab. A relative path starts at the
# folder of this file if it exists there, and otherwise at the current folder.
version: 1

args:
  data: {default: "${env:TIDEWIRE_DATA:-.}/skab", help: "folder with the SKAB files"}
  run: {default: valve1/0.csv, help: "which experiment"}
  speed: {default: 60, help: "times faster than recorded"}

sites:
  bench: {domain: 44}

nodes:
  recorder:
    kind: record
    site: bench
    params: {types: ["${launch_dir}/../examples/skab"]}

  rig:
    kind: csv
    site: bench
    needs: [recorder, detector]
    params:
      file: "${data}/${run}"
      type: skab::Row
      types: ["${launch_dir}/../examples/skab"]
      topic: skab
      zone: UTC
      speed: "${speed}"

  detector:
    kind: detect
    site: bench
    needs: recorder
    params:
      models: [models/skab.twm]
      types: ["${launch_dir}/../examples/skab"]
