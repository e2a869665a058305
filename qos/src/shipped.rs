//! The profiles that come with the crate: `qos/profiles/*.xml`, compiled in.
//!
//! Those of Tidewire and ROS 2 are offered to users by name. Stand-ins for the profiles that are
//! built into RTI's product are not; they exist so that files from there find their bases.

use std::sync::LazyLock;

use crate::Library;
use crate::xml::{self, ProfileDef};

const FILES: [(&str, &str); 2] = [
    ("tidewire.xml", include_str!("../profiles/tidewire.xml")),
    ("ros2.xml", include_str!("../profiles/ros2.xml")),
];

/// The profiles that are offered by name.
static DEFINITIONS: LazyLock<Vec<ProfileDef>> =
    LazyLock::new(|| FILES.iter().flat_map(|(file, source)| read(file, source)).collect());

static BASES: LazyLock<Vec<ProfileDef>> = LazyLock::new(|| {
    let rti = read("rti.xml", include_str!("../profiles/rti.xml"));
    DEFINITIONS.iter().cloned().chain(rti).collect()
});

static LIBRARY: LazyLock<Library> = LazyLock::new(|| {
    Library::link("the shipped profiles", DEFINITIONS.clone(), Vec::new())
        .expect("the shipped profiles are compiled in and checked by a test")
});

fn read(file: &str, source: &str) -> Vec<ProfileDef> {
    let xml::ParsedFile { profiles, problems, .. } = xml::parse(file, source);
    // No input can cause this panic: the files are compiled in, and a test checks them.
    assert!(problems.is_empty(), "shipped profiles: {}", problems[0]);
    profiles.into_iter().map(|profile| ProfileDef { is_shipped: true, ..profile }).collect()
}

/// What a file may inherit from: our profiles and, for files that come from there, RTI's.
pub(crate) fn bases() -> &'static [ProfileDef] {
    &BASES
}

/// Whether a library, or the profile that a name leads to, is built into RTI's product.
pub(crate) fn is_rti(name: &str) -> bool {
    name.starts_with("BuiltinQos")
}

pub(crate) fn library() -> Library {
    LIBRARY.clone()
}

/// The shipped profiles' names, as `Library::Profile`.
pub fn names() -> Vec<String> {
    DEFINITIONS.iter().map(ProfileDef::full_name).collect()
}

/// The shipped files' names and texts, to copy from.
pub fn files() -> &'static [(&'static str, &'static str)] {
    &FILES
}
