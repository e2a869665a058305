"""A bag of an arm with its model, diagnostics, depth images and video, and what Rerun must have of it.

write FOLDER        writes FOLDER/bag, and installs the package of the meshes in FOLDER/install
check FOLDER FILE   reads the .rrd file with Rerun's package; Rerun's URDF loader says where turning joints must be
"""

import io
import struct
import sys
from collections import defaultdict
from pathlib import Path

import numpy as np
import rerun as rr
from PIL import Image
from rosbags.rosbag2 import StoragePlugin, Writer
from rosbags.typesys import Stores, get_types_from_msg, get_typestore

START = 1_780_000_000 * 10**9
STEPS = 4

URDF = """<?xml version="1.0"?>
<robot name="arm">
  <material name="orange"><color rgba="1 0.4 0 1"/></material>
  <link name="base">
    <visual><geometry><box size="0.5 0.5 0.25"/></geometry><material name="orange"/></visual>
    <visual><origin xyz="0 0 0.25"/><geometry><sphere radius="0.125"/></geometry></visual>
  </link>
  <link name="upper"><visual><geometry><cylinder length="0.5" radius="0.0625"/></geometry></visual></link>
  <link name="lower"><visual><geometry><mesh filename="package://absent/lower.stl"/></geometry></visual></link>
  <link name="hand">
    <visual><geometry><mesh filename="package://arm/hand.stl" scale="0.25 0.25 0.5"/></geometry><material name="orange"/></visual>
  </link>
  <link name="finger"><visual><geometry><mesh filename="package://arm/../private.stl"/></geometry></visual></link>
  <link name="camera"/>
  <joint name="shoulder" type="continuous">
    <parent link="base"/><child link="upper"/><origin xyz="0 0 0.5" rpy="0.3 -0.2 0.7"/><axis xyz="0 0.6 0.8"/>
  </joint>
  <joint name="elbow" type="continuous"><parent link="upper"/><child link="lower"/></joint>
  <joint name="slide" type="prismatic">
    <parent link="lower"/><child link="hand"/><origin xyz="0.1 0 0.2" rpy="0 0.5 0"/><axis xyz="0 0 1"/>
    <limit lower="0" upper="1" effort="1" velocity="1"/>
  </joint>
  <joint name="grip" type="continuous">
    <parent link="hand"/><child link="finger"/><mimic joint="shoulder" multiplier="-2" offset="0.1"/>
  </joint>
  <joint name="mount" type="fixed"><parent link="base"/><child link="camera"/><origin xyz="0.25 0 0" rpy="-1.5 0 -1.5"/></joint>
</robot>"""

STL = b"solid s\nfacet normal 0 0 1\nouter loop\nvertex 0 0 0\nvertex 1 0 0\nvertex 0 1 0\nendloop\nendfacet\nendsolid s\n"

# A key frame and a delta frame of 32 x 32 pixels, from libx264.
H264 = [
    bytes.fromhex(
        "000000016742c00ada25a1000003000100000300148f1226a00000000168ce0fc8000000016588843a198a00022171c000409e2400042d16db78"
        "3152ca2a59162b1400043663800080f44800084ca6dbca54b2952fdae0"
    ),
    bytes.fromhex(
        "00000001419a202ebc6c500010208a0002041140004082280008104500010208a0002041140004082280008104500010208a000204114000408228"
        "0008104500010208a00020411400040822800081044400040a508800081eac4cd099ac5a16a257e788c8e8f4d1e9affe788c8e84a684a6bf80"
    ),
]

# The pixels 0, 3, 5 and 0. In RVL they are the nibbles: 1 zero, 2 others, +3, +2, 1 zero, no others.
PIXELS = np.array([[0, 3], [5, 0]], "<u2")
RVL = struct.pack("<III", 2, 2, 0x1264_1000)
DEPTH_HEADER = struct.pack("<iff", 0, 10100.0, -1009.0)

VIDEO_TYPES = {
    "foxglove_msgs/msg/CompressedVideo": "builtin_interfaces/Time timestamp\nstring frame_id\nuint8[] data\nstring format",
    "ffmpeg_image_transport_msgs/msg/FFMPEGPacket": (
        "std_msgs/Header header\nint32 width\nint32 height\nstring encoding\nuint64 pts\nuint8 flags\nbool is_bigendian\nuint8[] data"
    ),
}


def png():
    file = io.BytesIO()
    Image.fromarray(PIXELS).save(file, "PNG")
    return file.getvalue()


def positions(step):
    return {"shoulder": 0.4 * step, "elbow": 1.0, "slide": 0.1 * step}


def messages(types, step):
    def make(name, *members):
        return types[name.replace("/", "/msg/")](*members)

    def header(frame):
        return make("std_msgs/Header", stamp, frame)

    def image(format, data):
        return make("sensor_msgs/CompressedImage", header("camera"), format, np.frombuffer(data, "u1"))

    stamp = make("builtin_interfaces/Time", START // 10**9 + step, 0)
    if step == 0:
        yield "/robot_description", make("std_msgs/String", URDF)
    # Only the elbow is in tf, and it disagrees with the joint states.
    elbow = make("geometry_msgs/Transform", make("geometry_msgs/Vector3", 0, 0, 0.25), make("geometry_msgs/Quaternion", 0, 0, 0, 1))
    yield "/tf", make("tf2_msgs/TFMessage", [make("geometry_msgs/TransformStamped", header("upper"), "lower", elbow)])
    joints, nothing = positions(step), np.array([])
    yield "/joint_states", make("sensor_msgs/JointState", header(""), list(joints), np.array(list(joints.values())), nothing, nothing)

    level, text = (0, "fine") if step < 2 else (2, "overheated")
    values = [make("diagnostic_msgs/KeyValue", "celsius", str(70.5 + 10 * step)), make("diagnostic_msgs/KeyValue", "port", "can0")]
    status = make("diagnostic_msgs/DiagnosticStatus", level, "motor", text, "m1", values)
    yield "/diagnostics", make("diagnostic_msgs/DiagnosticArray", header(""), [status])

    for encoding in ("16UC1", "32FC1"):
        yield f"/png{encoding}", image(f"{encoding}; compressedDepth png", DEPTH_HEADER + png())
        yield f"/rvl{encoding}", image(f"{encoding}; compressedDepth rvl", DEPTH_HEADER + RVL)
    frame = np.frombuffer(H264[step % 2], "u1")
    yield "/h264", image("h264", frame)
    yield "/foxglove", make("foxglove_msgs/CompressedVideo", stamp, "camera", frame, "h264")
    yield "/ffmpeg", make("ffmpeg_image_transport_msgs/FFMPEGPacket", header("camera"), 32, 32, "libx264", step, 1 - step % 2, False, frame)


def write(folder):
    share = folder / "install/share"
    for name, content in {"ament_index/resource_index/packages/arm": b"", "arm/hand.stl": STL, "private.stl": STL}.items():
        (share / name).parent.mkdir(parents=True, exist_ok=True)
        (share / name).write_bytes(content)
    store = get_typestore(Stores.ROS2_JAZZY)
    for name, definition in VIDEO_TYPES.items():
        store.register(get_types_from_msg(definition, name))
    connections = {}
    with Writer(folder / "bag", version=9, storage_plugin=StoragePlugin.MCAP) as bag:
        for step in range(STEPS):
            for order, (topic, message) in enumerate(messages(store.types, step)):
                if topic not in connections:
                    connections[topic] = bag.add_connection(topic, message.__msgtype__, typestore=store)
                bag.write(connections[topic], START + step * 10**9 + order, store.serialize_cdr(message, message.__msgtype__))


def read(file):
    """The first instance of each row, by entity and component, in the order of time."""
    rows = defaultdict(list)
    for chunk in rr.experimental.RrdReader(file).stream():
        batch, entity = chunk.to_record_batch(), str(chunk.entity_path).split("/", 2)[-1]
        times = batch["time"].cast("int64").to_pylist() if "time" in batch.schema.names else [0] * len(batch)
        for name in (field.name for field in batch.schema if field.metadata[b"rerun:kind"] == b"data"):
            rows[f"{entity} {name}"] += [(time, values[0]) for time, values in zip(times, batch[name].to_pylist(), strict=True) if values]
    return {key: [value for _, value in sorted(found, key=lambda row: row[0])] for key, found in rows.items()}


def check_visuals(shown):
    orange = 0xFF6600FF
    for key, value in {
        "base/0 Boxes3D:half_sizes": [0.25, 0.25, 0.125],
        "base/0 Boxes3D:colors": orange,
        "base/1 Ellipsoids3D:half_sizes": [0.125] * 3,
        "base/1 InstancePoses3D:translations": [0, 0, 0.25],
        "upper/0 Cylinders3D:lengths": 0.5,
        "hand/0 CoordinateFrame:frame": "hand",
        "hand/0 InstancePoses3D:scales": [0.25, 0.25, 0.5],
        "hand/0 Asset3D:blob": list(STL),
        "hand/0 Asset3D:media_type": "model/stl",
        "hand/0 Asset3D:albedo_factor": orange,
    }.items():
        assert shown[f"robot_description/{key}"] == [value], key
    assert [key for key in shown if key.endswith("Asset3D:blob")] == ["robot_description/hand/0 Asset3D:blob"]


def check_joints(shown, folder):
    def check(topic, name, values):
        joint = tree.get_joint_by_name(name)
        entity = f"{topic}/{joint.child_link} Transform3D"
        assert shown[f"{entity}:parent_frame"] == [joint.parent_link] * len(values), entity
        for component in ("translation", "quaternion"):
            wanted = [getattr(joint.compute_transform(value), component).as_arrow_array()[0].as_py() for value in values]
            np.testing.assert_allclose(shown[f"{entity}:{component}"], wanted, atol=1e-6, err_msg=entity)

    (folder / "arm.urdf").write_text(URDF)
    tree = rr.urdf.UrdfTree.from_file_path(folder / "arm.urdf")
    steps = [positions(step) for step in range(STEPS)]
    check("tf_static", "mount", [0])
    check("tf_static", "shoulder", [0])
    check("tf", "shoulder", [step["shoulder"] for step in steps])
    check("tf", "grip", [-2 * step["shoulder"] + 0.1 for step in steps])
    # ROS slides along the axis in the joint's frame. Rerun's loader does not turn that axis with the origin.
    slid = [[0.1 + step["slide"] * np.sin(0.5), 0, 0.2 + step["slide"] * np.cos(0.5)] for step in steps]
    np.testing.assert_allclose(shown["tf/hand Transform3D:translation"], slid, atol=1e-6)
    assert shown["tf/lower Transform3D:translation"] == [[0, 0, 0.25]] * STEPS, "tf alone moves the elbow"


def check_diagnostics(shown):
    motor = "diagnostics/m1/motor"
    assert shown[f"{motor} StateChange:state"] == ["OK", "OK", "ERROR", "ERROR"]
    assert shown[f"{motor} TextLog:text"] == ["[motor] OK: fine", "[motor] ERROR: overheated"]
    assert shown[f"{motor} TextLog:level"] == ["INFO", "ERROR"]
    assert shown[f"{motor}/celsius Scalars:scalars"] == [70.5, 80.5, 90.5, 100.5]
    assert "port: can0" in shown[f"{motor} TextDocument:text"][-1]


def check_pictures(shown):
    for topic, wanted in {
        "png16UC1": (png(), "image/png", 1000),
        "rvl16UC1": (bytes(12) + RVL, "application/rvl", 1000),
        "png32FC1": (DEPTH_HEADER + RVL, "application/rvl", 1),
        "rvl32FC1": (DEPTH_HEADER + RVL, "application/rvl", 1),
    }.items():
        blob, media_type, meter = (shown[f"{topic} EncodedDepthImage:{name}"][-1] for name in ("blob", "media_type", "meter"))
        assert (bytes(blob), media_type, meter) == wanted, topic
    for topic in ("h264", "foxglove", "ffmpeg"):
        assert [bytes(sample) for sample in shown[f"{topic} VideoStream:sample"]] == H264 * 2, topic
        assert set(shown[f"{topic} VideoStream:codec"]) == {rr.VideoCodec.H264.value}, topic
        assert shown[f"{topic} CoordinateFrame:frame"][-1] == "camera_image_plane", topic


def check(folder, file):
    shown = read(file)
    check_visuals(shown)
    check_joints(shown, folder)
    check_diagnostics(shown)
    check_pictures(shown)


{"write": write, "check": check}[sys.argv[1]](Path(sys.argv[2]), *sys.argv[3:])
