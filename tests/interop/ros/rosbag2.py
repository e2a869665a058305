"""The service types of rosbag2_interfaces for rclpy. PyPI has no wheel of that package, and compiling it takes minutes.

Each request and response has the bytes of a standard message. So a type is put together from the type support of two such messages,
under the names that rosidl would give it. Requests and replies then take their usual way through rcl, rmw_fastrtps and Fast DDS.
"""

import ctypes

from builtin_interfaces.msg import Time
from rclpy.type_support import check_for_type_support
from std_msgs.msg import Bool, Empty, Float64, UInt64
from std_srvs.srv import Trigger

# The name of the type, its request and its response.
SERVICES = {
    "pause": ("Pause", Empty, Empty),
    "resume": ("Resume", Empty, Empty),
    "toggle_paused": ("TogglePaused", Empty, Empty),
    "is_paused": ("IsPaused", Empty, Bool),
    "snapshot": ("Snapshot", Empty, Bool),
    "get_rate": ("GetRate", Empty, Float64),
    "set_rate": ("SetRate", Float64, Bool),
    "seek": ("Seek", Time, Bool),
    "play_next": ("PlayNext", Empty, Bool),
    "burst": ("Burst", UInt64, UInt64),
    "stop": ("Stop", Empty, Empty),
}
NAMESPACE = "rosbag2_interfaces::srv"
FAST_DDS = b"rosidl_typesupport_fastrtps_c"

# The structures of rosidl consist of pointers. These are their counts, and the positions of those that are replaced.
MESSAGE_SUPPORT, MESSAGE_CALLBACKS, SERVICE_SUPPORT = 6, 7, 11
DATA, HANDLE_FUNCTION, REQUEST_SUPPORT, RESPONSE_SUPPORT = 1, 2, 3, 4

POINTER = ctypes.c_void_p
open_capsule = ctypes.PYFUNCTYPE(POINTER, ctypes.py_object, POINTER)(("PyCapsule_GetPointer", ctypes.pythonapi))
new_capsule = ctypes.PYFUNCTYPE(ctypes.py_object, POINTER, POINTER, POINTER)(("PyCapsule_New", ctypes.pythonapi))
# ROS 2 keeps pointers to these.
KEPT = []


def address(value):
    KEPT.append(value)
    return ctypes.addressof(value)


def text(value):
    return address(ctypes.create_string_buffer(value.encode()))


def structure(pointers):
    return address((POINTER * len(pointers))(*pointers))


def read(pointer, count):
    return list((POINTER * count).from_address(pointer))


def support_of(interface):
    check_for_type_support(interface)
    return open_capsule(type(interface)._TYPE_SUPPORT, None)


def for_fast_dds(support):
    handle = ctypes.PYFUNCTYPE(POINTER, POINTER, ctypes.c_char_p)(read(support, 3)[HANDLE_FUNCTION])
    return handle(support, FAST_DDS)


def renamed(message, name):
    support = read(for_fast_dds(support_of(message)), MESSAGE_SUPPORT)
    functions = read(support[DATA], MESSAGE_CALLBACKS)[2:]
    support[DATA] = structure([text(NAMESPACE), text(name), *functions])
    return structure(support)


def service_type(service):
    name, request, response = SERVICES[service]
    support = read(for_fast_dds(support_of(Trigger)), SERVICE_SUPPORT)
    messages = [renamed(request, f"{name}_Request"), renamed(response, f"{name}_Response")]
    support[DATA] = structure([text(NAMESPACE), text(name), *messages])
    support[REQUEST_SUPPORT], support[RESPONSE_SUPPORT] = support_of(request), support_of(response)
    metaclass = type(f"Metaclass_{name}", (type,), {"_TYPE_SUPPORT": new_capsule(structure(support), None, None)})
    return metaclass(name, (), {"Request": request, "Response": response})


def request(service, argument):
    kind = SERVICES[service][1]
    if kind is Time:
        return Time(sec=int(argument) // 10**9, nanosec=int(argument) % 10**9)
    if kind is Empty:
        return Empty()
    return kind(data=float(argument) if kind is Float64 else int(argument))
