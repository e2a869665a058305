//! Typed access to the members of a decoded ROS 2 message, by paths such as `pose.position`.
//!
//! The empty path is the value itself. Each accessor returns `None` if the member is missing or has
//! another type, since a message follows whatever definition its writer has.

use rerun::Quaternion;
use tidewire_idl::Value;

pub trait Fields {
    fn number(&self, path: &str) -> Option<f64>;
    /// Reads an integer that is not negative: a length, an offset or a constant.
    fn unsigned(&self, path: &str) -> Option<usize>;
    fn text(&self, path: &str) -> Option<&str>;
    fn list(&self, path: &str) -> Option<&[Value]>;
    fn bytes(&self, path: &str) -> Option<&[u8]>;

    /// Returns the coordinate frame that the message's header names.
    fn frame(&self) -> Option<&str> {
        self.text("header.frame_id").map(frame_name)
    }

    /// A point or vector.
    fn xyz(&self, path: &str) -> Option<[f32; 3]>;

    /// Reads a quaternion. All zeros, which a message has by default, count as no rotation.
    fn rotation(&self, path: &str) -> Option<Quaternion>;
}

/// Normalises the name of a coordinate frame: tf2 ignores a slash in front.
pub fn frame_name(text: &str) -> &str {
    text.trim_start_matches('/')
}

pub fn finite_number(text: &str) -> Option<f64> {
    text.parse().ok().filter(|number: &f64| number.is_finite())
}

impl Fields for Value {
    fn number(&self, path: &str) -> Option<f64> {
        self.get(path)?.as_f64()
    }

    fn unsigned(&self, path: &str) -> Option<usize> {
        self.get(path)?.as_i64()?.try_into().ok()
    }

    fn text(&self, path: &str) -> Option<&str> {
        self.get(path)?.as_str()
    }

    fn list(&self, path: &str) -> Option<&[Value]> {
        if let Value::Sequence(items) = self.get(path)? { Some(items) } else { None }
    }

    fn bytes(&self, path: &str) -> Option<&[u8]> {
        if let Value::Bytes(bytes) = self.get(path)? { Some(bytes) } else { None }
    }

    fn xyz(&self, path: &str) -> Option<[f32; 3]> {
        let vector = self.get(path)?;
        Some(
            [vector.number("x")?, vector.number("y")?, vector.number("z")?].map(|part| part as f32),
        )
    }

    fn rotation(&self, path: &str) -> Option<Quaternion> {
        let [x, y, z] = self.xyz(path)?;
        let w = self.get(path)?.number("w")? as f32;
        Some(if [x, y, z, w] == [0.0; 4] {
            Quaternion::IDENTITY
        } else {
            Quaternion::from_xyzw([x, y, z, w])
        })
    }
}
