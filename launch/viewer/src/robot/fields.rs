//! The members of a decoded message, by their paths.

use rerun::Quaternion;
use tidewire_idl::Value;

pub trait Fields {
    fn number(&self, path: &str) -> Option<f64>;
    fn size(&self, path: &str) -> Option<usize>;
    fn text(&self, path: &str) -> Option<&str>;
    fn list(&self, path: &str) -> Option<&[Value]>;
    fn bytes(&self, path: &str) -> Option<&[u8]>;

    /// The frame of its header.
    fn frame(&self) -> Option<&str> {
        self.text("header.frame_id").map(frame_name)
    }

    /// A point or vector.
    fn xyz(&self, path: &str) -> Option<[f32; 3]>;

    /// A quaternion. One of zeros, as a message has it by default, is no rotation.
    fn rotation(&self, path: &str) -> Option<Quaternion>;
}

/// tf2 ignores a slash in front.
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

    fn size(&self, path: &str) -> Option<usize> {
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
        let own = self.get(path)?;
        Some([own.number("x")?, own.number("y")?, own.number("z")?].map(|it| it as f32))
    }

    fn rotation(&self, path: &str) -> Option<Quaternion> {
        let ([x, y, z], w) = (self.xyz(path)?, self.get(path)?.number("w")? as f32);
        Some(if [x, y, z, w] == [0.0; 4] {
            Quaternion::IDENTITY
        } else {
            Quaternion::from_xyzw([x, y, z, w])
        })
    }
}
