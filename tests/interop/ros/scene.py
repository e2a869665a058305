"""A rover that drives a circle in a room, as the messages of ROS 2."""

import array
import math
import struct
import zlib

import numpy
from diagnostic_msgs.msg import DiagnosticArray, DiagnosticStatus, KeyValue
from geometry_msgs.msg import (
    Point,
    Pose,
    PoseStamped,
    Quaternion,
    Transform,
    TransformStamped,
    Vector3,
)
from nav_msgs.msg import MapMetaData, OccupancyGrid, Odometry, Path
from sensor_msgs.msg import (
    CameraInfo,
    CompressedImage,
    Image,
    JointState,
    LaserScan,
    NavSatFix,
    NavSatStatus,
    PointCloud2,
    PointField,
)
from std_msgs.msg import ColorRGBA, Header, String
from tf2_msgs.msg import TFMessage
from visualization_msgs.msg import Marker

LATCHED = ("/tf_static", "/map", "/robot_description")
WIDTH, HEIGHT, FOCAL = 160, 120, 110.0
# From the middle of the room to its walls, in m.
ROOM = 4.0
# No transform is published for the wheel, so the joint states turn it.
URDF = """<robot name="rover">
  <link name="base"><visual><geometry><box size="0.5 0.25 0.25"/></geometry></visual></link>
  <link name="wheel"><visual><geometry><sphere radius="0.125"/></geometry></visual></link>
  <joint name="right_wheel" type="continuous">
    <parent link="base"/><child link="wheel"/><origin xyz="0 -0.25 0"/><axis xyz="0 1 0"/>
  </joint>
</robot>"""


def place(step):
    """x, y and heading."""
    angle = step / 10
    return 2 * math.cos(angle), 2 * math.sin(angle), angle + math.pi / 2


def pose(step):
    x, y, heading = place(step)
    return Pose(position=Point(x=x, y=y), orientation=Quaternion(z=math.sin(heading / 2), w=math.cos(heading / 2)))


def ranges(step, angles):
    """To the walls."""
    x, y, heading = place(step)
    dx, dy = numpy.cos(angles + heading), numpy.sin(angles + heading)
    with numpy.errstate(divide="ignore"):
        return numpy.minimum((numpy.copysign(ROOM, dx) - x) / dx, (numpy.copysign(ROOM, dy) - y) / dy)


def picture(step):
    angles = numpy.arctan((WIDTH / 2 - numpy.arange(WIDTH)) / FOCAL)
    depth = ranges(step, angles) * numpy.cos(angles)
    height = (HEIGHT / 2 - numpy.arange(HEIGHT))[:, None] / FOCAL * depth
    wall = numpy.array([230, 170, 110]) * (1 - depth[None, :, None] / 12)
    return numpy.where(height[..., None] < -0.5, [70, 80, 90], numpy.where(height[..., None] > 1, [170, 200, 235], wall)).astype("u1")


def png(pixels):
    def chunk(kind, data):
        return struct.pack(">I", len(data)) + kind + data + struct.pack(">I", zlib.crc32(kind + data))

    rows = zlib.compress(b"".join(b"\0" + row.tobytes() for row in pixels))
    return b"\x89PNG\r\n\x1a\n" + chunk(b"IHDR", struct.pack(">IIBBBBB", WIDTH, HEIGHT, 8, 2, 0, 0, 0)) + chunk(b"IDAT", rows) + chunk(b"IEND", b"")


def cloud(step):
    """With the padding of PCL's PointXYZI, and noise."""
    angles, heights = (it.ravel() for it in numpy.meshgrid(numpy.linspace(-math.pi, math.pi, 512), numpy.linspace(-0.3, 1.2, 16)))
    distances = ranges(step, angles) + numpy.random.default_rng(step).normal(0, 0.01, angles.size)
    points = numpy.zeros((angles.size, 8), "<f4")
    points[:, 0], points[:, 1], points[:, 2] = distances * numpy.cos(angles), distances * numpy.sin(angles), heights
    points[:, 4] = numpy.round(heights * 40)
    return points


def messages(step, stamp):
    def header(frame):
        return Header(stamp=stamp, frame_id=frame)

    def transform(parent, child, position, rotation):
        own = Transform(translation=Vector3(x=position.x, y=position.y, z=position.z), rotation=rotation)
        return TransformStamped(header=header(parent), child_frame_id=child, transform=own)

    def data(values):
        return array.array("B", bytes(values))

    here, points, pixels = pose(step), cloud(step), picture(step)
    mounts = [
        transform("base", "lidar", Point(z=0.3), Quaternion()),
        transform("base", "camera", Point(x=0.25, z=0.5), Quaternion(x=-0.5, y=0.5, z=-0.5, w=0.5)),
    ]
    names = (("x", 0), ("y", 4), ("z", 8), ("intensity", 16))
    fields = [PointField(name=name, offset=offset, datatype=PointField.FLOAT32, count=1) for name, offset in names]
    cells = numpy.pad(numpy.zeros((78, 78), "i1"), 1, constant_values=100)
    cells[1:20, 1:12] = -1
    grid = MapMetaData(resolution=0.1, width=80, height=80, origin=Pose(position=Point(x=-ROOM, y=-ROOM)))
    odometry = Odometry(header=header("map"), child_frame_id="base")
    odometry.pose.pose, odometry.twist.twist.linear.x = here, 2.0
    # Some drivers leave the default, STATUS_UNKNOWN.
    status = NavSatStatus() if step % 2 else NavSatStatus(status=NavSatStatus.STATUS_FIX)
    charge = KeyValue(key="percent", value=str(20 - step / 4))
    battery = DiagnosticStatus(level=DiagnosticStatus.WARN, name="battery", message="low", values=[charge])
    return {
        "/robot_description": String(data=URDF),
        "/diagnostics": DiagnosticArray(header=header(""), status=[battery]),
        "/tf_static": TFMessage(transforms=mounts),
        "/tf": TFMessage(transforms=[transform("map", "base", here.position, here.orientation)]),
        "/map": OccupancyGrid(header=header("map"), info=grid, data=array.array("b", cells.tobytes())),
        "/camera/image": Image(header=header("camera"), width=WIDTH, height=HEIGHT, step=3 * WIDTH, encoding="rgb8", data=data(pixels)),
        "/camera/camera_info": CameraInfo(
            header=header("camera"), width=WIDTH, height=HEIGHT, k=[FOCAL, 0.0, WIDTH / 2, 0.0, FOCAL, HEIGHT / 2, 0.0, 0.0, 1.0]
        ),
        "/rear/compressed": CompressedImage(header=header("rear"), format="png", data=data(png(picture(step + 31)))),
        "/points": PointCloud2(
            header=header("lidar"), width=len(points), height=1, fields=fields, point_step=32, row_step=points.nbytes, data=data(points)
        ),
        "/scan": LaserScan(
            header=header("lidar"), angle_increment=math.pi / 90, range_max=20.0, ranges=ranges(step, numpy.arange(180) * math.pi / 90).tolist()
        ),
        "/odom": odometry,
        "/goal": PoseStamped(header=header("map"), pose=pose(step + 12)),
        "/plan": Path(header=header("map"), poses=[PoseStamped(pose=pose(step + ahead)) for ahead in range(13)]),
        "/fix": NavSatFix(header=header("base"), status=status, latitude=48.137 + step * 1e-6, longitude=11.575),
        "/obstacle": Marker(
            header=header("map"), ns="boxes", id=7, type=Marker.CUBE, pose=Pose(position=Point(z=0.25)),
            scale=Vector3(x=1.0, y=0.5, z=0.5), color=ColorRGBA(r=0.9, g=0.3, b=0.2, a=1.0),
        ),
        "/joint_states": JointState(header=header(""), name=["left_wheel", "right_wheel"], position=[step * 0.9, step * 1.1]),
    }


def shapes(sent):
    """What Rerun must have of some messages, by entity and component, as `rerun_peer.py last` prints it."""

    def xyz(*points):
        return numpy.array([[it.x, it.y, it.z] for it in points], "f4").tolist()

    def checksum(data):
        return zlib.crc32(bytes(data))

    base, camera = sent["/tf"].transforms[0].transform, sent["/tf_static"].transforms[1].transform
    points = numpy.frombuffer(sent["/points"].data, "<f4").reshape(-1, 8)[:, :3]
    cells = numpy.frombuffer(sent["/map"].data, "u1").reshape(80, 80)
    return {
        "camera/image Image:buffer": checksum(sent["/camera/image"].data),
        "rear/compressed EncodedImage:blob": checksum(sent["/rear/compressed"].data),
        "points Points3D:positions": checksum(points.tobytes()),
        "points CoordinateFrame:frame": ["lidar"],
        "map GridMap:data": checksum(cells[::-1].tobytes()),
        "tf/base Transform3D:translation": xyz(base.translation),
        "tf/base Transform3D:quaternion": numpy.array([[0, 0, base.rotation.z, base.rotation.w]], "f4").tolist(),
        "tf/base Transform3D:parent_frame": ["map"],
        "tf_static/camera Transform3D:translation": xyz(camera.translation),
        "tf_static/camera Transform3D:quaternion": [[-0.5, 0.5, -0.5, 0.5]],
        "camera/camera_info Pinhole:image_from_camera": [[FOCAL, 0.0, 0.0, 0.0, FOCAL, 0.0, WIDTH / 2, HEIGHT / 2, 1.0]],
        "odom InstancePoses3D:translations": xyz(sent["/odom"].pose.pose.position),
        "goal InstancePoses3D:translations": xyz(sent["/goal"].pose.position),
        "plan LineStrips3D:strips": [xyz(*(it.pose.position for it in sent["/plan"].poses))],
        "scan CoordinateFrame:frame": ["lidar"],
        "fix GeoPoints:positions": [[sent["/fix"].latitude, sent["/fix"].longitude]],
        "obstacle/boxes/7 Boxes3D:half_sizes": [[0.5, 0.25, 0.25]],
        "joint_states/position/right_wheel Scalars:scalars": [sent["/joint_states"].position[1]],
        "robot_description/base/0 Boxes3D:half_sizes": [[0.25, 0.125, 0.125]],
        "tf/wheel Transform3D:translation": [[0.0, -0.25, 0.0]],
        "diagnostics/battery StateChange:state": ["WARN"],
        "diagnostics/battery/percent Scalars:scalars": [float(sent["/diagnostics"].status[0].values[0].value)],
        "rosout TextLog:text": ["[rover] the battery is low"],
    }
