//! A file of QoS profiles, and how a profile is found in it by name.
//!
//! A file is checked as a whole when it is loaded: its markup, its inheritance, and the consistency
//! of its policies. A [`Library`] stands for the file, which may have several `<qos_library>`s.
//!
//! ```
//! use tidewire_qos::Library;
//! let library = Library::parse("mine.xml", r#"
//! <dds><qos_library name="Plant">
//!   <qos_profile name="Slow" base_name="tidewire::Sensor" is_default_qos="true">
//!     <datareader_qos topic_filter="pump*">
//!       <time_based_filter><minimum_separation><nanosec>100000000</nanosec></minimum_separation></time_based_filter>
//!     </datareader_qos>
//!   </qos_profile>
//! </qos_library></dds>"#)?;
//! let profile = library.profile("Plant::Slow")?;
//! assert_eq!(profile.reader_qos("pump1/vibration").time_based_filter.to_string(), "100ms");
//! assert!(profile.reader_qos("arm/imu").time_based_filter.is_zero());
//! # Ok::<(), tidewire_qos::QosError>(())
//! ```

use std::path::Path;
use std::sync::Arc;

use crate::error::Problem;
use crate::inherit::{self, ResolvedBases};
use crate::xml::{self, IgnoredSetting, ProfileDef};
use crate::{Profile, QosError, cycles, shipped, suggest};

/// The profiles of one DDS-XML file, with the shipped ones behind them as bases.
#[derive(Clone)]
pub struct Library {
    linked: Arc<LinkedProfiles>,
}

/// What a [`Library`] and its [`Profile`]s share: definitions whose inheritance has no cycles.
pub(crate) struct LinkedProfiles {
    /// What messages call the file.
    pub file: String,
    /// The file's own profiles come first, and the shipped ones follow.
    pub profiles: Vec<ProfileDef>,
    /// The bases of each of the `profiles`.
    pub bases: Vec<ResolvedBases>,
    /// The ignored settings outside of profiles.
    pub ignored: Vec<IgnoredSetting>,
}

impl Library {
    /// Reads a DDS-XML file in the dialect of the standard, RTI, OpenSplice or OpenDDS, or Fast
    /// DDS's `<profiles>`. Unknown settings are ignored, and [`Profile::warning`] lists them.
    ///
    /// The text is UTF-8 or UTF-16, or what its XML declaration names.
    ///
    /// # Errors
    /// [`QosError::Read`], or [`QosError::Document`] with every problem in it.
    pub fn load(path: impl AsRef<Path>) -> Result<Self, QosError> {
        let path = path.as_ref();
        let bytes = std::fs::read(path)
            .map_err(|source| QosError::Read { path: path.to_owned(), source })?;
        let name = path.display().to_string();
        let source = xml::decode(&name, &bytes)
            .map_err(|problem| QosError::Document { problems: vec![problem] })?;
        Self::parse(&name, &source)
    }

    /// Like [`Library::load`], from a string. Errors show `name` as the file.
    ///
    /// # Errors
    /// [`QosError::Document`] with every problem: markup, misspelt elements, invalid values,
    /// unresolved or cyclic bases, and profiles whose policies contradict each other.
    pub fn parse(name: &str, source: &str) -> Result<Self, QosError> {
        let xml::ParsedFile { mut profiles, ignored, problems } = xml::parse(name, source);
        fail_if_any(problems)?;
        profiles.extend(shipped::bases().iter().cloned());
        Self::link(name, profiles, ignored)
    }

    /// Our own profiles: what [`crate::load`] finds by name without a file.
    pub fn shipped() -> Self {
        shipped::library()
    }

    /// Resolves the inheritance among `profiles`, and checks the result.
    pub(crate) fn link(
        file: &str,
        profiles: Vec<ProfileDef>,
        ignored: Vec<IgnoredSetting>,
    ) -> Result<Self, QosError> {
        let bases =
            inherit::resolve(&profiles).map_err(|problems| QosError::Document { problems })?;
        fail_if_any(cycles::find(&profiles, &bases))?;

        let linked = LinkedProfiles { file: file.to_owned(), profiles, bases, ignored };
        let library = Self { linked: Arc::new(linked) };
        fail_if_any(library.contradictions())?;
        Ok(library)
    }

    /// The profiles' names in file order: `Library::Profile`, or `Profile` outside a library.
    pub fn names(&self) -> Vec<String> {
        self.listed().iter().map(ProfileDef::full_name).collect()
    }

    /// A profile by `Library::Profile`, or by `Profile` alone where one library has it. The file's
    /// own profiles go before the shipped ones.
    ///
    /// # Errors
    /// [`QosError::UnknownProfile`] with the nearest name, [`QosError::Ambiguous`].
    pub fn profile(&self, name: &str) -> Result<Profile, QosError> {
        match self.best_matches(name).as_slice() {
            [] => Err(self.unknown_profile(name)),
            [index] => Ok(self.profile_at(*index)),
            several => Err(QosError::Ambiguous {
                name: name.to_owned(),
                place: self.linked.file.clone(),
                known: several
                    .iter()
                    .map(|index| self.linked.profiles[*index].full_name())
                    .collect(),
            }),
        }
    }

    /// The profile a file means when none is named: the one marked `is_default_qos`, or its only
    /// one.
    ///
    /// # Errors
    /// [`QosError::ProfileNeeded`].
    pub fn default_profile(&self) -> Result<Profile, QosError> {
        let listed = self.listed();
        let marked: Vec<usize> =
            (0..listed.len()).filter(|index| listed[*index].is_default).collect();
        match marked[..] {
            [index] => Ok(self.profile_at(index)),
            [] if listed.len() == 1 => Ok(self.profile_at(0)),
            _ => Err(QosError::ProfileNeeded {
                place: self.linked.file.clone(),
                known: self.names(),
            }),
        }
    }

    /// The profiles that users see: the file's own, or all of them in the shipped library. They
    /// come first, so their indices are those of the whole list.
    fn listed(&self) -> &[ProfileDef] {
        let profiles = &self.linked.profiles;
        let from_file = profiles.iter().take_while(|profile| !profile.is_shipped).count();
        if from_file == 0 { profiles } else { &profiles[..from_file] }
    }

    fn profile_at(&self, index: usize) -> Profile {
        Profile { linked: self.linked.clone(), index }
    }

    /// The indices of the profiles that a name fits best. The file's profiles go before the shipped
    /// ones, and within each of these groups a full name goes before a bare one.
    fn best_matches(&self, name: &str) -> Vec<usize> {
        let profiles = &self.linked.profiles;
        for is_shipped in [false, true] {
            let group =
                (0..profiles.len()).filter(|index| profiles[*index].is_shipped == is_shipped);
            let mut found: Vec<usize> =
                group.clone().filter(|index| profiles[*index].full_name() == name).collect();
            if found.is_empty() {
                found = group.filter(|index| profiles[*index].name == name).collect();
            }
            if !found.is_empty() {
                return found;
            }
        }
        Vec::new()
    }

    fn unknown_profile(&self, name: &str) -> QosError {
        // The suggestions have the form in which the user has written the name.
        let known = if name.contains("::") {
            self.names()
        } else {
            self.listed().iter().map(|profile| profile.name.clone()).collect()
        };
        let known: Vec<&str> = known.iter().map(String::as_str).collect();
        QosError::UnknownProfile {
            name: name.to_owned(),
            place: self.linked.file.clone(),
            remedy: suggest::remedy(name, &known),
        }
    }

    /// What [`crate::Qos::validate`] would refuse in the listed profiles, with their bases applied.
    fn contradictions(&self) -> Vec<Problem> {
        let mut problems = Vec::new();
        for index in 0..self.listed().len() {
            for (place, qos) in self.profile_at(index).qos_to_validate() {
                for found in qos.inconsistencies() {
                    let problem =
                        place.problem(format!("{}: {}", found.policy, found.what), found.remedy);
                    if !problems.contains(&problem) {
                        problems.push(problem);
                    }
                }
            }
        }
        problems
    }
}

fn fail_if_any(problems: Vec<Problem>) -> Result<(), QosError> {
    if problems.is_empty() { Ok(()) } else { Err(QosError::Document { problems }) }
}
