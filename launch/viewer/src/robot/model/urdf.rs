//! Reads the visuals and joints of a URDF, the XML format in which ROS describes a robot.
//!
//! A robot is a tree of rigid *links*. A *joint* connects a child link to its parent, and its
//! *position* is an angle or a distance. A *visual* is a shape that is attached to a link. Lengths
//! are in m and angles in rad. All other elements, such as those for collisions, are ignored.

use std::collections::HashMap;

use rerun::Quaternion;
use rerun::external::re_sdk_types::external::glam::{DQuat, DVec3};
use roxmltree::{Document, Node};

use crate::robot::fields::{finite_number, frame_name};

/// Finding the root of each link takes quadratic time in a long chain. A humanoid has some hundred.
const MAX_JOINTS: usize = 2000;

#[derive(Debug, thiserror::Error)]
pub(super) enum UrdfError {
    #[error("its URDF is not well-formed XML: {0}")]
    Xml(#[from] roxmltree::Error),
    #[error("its description begins with <{0}>, and only a URDF's <robot> can be shown")]
    NoRobot(String),
    #[error("<{element}> in line {line} of its URDF needs {wanted}")]
    Element { element: String, line: u32, wanted: String },
    #[error("the joints of its URDF do not form a tree at the link {0:?}")]
    NoTree(String),
    #[error("its URDF has more than {MAX_JOINTS} joints")]
    TooManyJoints,
}

pub(super) struct Urdf {
    pub visuals: Vec<Visual>,
    pub joints: Vec<Joint>,
}

pub(super) struct Visual {
    pub link: String,
    /// The visual's place among the visuals of its link, whose names are optional.
    pub index: usize,
    pub origin: Pose,
    pub geometry: Geometry,
    pub rgba: Option<[u8; 4]>,
}

pub(super) enum Geometry {
    Box { size: [f32; 3] },
    Cylinder { length: f32, radius: f32 },
    Sphere { radius: f32 },
    Mesh { url: String, scale: [f32; 3] },
}

pub(super) struct Joint {
    name: String,
    pub parent: String,
    pub child: String,
    /// The pose of the child in the parent's frame at position zero.
    pub origin: Pose,
    motion: JointMotion,
    mimic: Option<Mimic>,
}

/// What a position does to a joint. The axes have length 1.
enum JointMotion {
    Turns(DVec3),
    Slides(DVec3),
    /// The joint is fixed, or planar or floating, which one number cannot describe.
    Stays,
}

/// The joint follows another one.
struct Mimic {
    joint: String,
    multiplier: f64,
    offset: f64,
}

#[derive(Clone, Copy, Default)]
pub(super) struct Pose {
    position: DVec3,
    rotation: DQuat,
}

impl Pose {
    pub fn translation(&self) -> [f32; 3] {
        self.position.as_vec3().to_array()
    }

    pub fn quaternion(&self) -> Quaternion {
        self.rotation.as_quat().into()
    }
}

impl Joint {
    /// The pose of the child in the parent's frame, if `positions` move this joint.
    pub fn pose(&self, positions: &HashMap<&str, f64>) -> Option<Pose> {
        let position = self.position(positions).filter(|position| position.is_finite())?;
        let mut pose = self.origin;
        match self.motion {
            JointMotion::Turns(axis) => pose.rotation *= DQuat::from_axis_angle(axis, position),
            JointMotion::Slides(axis) => pose.position += pose.rotation * axis * position,
            JointMotion::Stays => return None,
        }
        Some(pose)
    }

    fn position(&self, positions: &HashMap<&str, f64>) -> Option<f64> {
        if let Some(reported) = positions.get(self.name.as_str()) {
            return Some(*reported);
        }
        let mimic = self.mimic.as_ref()?;
        Some(positions.get(mimic.joint.as_str())? * mimic.multiplier + mimic.offset)
    }
}

impl Urdf {
    pub fn parse(xml: &str) -> Result<Self, UrdfError> {
        // ROS accepts white space before the XML declaration.
        let document = Document::parse(xml.trim_start())?;
        let robot = document.root_element();
        if !robot.has_tag_name("robot") {
            return Err(UrdfError::NoRobot(robot.tag_name().name().to_owned()));
        }
        let joints = children(robot, "joint").map(joint).collect::<Result<Vec<_>, _>>()?;
        check_tree(&joints)?;
        Ok(Self { visuals: visuals(robot)?, joints })
    }
}

/// Checks that no link has two parents or is its own ancestor.
fn check_tree(joints: &[Joint]) -> Result<(), UrdfError> {
    if joints.len() > MAX_JOINTS {
        return Err(UrdfError::TooManyJoints);
    }
    let mut parents = HashMap::<&str, &str>::new();
    for joint in joints {
        let mut ancestors =
            std::iter::successors(Some(joint.parent.as_str()), |link| parents.get(link).copied());
        let closes_loop = ancestors.any(|link| link == joint.child);
        if closes_loop || parents.contains_key(joint.child.as_str()) {
            return Err(UrdfError::NoTree(joint.child.clone()));
        }
        parents.insert(&joint.child, &joint.parent);
    }
    Ok(())
}

fn joint(node: Node<'_, '_>) -> Result<Joint, UrdfError> {
    let axis = match children(node, "axis").next() {
        Some(axis) => DVec3::from(numbers_or(axis, "xyz", [1.0, 0.0, 0.0])?),
        None => DVec3::X,
    };
    let motion = match (text(node, "type")?, axis.try_normalize()) {
        ("revolute" | "continuous", Some(axis)) => JointMotion::Turns(axis),
        ("prismatic", Some(axis)) => JointMotion::Slides(axis),
        _ => JointMotion::Stays,
    };
    Ok(Joint {
        name: text(node, "name")?.to_owned(),
        parent: frame_name(text(required_child(node, "parent")?, "link")?).to_owned(),
        child: frame_name(text(required_child(node, "child")?, "link")?).to_owned(),
        origin: origin(node)?,
        motion,
        mimic: children(node, "mimic").next().map(mimic).transpose()?,
    })
}

fn mimic(node: Node<'_, '_>) -> Result<Mimic, UrdfError> {
    let [multiplier] = numbers_or(node, "multiplier", [1.0])?;
    let [offset] = numbers_or(node, "offset", [0.0])?;
    Ok(Mimic { joint: text(node, "joint")?.to_owned(), multiplier, offset })
}

fn visuals(robot: Node<'_, '_>) -> Result<Vec<Visual>, UrdfError> {
    // A material may be defined in one visual and named in another.
    let materials = robot.descendants().filter(|node| node.has_tag_name("material"));
    let named_colors: HashMap<&str, [u8; 4]> =
        materials.filter_map(|node| node.attribute("name").zip(color(node))).collect();

    let mut visuals = Vec::new();
    for link in children(robot, "link") {
        for (index, visual) in children(link, "visual").enumerate() {
            let material = children(visual, "material").next();
            let named = material.and_then(|node| named_colors.get(node.attribute("name")?));
            visuals.push(Visual {
                link: frame_name(text(link, "name")?).to_owned(),
                index,
                origin: origin(visual)?,
                geometry: geometry(required_child(visual, "geometry")?)?,
                rgba: material.and_then(color).or(named.copied()),
            });
        }
    }
    Ok(visuals)
}

fn geometry(node: Node<'_, '_>) -> Result<Geometry, UrdfError> {
    let unknown = || element_error(node, "a <box>, <cylinder>, <sphere> or <mesh>".to_owned());
    let shape = node.first_element_child().ok_or_else(unknown)?;
    Ok(match shape.tag_name().name() {
        "box" => Geometry::Box { size: numbers::<3>(shape, "size")?.map(|side| side as f32) },
        "cylinder" => Geometry::Cylinder {
            length: length(shape, "length")?,
            radius: length(shape, "radius")?,
        },
        "sphere" => Geometry::Sphere { radius: length(shape, "radius")? },
        "mesh" => Geometry::Mesh {
            url: text(shape, "filename")?.to_owned(),
            scale: numbers_or(shape, "scale", [1.0; 3])?.map(|factor| factor as f32),
        },
        _ => return Err(unknown()),
    })
}

fn color(material: Node<'_, '_>) -> Option<[u8; 4]> {
    let rgba: [f64; 4] = parse_numbers(children(material, "color").next()?.attribute("rgba")?)?;
    Some(rgba.map(|part| (part * 255.0).round() as u8))
}

fn origin(owner: Node<'_, '_>) -> Result<Pose, UrdfError> {
    let Some(node) = children(owner, "origin").next() else { return Ok(Pose::default()) };
    let [roll, pitch, yaw] = numbers_or(node, "rpy", [0.0; 3])?;
    // The angles turn about the fixed axes x, y and z, in this order.
    let rotation =
        DQuat::from_rotation_z(yaw) * DQuat::from_rotation_y(pitch) * DQuat::from_rotation_x(roll);
    Ok(Pose { position: numbers_or(node, "xyz", [0.0; 3])?.into(), rotation })
}

fn children<'a, 'xml>(
    node: Node<'a, 'xml>,
    name: &'static str,
) -> impl Iterator<Item = Node<'a, 'xml>> {
    node.children().filter(move |child| child.has_tag_name(name))
}

fn required_child<'a, 'xml>(
    node: Node<'a, 'xml>,
    name: &'static str,
) -> Result<Node<'a, 'xml>, UrdfError> {
    children(node, name).next().ok_or_else(|| element_error(node, format!("a <{name}>")))
}

fn text<'a>(node: Node<'a, '_>, attribute: &str) -> Result<&'a str, UrdfError> {
    let value = node.attribute(attribute).filter(|value| !value.is_empty());
    value.ok_or_else(|| element_error(node, format!("the attribute `{attribute}`")))
}

fn length(node: Node<'_, '_>, attribute: &str) -> Result<f32, UrdfError> {
    numbers::<1>(node, attribute).map(|[length]| length as f32)
}

fn numbers<const N: usize>(node: Node<'_, '_>, attribute: &str) -> Result<[f64; N], UrdfError> {
    parse_numbers(text(node, attribute)?).ok_or_else(|| {
        let wanted = if N == 1 { "a number".to_owned() } else { format!("{N} numbers") };
        element_error(node, format!("{wanted} in `{attribute}`"))
    })
}

fn parse_numbers<const N: usize>(text: &str) -> Option<[f64; N]> {
    let numbers: Option<Vec<f64>> = text.split_whitespace().map(finite_number).collect();
    numbers?.try_into().ok()
}

fn numbers_or<const N: usize>(
    node: Node<'_, '_>,
    attribute: &str,
    default: [f64; N],
) -> Result<[f64; N], UrdfError> {
    if node.has_attribute(attribute) { numbers(node, attribute) } else { Ok(default) }
}

fn element_error(node: Node<'_, '_>, wanted: String) -> UrdfError {
    UrdfError::Element {
        element: node.tag_name().name().to_owned(),
        line: node.document().text_pos_at(node.range().start).row,
        wanted,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn error(body: &str) -> String {
        Urdf::parse(&format!("<robot name='r'>\n{body}</robot>")).err().unwrap().to_string()
    }

    fn fixed(parent: &str, child: &str) -> String {
        format!(
            "<joint name='j' type='fixed'><parent link='{parent}'/><child link='{child}'/></joint>"
        )
    }

    #[test]
    fn errors_name_the_element_and_its_line() {
        let visual = "<link name='a'><visual><geometry><box size='1 nan 3'/></geometry></visual>";
        assert_eq!(
            error(&format!("{visual}</link>")),
            "<box> in line 2 of its URDF needs 3 numbers in `size`"
        );
        assert!(error("<joint name='j' type='fixed'/>").contains("needs a <parent>"));
        assert!(error("<link>").contains("not well-formed"));
    }

    #[test]
    fn joints_must_form_a_tree() {
        assert!(error(&fixed("a", "a")).contains("tree"));
        assert!(error(&(fixed("a", "b") + &fixed("b", "a"))).contains("tree"));
        assert!(error(&(fixed("a", "c") + &fixed("b", "c"))).contains("tree"));
    }
}
