//! Tests of how the variables of ROS 2 resolve to a scope. They do not touch the process's
//! environment.

use std::net::IpAddr;

use tidewire_qos::Security;

use super::*;

const ON_CYCLONE: Choices = Choices {
    network: NamedNetwork::None,
    has_security: false,
    backend: Backend::Cyclone,
    only_listens: true,
};

/// Reads assignments that are separated by spaces.
fn settings(line: &str) -> Settings {
    Settings::default().with(line.split(' ').filter_map(|word| word.split_once('=')))
}

fn resolve(line: &str) -> Result<Resolved, SettingsError> {
    settings(line).resolve(ON_CYCLONE)
}

#[test]
fn the_domain_is_a_literal_of_c() {
    for (text, domain) in [("0", 0), ("42", 42), ("010", 8), ("0x1F", 31)] {
        assert_eq!(settings(&format!("ROS_DOMAIN_ID={text}")).domain().unwrap(), Some(domain));
    }
    assert_eq!(settings("ROS_DOMAIN_ID=").domain().unwrap(), None);
    for text in ["08", "233", "-1", "robot"] {
        assert!(settings(&format!("ROS_DOMAIN_ID={text}")).domain().is_err(), "{text}");
    }
}

#[test]
fn peers_count_only_in_the_ranges_that_have_them() {
    let robot = vec![IpAddr::from([10, 0, 0, 7])];
    for (line, range, peers) in [
        ("ROS_LOCALHOST_ONLY=0", DiscoveryRange::Subnet, robot.clone()),
        ("ROS_AUTOMATIC_DISCOVERY_RANGE=LOCALHOST", DiscoveryRange::Localhost, robot.clone()),
        ("ROS_AUTOMATIC_DISCOVERY_RANGE=subnet", DiscoveryRange::Localhost, robot),
        ("ROS_AUTOMATIC_DISCOVERY_RANGE=SYSTEM_DEFAULT", DiscoveryRange::Subnet, vec![]),
        (
            "ROS_LOCALHOST_ONLY=1 ROS_AUTOMATIC_DISCOVERY_RANGE=SUBNET",
            DiscoveryRange::Loopback,
            vec![],
        ),
    ] {
        let resolved = resolve(&format!("{line} ROS_STATIC_PEERS=10.0.0.7;;localhost")).unwrap();
        assert_eq!(resolved.scope, Scope { range, peers, security: None }, "{line}");
    }
    assert!(matches!(resolve("ROS_STATIC_PEERS=::1"), Err(SettingsError::UnknownPeer(_))));
}

#[test]
fn whoever_publishes_on_localhost_answers_only_its_own_peers() {
    let publishes = Choices { only_listens: false, ..ON_CYCLONE };
    let range = |line| settings(line).resolve(publishes).unwrap().scope.range;
    assert_eq!(range("ROS_AUTOMATIC_DISCOVERY_RANGE=LOCALHOST"), DiscoveryRange::Loopback);
    let with_peer = "ROS_AUTOMATIC_DISCOVERY_RANGE=LOCALHOST ROS_STATIC_PEERS=10.0.0.7";
    assert_eq!(range(with_peer), DiscoveryRange::OnlyPeers);
    assert_eq!(range("ROS_STATIC_PEERS=10.0.0.7"), DiscoveryRange::Subnet);
}

#[test]
fn a_named_network_replaces_what_cannot_be_honoured() {
    let named = Choices { network: NamedNetwork::OtherHosts, ..ON_CYCLONE };
    for line in [
        "ROS_AUTOMATIC_DISCOVERY_RANGE=OFF",
        "ROS_DISCOVERY_SERVER=127.0.0.1:11811",
        "ROS2_EASY_MODE=127.0.0.1",
        "RMW_IMPLEMENTATION=rmw_zenoh_cpp",
        "FASTDDS_BUILTIN_TRANSPORTS=SHM",
    ] {
        assert!(resolve(line).unwrap_err().to_string().contains(line), "{line}");
        let resolved = settings(line).resolve(named).unwrap();
        assert_eq!(resolved.scope.range, DiscoveryRange::Loopback);
        assert!(resolved.warnings[0].contains(line), "{resolved:?}");
    }
}

#[test]
fn the_environment_file_of_fast_dds_goes_before_the_environment() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("variables.json");
    let line = format!("FASTDDS_ENVIRONMENT_FILE={}", path.display());
    assert!(resolve(&line).is_ok(), "there is no such file");
    std::fs::write(&path, r#"{"ROS_DISCOVERY_SERVER": "10.0.0.9:11811"}"#).unwrap();
    assert!(resolve(&line).unwrap_err().to_string().contains(&line));
    std::fs::write(&path, r#"{"ROS_DISCOVERY_SERVER": ""}"#).unwrap();
    assert!(resolve(&format!("{line} ROS_DISCOVERY_SERVER=10.0.0.9:11811")).is_ok());
    std::fs::write(&path, r#"{"FASTDDS_BUILTIN_TRANSPORTS": "SHM"}"#).unwrap();
    assert!(matches!(resolve(&line), Err(SettingsError::Transport { .. })));
}

#[test]
fn each_middleware_reads_only_its_own_variables() {
    let on_rustdds = Choices { backend: Backend::RustDds, ..ON_CYCLONE };
    let cyclone = "RMW_IMPLEMENTATION=rmw_cyclonedds_cpp CYCLONEDDS_URI=robot.xml";
    assert!(resolve(&format!("{cyclone} ROS_DISCOVERY_SERVER=127.0.0.1")).is_ok());
    assert!(settings(cyclone).resolve(on_rustdds).is_err());
    assert!(settings("CYCLONEDDS_URI=robot.xml").resolve(on_rustdds).is_ok());
}

#[test]
fn a_profile_of_fast_dds_stops_a_command_only_if_it_decides_who_hears() {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("profile.xml");
    let without_builtin = "<useBuiltinTransports>false</useBuiltinTransports>";
    for (content, is_honoured) in [
        (format!("<type>UDPv4</type>{without_builtin}"), true),
        (format!("<type>SHM</type>{without_builtin}"), false),
        ("<!-- <interfaceWhiteList/> -->".into(), true),
        ("<!-- local --><interfaceWhiteList/>".into(), false),
        ("<discoveryProtocol> SIMPLE </discoveryProtocol>".into(), true),
        ("<discoveryProtocol>SUPER_CLIENT</discoveryProtocol>".into(), false),
        ("<name>dds.sec.auth.plugin</name>".into(), false),
    ] {
        let xml = format!(r#"<participant is_default_profile="true">{content}</participant>"#);
        std::fs::write(&file, xml).unwrap();
        let resolved = resolve(&format!("FASTRTPS_DEFAULT_PROFILES_FILE={}", file.display()));
        assert_eq!(resolved.is_ok(), is_honoured, "{content}");
    }
}

#[test]
fn missing_credentials_are_an_error_only_if_security_is_enforced() {
    let keystore = tempfile::tempdir().unwrap();
    let enclave = keystore.path().join("enclaves/tools/tidewire");
    std::fs::create_dir_all(&enclave).unwrap();
    let security = Security::in_folder(&enclave);
    for (_, uri) in security.properties() {
        std::fs::write(uri.trim_start_matches("file:"), "").unwrap();
    }
    let root =
        format!("ROS_SECURITY_ENABLE=true ROS_SECURITY_KEYSTORE={}", keystore.path().display());
    let plain = resolve(&root).unwrap();
    assert!(plain.scope.security.is_none() && plain.warnings[0].contains("security is off"));

    let enforced = settings(&format!("{root} ROS_SECURITY_STRATEGY=Enforce"));
    assert!(matches!(enforced.resolve(ON_CYCLONE), Err(SettingsError::MissingCredential(_))));
    assert!(enforced.resolve(Choices { has_security: true, ..ON_CYCLONE }).is_ok());

    let own = format!("{root} ROS_SECURITY_ENCLAVE_OVERRIDE=/tools/tidewire");
    assert_eq!(resolve(&own).unwrap().scope.security, Some(security));
    std::fs::write(enclave.join("crl.pem"), "").unwrap();
    assert!(matches!(resolve(&own), Err(SettingsError::UnsupportedCredential(_))));
}
