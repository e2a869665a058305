//! The options of every command that joins the bus, and the functions that turn them into a
//! participant, a type registry and a QoS profile.
//!
//! The doc comments of the clap structs are the text of `--help`.

use std::path::{Path, PathBuf};

use anyhow::Context;
use clap::ArgMatches;
use clap::parser::ValueSource;
use serde::{Deserialize, Serialize};
use tidewire_bus::{Builder, Participant, Transports};
use tidewire_idl::{Encoding, TypeRegistry};
use tidewire_qos::{Profile, Qos};

use super::error::Remedy;
use super::{output, ros};

/// The domain, types and QoS of a command.
#[derive(Clone, Debug, Default, clap::Args)]
#[command(next_help_heading = "Bus")]
pub struct Bus {
    // IMPORTANT: it comes before `domain`, because clap removes an argument from the matches when
    // it fills its field.
    #[command(flatten)]
    pub domain_source: DomainSource,

    /// DDS domain, 0 to 232
    #[arg(long, value_name = "N", default_value_t = 0, env = "TIDEWIRE_DOMAIN", value_parser = clap::value_parser!(u16).range(0..=232))]
    pub domain: u16,

    /// Folder with IDL (*.idl) or ROS 2 (*.msg, *.srv, *.action) types (repeatable)
    #[arg(long, value_name = "DIR")]
    pub types: Vec<PathBuf>,

    /// QoS profile from a DDS-XML file, or a shipped one by name
    #[arg(long, value_name = "FILE[::PROFILE]")]
    pub qos: Option<String>,

    #[command(flatten)]
    pub network: Network,

    /// Name of this participant on the bus
    #[arg(long, value_name = "NAME")]
    pub name: Option<String>,
}

/// Tells `--domain 0` from the default. It adds no option.
#[derive(Clone, Copy, Debug, Default)]
pub struct DomainSource {
    /// Whether `--domain` or its variable is set.
    pub is_named: bool,
}

impl clap::FromArgMatches for DomainSource {
    fn from_arg_matches(matches: &ArgMatches) -> Result<Self, clap::Error> {
        let source = matches.value_source("domain");
        Ok(Self { is_named: source.is_some_and(|source| source != ValueSource::DefaultValue) })
    }

    fn update_from_arg_matches(&mut self, matches: &ArgMatches) -> Result<(), clap::Error> {
        *self = Self::from_arg_matches(matches)?;
        Ok(())
    }
}

impl clap::Args for DomainSource {
    fn augment_args(command: clap::Command) -> clap::Command {
        command
    }

    fn augment_args_for_update(command: clap::Command) -> clap::Command {
        command
    }
}

/// Discovery settings of a participant.
#[derive(Clone, Debug, Default, PartialEq, Eq, clap::Args, Serialize, Deserialize)]
#[serde(default)]
pub struct Network {
    /// Network interface by name or address [default: all] (repeatable)
    #[arg(long = "interface", value_name = "NAME")]
    pub interfaces: Vec<String>,

    /// Host for unicast discovery instead of multicast; remote hosts need the Cyclone backend (repeatable)
    #[arg(long = "peer", value_name = "ADDRESS")]
    pub peers: Vec<String>,
}

impl Bus {
    /// Joins the domain under the given name, or under `default`.
    pub fn participant(&self, default: &str) -> anyhow::Result<Participant> {
        let name = self.name.as_deref().unwrap_or(default);
        join(self.domain, name, &self.network, self.qos.as_deref())
    }

    /// The shipped types and those of `--types`.
    pub fn registry(&self) -> anyhow::Result<TypeRegistry> {
        registry(&self.types)
    }

    /// Loads the QoS profile that `--qos` names.
    pub fn profile(&self) -> anyhow::Result<Option<Profile>> {
        profile(self.qos.as_deref())
    }
}

/// Joins a domain over `network`, with the profile that `qos` names.
pub fn join(
    domain: u16,
    name: &str,
    network: &Network,
    qos: Option<&str>,
) -> anyhow::Result<Participant> {
    build(Participant::builder(), domain, name, network, qos)
}

/// Joins like [`join`], but without shared memory: DDS also carries the samples within this host.
pub fn join_dds(
    domain: u16,
    name: &str,
    network: &Network,
    qos: Option<&str>,
) -> anyhow::Result<Participant> {
    let builder = Participant::builder().transports(Transports { dds: true, shm: false });
    build(builder, domain, name, network, qos)
}

/// Joins like [`join`], with a builder that the caller has configured.
pub fn build(
    builder: Builder,
    domain: u16,
    name: &str,
    network: &Network,
    qos: Option<&str>,
) -> anyhow::Result<Participant> {
    // The settings of ROS 2 only affect participants that are built afterwards.
    ros::impose(network, qos)?;

    let mut builder =
        builder.domain(domain).name(name).profile(profile(qos)?).peers(network.peers.clone());
    for interface in &network.interfaces {
        builder = builder.interface(interface.clone());
    }
    builder
        .build()
        .with_context(|| format!("cannot join domain {domain} as `{name}`"))
        .remedy("run `tidewire doctor`: it checks multicast, socket buffers and shared memory")
}

/// Warnings name this many unusable files of a folder, and count the rest.
const MAX_NAMED_FILES: usize = 10;

/// The shipped types and those in `dirs`. An unusable file is skipped with a warning on standard
/// error.
pub fn registry(dirs: &[PathBuf]) -> anyhow::Result<TypeRegistry> {
    let mut registry = tidewire_types::registry();
    // Files of one folder may include those of another.
    for dir in dirs.iter().filter(|dir| dir.is_dir()) {
        registry.include_dir(dir);
    }
    for dir in dirs {
        load_types(&mut registry, dir)
            .with_context(|| format!("cannot use the types in {}", dir.display()))?;
    }
    Ok(registry)
}

/// Adds the types of one folder or file to `registry`.
fn load_types(registry: &mut TypeRegistry, path: &Path) -> anyhow::Result<()> {
    let loaded = registry.load(path)?;

    // An installed package of ROS 2 may use types of one that comes later, and its user cannot
    // correct it.
    let is_ros_package = path.parent().is_some_and(|share| share.join("ament_index").is_dir());
    if is_ros_package {
        for error in &loaded.unusable {
            tracing::info!("{}", error.brief());
        }
        return Ok(());
    }

    // Errors are tolerated only in a folder that also has a usable type.
    let mut unusable = loaded.unusable.into_iter();
    let errors_are_fatal = !path.is_dir() || loaded.types.is_empty();
    if errors_are_fatal && let Some(error) = unusable.next() {
        return Err(error.into());
    }

    for error in unusable.by_ref().take(MAX_NAMED_FILES) {
        output::note(&format!("warning: {}", error.brief()));
    }
    let more = unusable.len();
    if more > 0 {
        let dir = path.display();
        output::note(&format!(
            "warning: {more} more of the files in {dir} cannot be used; `tidewire idl check {dir}` names all"
        ));
    }
    Ok(())
}

/// Loads the QoS profile that `spec` names: `FILE[::PROFILE]`, or a shipped profile.
pub fn profile(spec: Option<&str>) -> anyhow::Result<Option<Profile>> {
    spec.map(|spec| tidewire_qos::load(spec).with_context(|| format!("cannot use QoS `{spec}`")))
        .transpose()
}

/// The encoding that a writer's DATA_REPRESENTATION policy announces.
pub fn encoding(qos: &Qos) -> Encoding {
    tidewire_transport::dds::encoding_for(qos)
}
