# Records a ROS 2 robot, and watches its IMU for anomalies.
# Set an argument on the command line: sim:=false port:=8080
version: 1

args:
  domain: {default: "${env:ROS_DOMAIN_ID:-0}", help: "the robot's DDS domain"}
  port: {default: 0, help: "port of the dashboard; 0: a free one"}
  sim: {default: true, help: "also run a simulated arm"}

domain: "${domain}"

nodes:
  # Records every topic, and serves the dashboard to this machine only.
  recorder:
    kind: record
    params:
      http: "127.0.0.1:${port}"
      # exclude: ["/camera/*"]
      # max_size: 50GB

  # Learns what is normal as it runs; it needs no training. Joints that move
  # freely need a model instead: see `tidewire train --help`.
  detector:
    kind: detect
    needs: recorder
    params: {topics: "*imu*"}

  # Stands in until the robot publishes. ROS 2 nodes do not see its topics.
  arm:
    kind: arm
    if: "${sim}"
    needs: [recorder, detector]

  # Your own programs start and stop with the others:
  # driver: {run: "ros2 launch my_robot bringup.launch.py", needs: recorder}
