//! The shipped types: sensors, market data, events, benchmark blocks, and replay control.
//!
//! This crate holds seven IDL files and the code generated from them, and the common messages of
//! ROS 2 (`ros2/*.idl`), which are known at run time only. Start with the `*.idl` files beside
//! `Cargo.toml`; every type has its run-time description in [`registry`], so that the command line,
//! the recorder and SQL know it as well as Rust does. All are `@final`, and keyed by their
//! collection point except the benchmark blocks. [`line`] reads and writes rows of line protocol
//! without copying their strings.
//!
//! ```
//! use tidewire_types::{registry, sensor::Vibration};
//! use tidewire_types::idl::{decode, Encoding, TypeSupport};
//!
//! let sample = Vibration { point: "plant/pump1".into(), x: 0.25, ..Default::default() };
//! let mut payload = Vec::new();
//! sample.encode(Encoding::default(), &mut payload);
//! assert_eq!(Vibration::decode(&payload)?, sample);
//!
//! let known = registry().get("tidewire::sensor::Vibration").expect("it is shipped");
//! assert_eq!(decode(&known, &payload)?.get("point").and_then(|p| p.as_str()), sample.point());
//! # Ok::<(), tidewire_types::idl::CdrError>(())
//! ```

use std::sync::OnceLock;

use tidewire_idl::TypeRegistry;

pub use tidewire_idl as idl;

mod generated {
    #![allow(clippy::all, clippy::pedantic, clippy::undocumented_unsafe_blocks)]
    #![allow(dead_code, unused_imports, unused_variables, unused_mut, non_camel_case_types)]
    include!(concat!(env!("OUT_DIR"), "/idl.rs"));
}

pub mod line;
pub mod ros;

pub use generated::tidewire::{bench, event, market, replay, sensor};

/// The IDL texts the types are made from: file name and content.
pub const IDL: [(&str, &str); 7] = [
    ("sensor.idl", include_str!("../sensor.idl")),
    ("market.idl", include_str!("../market.idl")),
    ("event.idl", include_str!("../event.idl")),
    ("bench.idl", include_str!("../bench.idl")),
    ("line.idl", include_str!("../line.idl")),
    ("field.idl", include_str!("../field.idl")),
    ("replay.idl", include_str!("../replay.idl")),
];

/// The IDL texts of the ROS 2 messages that are known at run time: file name and content, each
/// after those it includes. Types have the names they have on the wire,
/// `std_msgs::msg::dds_::String_`.
pub const ROS2_IDL: [(&str, &str); 13] = [
    ("builtin_interfaces.idl", include_str!("../ros2/builtin_interfaces.idl")),
    ("std_msgs.idl", include_str!("../ros2/std_msgs.idl")),
    ("geometry_msgs.idl", include_str!("../ros2/geometry_msgs.idl")),
    ("sensor_msgs.idl", include_str!("../ros2/sensor_msgs.idl")),
    ("nav_msgs.idl", include_str!("../ros2/nav_msgs.idl")),
    ("tf2_msgs.idl", include_str!("../ros2/tf2_msgs.idl")),
    ("diagnostic_msgs.idl", include_str!("../ros2/diagnostic_msgs.idl")),
    ("rcl_interfaces.idl", include_str!("../ros2/rcl_interfaces.idl")),
    ("rosgraph_msgs.idl", include_str!("../ros2/rosgraph_msgs.idl")),
    ("rmw_dds_common.idl", include_str!("../ros2/rmw_dds_common.idl")),
    ("unique_identifier_msgs.idl", include_str!("../ros2/unique_identifier_msgs.idl")),
    ("service_msgs.idl", include_str!("../ros2/service_msgs.idl")),
    ("action_msgs.idl", include_str!("../ros2/action_msgs.idl")),
];

/// The other packages of ROS 2's `common_interfaces`, in the same way. They include those of
/// [`ROS2_IDL`].
pub const ROS2_COMMON_IDL: &[(&str, &str)] = &[
    ("actionlib_msgs.idl", include_str!("../ros2/actionlib_msgs.idl")),
    ("shape_msgs.idl", include_str!("../ros2/shape_msgs.idl")),
    ("std_srvs.idl", include_str!("../ros2/std_srvs.idl")),
    ("stereo_msgs.idl", include_str!("../ros2/stereo_msgs.idl")),
    ("trajectory_msgs.idl", include_str!("../ros2/trajectory_msgs.idl")),
    ("visualization_msgs.idl", include_str!("../ros2/visualization_msgs.idl")),
];

/// A registry of all shipped types, to which others can be added. A ROS 2 message that is added
/// takes the place of a shipped one of the same name.
pub fn registry() -> TypeRegistry {
    static SHIPPED: OnceLock<TypeRegistry> = OnceLock::new();
    SHIPPED.get_or_init(parse_shipped_types).clone()
}

fn parse_shipped_types() -> TypeRegistry {
    let mut types = TypeRegistry::new();
    for (name, text) in ROS2_IDL.iter().chain(ROS2_COMMON_IDL) {
        types.add_str(name, &without_includes(text)).expect("tested with every build");
    }
    // This applies to the types so far: users may replace ROS 2's, but not Tidewire's own.
    types.may_be_replaced();

    for (name, text) in IDL {
        types.add_str(name, &without_includes(text)).expect("the build made code of the same text");
    }
    types
}

/// Blanks a text's includes. Their files are not on disk, and their types are already registered.
fn without_includes(text: &str) -> String {
    let lines = text.lines().map(|line| if line.starts_with("#include") { "" } else { line });
    lines.flat_map(|line| [line, "\n"]).collect()
}
