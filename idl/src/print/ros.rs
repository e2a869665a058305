//! Prints a descriptor as the text of a ROS 2 `.msg` file. Each function returns `None` for what
//! `.msg` cannot express, such as keys, optional members, unions or inheritance.

use super::dependency_order;
use crate::descriptor::{Definition, Member, Primitive, TypeDescriptor, TypeRef};
use crate::parse::ros::EMPTY_MESSAGE_MEMBER;

/// MCAP and rosbag2 put this line between the definitions of one text.
const SEPARATOR: &str =
    "================================================================================";

impl TypeDescriptor {
    /// The type as ROS 2's `.msg`, followed by all that it refers to under their names, as in
    /// MCAP's schema encoding `ros2msg`. `None` if it is not a ROS 2 type, or `.msg` cannot express
    /// it.
    pub fn to_ros(&self) -> Option<String> {
        // The topic type's name is not printed, but must be one of ROS 2 too.
        ros_name(&self.name)?;

        let mut out = String::new();
        for name in dependency_order(self).into_iter().rev() {
            let Some(Definition::Struct { base: None, members, .. }) = self.get(name) else {
                return None;
            };
            if name != self.name {
                out += &format!("{SEPARATOR}\nMSG: {}\n", ros_name(name)?);
            }
            out += &fields(members)?;
        }
        Some(out)
    }
}

/// One line for each member.
fn fields(members: &[Member]) -> Option<String> {
    let mut out = String::new();
    for member in members {
        // An empty message has this one member on the wire, but not in its file.
        let is_placeholder = member.name == EMPTY_MESSAGE_MEMBER;
        if member.optional || member.key || (is_placeholder && members.len() > 1) {
            return None;
        }
        if !is_placeholder {
            out += &format!("{} {}\n", ros_type(&member.ty)?, member.name);
        }
    }
    Some(out)
}

/// Converts `pkg::msg::dds_::Name_` to `pkg/Name`, also for a part of an action or a service.
fn ros_name(name: &str) -> Option<String> {
    let (scope, message) = name.split_once("::dds_::")?;
    let (package, "msg" | "action" | "srv") = scope.split_once("::")? else { return None };
    Some(format!("{package}/{}", message.strip_suffix('_')?))
}

fn ros_type(ty: &TypeRef) -> Option<String> {
    Some(match ty {
        TypeRef::Primitive(primitive) => ros_primitive(*primitive)?.to_owned(),
        TypeRef::String { bound } => format!("string{}", bound_suffix(*bound)),
        TypeRef::WString { bound } => format!("wstring{}", bound_suffix(*bound)),
        TypeRef::Sequence { element, bound } => {
            format!("{}[{}]", ros_element(element)?, bound_suffix(*bound))
        }
        TypeRef::Array { element, dims } => match dims[..] {
            [dim] => format!("{}[{dim}]", ros_element(element)?),
            _ => return None,
        },
        TypeRef::Named(name) => ros_name(name)?,
    })
}

fn ros_primitive(primitive: Primitive) -> Option<&'static str> {
    Some(match primitive {
        Primitive::Bool => "bool",
        Primitive::Octet => "byte",
        Primitive::U8 | Primitive::Char => "uint8",
        Primitive::I8 => "int8",
        Primitive::I16 => "int16",
        Primitive::U16 => "uint16",
        Primitive::I32 => "int32",
        Primitive::U32 => "uint32",
        Primitive::I64 => "int64",
        Primitive::U64 => "uint64",
        Primitive::F32 => "float32",
        Primitive::F64 => "float64",
        Primitive::WChar => return None,
    })
}

/// The element of a collection, which in `.msg` cannot be a collection itself.
fn ros_element(ty: &TypeRef) -> Option<String> {
    match ty {
        TypeRef::Sequence { .. } | TypeRef::Array { .. } => None,
        ty => ros_type(ty),
    }
}

fn bound_suffix(bound: Option<u32>) -> String {
    bound.map(|bound| format!("<={bound}")).unwrap_or_default()
}
