//! Tests of QoS files as RTI, OpenSplice, OpenDDS and Fast DDS have them: their profiles work, and
//! one warning says which of the vendor's own settings were left out.
//!
//! The main fixtures are the files [`RTI`] and [`FAST_DDS`].

use std::fs;

use tidewire_qos::{
    DataRepresentation, DestinationOrder, Durability, Duration, History, Library, LivelinessKind,
    Profile, QosError, Reliability, check,
};

fn parse(text: &str) -> Library {
    Library::parse("v.xml", text).unwrap_or_else(|error| panic!("{error}"))
}

fn profile(text: &str, name: &str) -> Profile {
    parse(text).profile(name).unwrap_or_else(|error| panic!("{error}"))
}

fn error_of(text: &str) -> String {
    Library::parse("v.xml", text).err().expect(text).to_string()
}

/// A file of RTI Connext, with many settings that only RTI has. Tests expect its line numbers.
///
/// - `Quay::Slow` is a writer's QoS outside any profile.
/// - `Quay::Crane` is the default, and inherits from one of RTI's built-in profiles.
/// - `Quay::Log` inherits from `Crane` and from two built-in snippets.
/// - `Yard::Idle` sets only the participant's user data.
const RTI: &str = r#"<?xml version="1.0"?>
<dds xmlns:xsi="http://www.w3.org/2001/XMLSchema-instance"
     xsi:noNamespaceSchemaLocation="http://example.org/rti_dds_qos_profiles.xsd" version="7.3.0">
  <types><struct name="Hook"><member name="load" type="float64"/></struct></types>
  <!-- Cranes on the quay. -->
  <qos_library name="Quay">
    <datawriter_qos name="Slow"><latency_budget><duration><sec>1</sec></duration></latency_budget></datawriter_qos>
    <qos_profile name="Crane" base_name="BuiltinQosLibExp::Generic.StrictReliable.LowLatency" is_default_qos="true"
                 is_default_participant_factory_profile="true">
      <participant_factory_qos><entity_factory><autoenable_created_entities>false</autoenable_created_entities>
        </entity_factory></participant_factory_qos>
      <datawriter_qos base_name="Slow">
        <publication_name><name>hook</name></publication_name>
        <reliability><kind>DDS_RELIABLE_RELIABILITY_QOS</kind><acknowledgment_kind>x</acknowledgment_kind>
          <max_blocking_time><sec>DURATION_INFINITE_SEC</sec><nanosec>DURATION_INFINITE_NSEC</nanosec></max_blocking_time>
        </reliability>
        <resource_limits><initial_samples>4</initial_samples><max_samples>LENGTH_UNLIMITED</max_samples></resource_limits>
        <writer_resource_limits><max_remote_reader_filters>2</max_remote_reader_filters></writer_resource_limits>
        <protocol><rtps_reliable_writer><heartbeats_per_max_samples>2</heartbeats_per_max_samples></rtps_reliable_writer>
        </protocol>
        <property><value><element><name>dds.data_writer.x</name><value>1</value></element></value></property>
      </datawriter_qos>
      <domain_participant_qos>
        <participant_name><name>crane 4</name></participant_name>
        <resource_limits><type_code_max_serialized_length>3070</type_code_max_serialized_length></resource_limits>
        <transport_builtin><mask>UDPv4</mask></transport_builtin>
        <property><value><element><name>dds.transport.x</name><value>7</value><propagate>true</propagate></element>
          </value></property>
      </domain_participant_qos>
    </qos_profile>
    <qos_profile name="Log" base_name="Quay::Crane">
      <base_name>
        <element>BuiltinQosSnippetLib::Transport.TCP.LAN</element>
        <element>BuiltinQosSnippetLib::QosPolicy.Durability.TransientLocal</element>
      </base_name>
      <datareader_qos topic_filter="hook*"><history><kind>KEEP_LAST_HISTORY_QOS</kind><depth>3</depth></history>
      </datareader_qos>
    </qos_profile>
  </qos_library>
  <qos_library name="Yard"><qos_profile name="Idle"><participant_qos/><domain_participant_qos><user_data><value>0x7
    </value></user_data></domain_participant_qos></qos_profile></qos_library>
  <domain_library name="D"><domain name="d" domain_id="4"/></domain_library>
</dds>"#;

#[test]
fn a_profile_of_rti_works_without_what_is_rtis_own() {
    let library = parse(RTI);
    assert_eq!(library.names(), ["Quay::Slow", "Quay::Crane", "Quay::Log", "Yard::Idle"]);

    let crane = library.default_profile().unwrap();
    assert_eq!(crane.name(), "Quay::Crane");
    let writer = crane.writer_qos("hook");
    assert_eq!(writer.reliability, Reliability::Reliable { max_blocking_time: Duration::INFINITE });
    // The writer's element has a base of its own, which counts instead of the profile's.
    assert_eq!(writer.history, History::KeepLast(1));
    assert_eq!(writer.latency_budget, Duration::from_secs(1));
    assert_eq!(crane.reader_qos("hook").history, History::KeepAll);
    assert!(crane.security().unwrap().is_none());

    assert_eq!(library.profile("Idle").unwrap().participant_qos().user_data, [7]);
}

#[test]
fn the_bases_of_a_profile_overwrite_each_other_in_their_order() {
    let log = profile(RTI, "Quay::Log");
    let reader = log.reader_qos("hook/load");
    assert_eq!(reader.to_string(), "RELIABLE KEEP_LAST(3) TRANSIENT_LOCAL");
    assert_eq!(log.reader_qos("boom").history, History::KeepAll);

    let history_with_bases = |first: &str, second: &str| {
        let text = format!(
            r#"<dds><qos_library name="L">
              <qos_profile name="Deep">
                <datawriter_qos><history><depth>8</depth></history></datawriter_qos>
              </qos_profile>
              <qos_profile name="Flat">
                <datawriter_qos><history><depth>2</depth></history></datawriter_qos>
              </qos_profile>
              <qos_profile name="P">
                <base_name><element>{first}</element><element>{second}</element></base_name>
              </qos_profile>
            </qos_library></dds>"#
        );
        profile(&text, "P").writer_qos("t").history
    };
    assert_eq!(history_with_bases("Deep", "L::Flat"), History::KeepLast(2));
    assert_eq!(history_with_bases("Flat", "Deep"), History::KeepLast(8));
}

#[test]
fn bases_that_share_bases_take_no_time() {
    // Both profiles of each level inherit from both of the level below, which makes 2^59 paths.
    let mut text = String::from(
        r#"<dds><qos_library name="L"><qos_profile name="A0"/><qos_profile name="B0"/>"#,
    );
    for level in 1..60 {
        for name in ["A", "B"] {
            text += &format!(
                "<qos_profile name=\"{name}{level}\">\
                   <base_name><element>A{0}</element><element>B{0}</element></base_name>\
                   <datawriter_qos><history><depth>{level}</depth></history></datawriter_qos>\
                 </qos_profile>",
                level - 1
            );
        }
    }

    let last = profile(&(text + "</qos_library></dds>"), "A59");
    assert_eq!(last.writer_qos("t").history, History::KeepLast(59));
}

#[test]
fn one_warning_names_what_was_left_out_where_it_stands() {
    let warning = profile(RTI, "Yard::Idle").warning().unwrap();
    assert_eq!(
        warning,
        "v.xml: Yard::Idle is used without these settings, which Tidewire does not have: \
         <types> (line 4), <domain_library> (line 42)"
    );

    let warning = profile(RTI, "Quay::Log").warning().unwrap();
    assert!(
        warning.contains("base BuiltinQosSnippetLib::Transport.TCP.LAN (line 33)"),
        "{warning}"
    );
    assert!(warning.ends_with(" more") && !warning.contains('\n'), "{warning}");

    let warning = profile(RTI, "Quay::Crane").warning().unwrap();
    assert!(warning.contains("<publication_name> (line 13)"), "{warning}");

    // A file of policies alone causes no warning, whatever its schema and comments are.
    let plain = r#"<dds xmlns="http://www.omg.org/spec/DDS-XML" version="1"><!-- x --><qos_library name="L">
        <qos_profile name="P" base_name="BuiltinQosLib::Generic.KeepLastReliable.Transient"/></qos_library></dds>"#;
    let plain = profile(plain, "P");
    assert_eq!(plain.warning(), None);
    assert_eq!(plain.writer_qos("t").durability, Durability::Transient);
    assert_eq!(tidewire_qos::load("Sensor").unwrap().warning(), None);
}

#[test]
fn a_typo_in_a_policy_is_still_an_error() {
    for (body, expected) in [
        (
            "<reliability><knid>RELIABLE_RELIABILITY_QOS</knid></reliability>",
            "unknown element <knid>",
        ),
        ("<lifespan_qos/>", "did you mean `lifespan`?"),
        (
            "<deadline><period><milliseconds>5</milliseconds></period></deadline>",
            "<milliseconds> in <period>",
        ),
        ("<history><depth>many</depth></history>", "`many` in <depth> is not a depth"),
    ] {
        let text = format!(
            "<dds><qos_profile name=\"P\"><datawriter_qos>{body}<batch/></datawriter_qos></qos_profile></dds>"
        );
        let error = error_of(&text);
        assert!(error.contains(expected), "{error}");
    }
}

#[test]
fn opensplice_and_opendds_have_profiles_without_a_library() {
    let text = r#"<dds xmlns="http://www.omg.org/dds/" xmlns:xsi="http://www.w3.org/2001/XMLSchema-instance"
          xsi:schemaLocation="file:DDS_QoSProfile.xsd">
        <qos_profile name="Tank Levels">
          <datareader_qos>
            <durability><kind>TRANSIENT_LOCAL_DURABILITY_QOS</kind></durability>
            <reader_data_lifecycle><autopurge_disposed_samples_delay><sec>DURATION_INFINITY</sec>
              <nanosec>DURATION_INFINITY</nanosec></autopurge_disposed_samples_delay></reader_data_lifecycle>
            <user_data><value></value></user_data>
          </datareader_qos>
          <domainparticipant_qos><user_data><value>dGFuaw==</value></user_data></domainparticipant_qos>
          <publisher_qos topic_filter="level*"><partition><name></name></partition></publisher_qos>
        </qos_profile>
        <qos_profile name="Alarms" base_name="Tank Levels"/>
      </dds>"#;

    let library = parse(text);

    assert_eq!(library.names(), ["Tank Levels", "Alarms"]);
    let alarms = library.profile("Alarms").unwrap();
    assert_eq!(alarms.name(), "Alarms");
    assert_eq!(alarms.reader_qos("t").durability, Durability::TransientLocal);
    assert_eq!(alarms.participant_qos().user_data, b"tank");
    assert_eq!(alarms.warning(), None);
}

/// A file of Fast DDS, which has a profile for each entity. A writer and a reader share the name
/// `speed`. The default participant and the default writer together form `belt+speed`.
const FAST_DDS: &str = r#"<profiles xmlns="http://www.eprosima.com">
  <transport_descriptors><transport_descriptor><transport_id>u</transport_id></transport_descriptor></transport_descriptors>
  <participant profile_name="belt" is_default_profile="true"><domainId>4</domainId>
    <rtps><name>belt</name><userData><value>5.3.F1</value></userData></rtps></participant>
  <data_writer profile_name="speed" is_default_profile="true">
    <topic><historyQos><kind>KEEP_LAST</kind><depth>20</depth></historyQos>
      <resourceLimitsQos><max_samples>0</max_samples><allocated_samples>20</allocated_samples></resourceLimitsQos></topic>
    <qos>
      <reliability><kind>RELIABLE</kind><max_blocking_time><sec>2</sec></max_blocking_time></reliability>
      <latencyBudget><duration><nanosec>5000000</nanosec></duration></latencyBudget>
      <ownershipStrength><value>7</value></ownershipStrength><transport_priority>12</transport_priority>
      <liveliness><kind>MANUAL_BY_TOPIC</kind><lease_duration><sec>DURATION_INFINITY</sec></lease_duration>
        <announcement_period><sec>1</sec></announcement_period></liveliness>
      <partition><names><name>north</name><name>south*</name></names></partition>
      <destination_order><kind>BY_SOURCE_TIMESTAMP</kind></destination_order>
      <publishMode><kind>ASYNCHRONOUS</kind></publishMode>
    </qos>
    <times><heartbeat_period><sec>1</sec></heartbeat_period></times>
  </data_writer>
  <data_reader profile_name="speed">
    <qos><reliability><kind>RELIABLE</kind></reliability><durability><kind>TRANSIENT_LOCAL</kind></durability>
      <lifespan><duration><sec>9</sec></duration></lifespan></qos>
  </data_reader>
  <topic profile_name="deep" is_default_profile="false"><historyQos><kind>KEEP_ALL</kind></historyQos></topic>
</profiles>"#;

#[test]
fn profiles_of_fast_dds_work_with_and_without_a_frame() {
    for text in [FAST_DDS.to_owned(), format!("<dds><log/>{FAST_DDS}<types/></dds>")] {
        let library = parse(&text);
        assert_eq!(library.names(), ["belt", "speed", "deep", "belt+speed"]);

        let speed = library.profile("speed").unwrap();
        let writer = speed.writer_qos("t");
        assert_eq!(
            writer.to_string(),
            "RELIABLE KEEP_LAST(20) TRANSIENT_LOCAL max_blocking_time=2s latency_budget=5ms \
             liveliness=MANUAL_BY_TOPIC/infinite partition=north,south* \
             destination_order=BY_SOURCE_TIMESTAMP transport_priority=12"
        );
        assert_eq!(writer.ownership_strength, 7);
        assert_eq!(writer.liveliness.kind, LivelinessKind::ManualByTopic);
        assert_eq!(writer.destination_order, DestinationOrder::BySourceTimestamp);

        let reader = speed.reader_qos("t");
        assert_eq!(reader.to_string(), "RELIABLE KEEP_LAST(1) TRANSIENT_LOCAL");

        let warning = speed.warning().unwrap();
        for left_out in ["<publishMode>", "<times>", "<announcement_period>", "<allocated_samples>"]
        {
            assert!(warning.contains(left_out), "{warning}");
        }

        let default = library.default_profile().unwrap();
        assert_eq!(default.writer_qos("t"), writer);
        assert_eq!(default.participant_qos().user_data, [5, 3, 0xf1]);
        assert!(default.reader_qos("t").durability == Durability::Volatile);
        assert_eq!(library.profile("deep").unwrap().reader_qos("t").history, History::KeepAll);
    }
}

#[test]
fn each_name_that_is_listed_leads_to_its_profile() {
    let text = "\
        <dds>\
          <qos_library name=\"L\"><qos_profile name=\"a\"/></qos_library>\
          <qos_profile name=\"a\"/>\
          <profiles>\
            <data_writer profile_name=\"b\" is_default_profile=\"1\"/>\
            <topic profile_name=\"a+b\"/>\
            <data_reader profile_name=\"a\" is_default_profile=\"1\"/>\
          </profiles>\
        </dds>";

    let library = parse(text);

    assert_eq!(library.names(), ["L::a", "a", "b", "a+b", "b+a"]);
    for name in library.names() {
        assert_eq!(library.profile(&name).unwrap().name(), name);
    }
}

#[test]
fn a_typo_in_a_fast_dds_profile_is_reported_in_its_terms() {
    let text = "\
        <profiles>\
          <data_reader profile_name=\"r\">\
            <qos><durability><kind>TRANSIENTLOCAL</kind></durability><latencyBuget/></qos>\
          </data_reader>\
          <data_reader profile_name=\"r\"/>\
          <data_wrter/>\
        </profiles>";

    let error = error_of(text);

    assert!(
        error.contains("did you mean `TRANSIENT_LOCAL`? known: VOLATILE, TRANSIENT_LOCAL,"),
        "{error}"
    );
    assert!(error.contains("unknown element <latencyBuget>"), "{error}");
    assert!(error.contains("a second profile `r` of this kind"), "{error}");
    assert!(error.contains("did you mean `data_writer`?"), "{error}");
}

fn fast_dds_property(name: &str, value: &str) -> String {
    format!("<property><name>dds.sec.{name}</name><value>{value}</value></property>")
}

fn fast_dds_participant(properties: &str) -> Profile {
    let text = format!(
        "<profiles><participant profile_name=\"p\"><rtps><propertiesPolicy>\
           <properties>{properties}</properties>\
         </propertiesPolicy></rtps></participant></profiles>"
    );
    profile(&text, "p")
}

/// The plugin and all files that security needs. Each file is named after its property.
fn complete_security() -> String {
    let files = [
        "auth.builtin.PKI-DH.identity_ca",
        "auth.builtin.PKI-DH.identity_certificate",
        "auth.builtin.PKI-DH.private_key",
        "access.builtin.Access-Permissions.permissions_ca",
        "access.builtin.Access-Permissions.governance",
        "access.builtin.Access-Permissions.permissions",
    ]
    .map(|name| fast_dds_property(name, &format!("file://{name}")));
    fast_dds_property("auth.plugin", "builtin.PKI-DH") + &files.concat()
}

#[test]
fn security_is_found_in_the_words_of_fast_dds_and_never_weakened() {
    let security = fast_dds_participant(&complete_security()).security().unwrap().unwrap();
    assert_eq!(security.governance, "file:access.builtin.Access-Permissions.governance");

    // Ignoring a list of revoked certificates would weaken security.
    let revoked = fast_dds_property("auth.builtin.PKI-DH.identity_crl", "file:crl");
    let error =
        fast_dds_participant(&(complete_security() + &revoked)).security().unwrap_err().to_string();
    assert!(
        error.contains("does not support the property `dds.sec.auth.builtin.PKI-DH.identity_crl`"),
        "{error}"
    );
    assert!(error.starts_with("v.xml:1:") && error.contains("= remove it"), "{error}");

    // A plugin alone asks for security, so the missing files are an error.
    let plugin = fast_dds_property("crypto.plugin", "builtin.AES-GCM-GMAC");
    let error = fast_dds_participant(&plugin).security().unwrap_err().to_string();
    assert!(
        error.contains("DDS Security without the property `dds.sec.auth.identity_ca`"),
        "{error}"
    );

    // RTI's older property names are refused too, instead of leaving the participant unsecured.
    let rti = "<dds><qos_profile name=\"p\"><domain_participant_qos><property><value><element>\
               <name>com.rti.serv.secure.authentication.ca_file</name><value>ca.pem</value></element></value>\
               </property></domain_participant_qos></qos_profile></dds>";
    let error = profile(rti, "p").security().unwrap_err().to_string();
    assert!(error.contains("`com.rti.serv.secure.authentication.ca_file`"), "{error}");
}

#[test]
fn representations_have_their_words_too() {
    let text = r#"<dds><qos_profile name="P"><datawriter_qos><representation><value>
        <element>AUTO_DATA_REPRESENTATION</element><element>XCDR2_DATA_REPRESENTATION</element></value>
        <compression_settings/></representation></datawriter_qos></qos_profile></dds>"#;

    let writer = profile(text, "P").writer_qos("t");

    assert_eq!(writer.data_representation, [DataRepresentation::Xcdr2]);
    assert!(!check(&writer, &tidewire_qos::Qos::default_reader()).is_empty());
}

#[test]
fn a_file_is_read_in_the_encoding_it_has() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("q.xml");
    let text = |encoding: &str| {
        format!(
            "<?xml version=\"1.0\"{encoding}?>\r\n<dds><qos_profile name=\"Füllstand\"/></dds>\r\n"
        )
    };
    let utf16: Vec<u8> = std::iter::once(0xfeff)
        .chain(text(" encoding=\"UTF-16\"").encode_utf16())
        .flat_map(u16::to_le_bytes)
        .collect();
    let latin1 = |text: &str| {
        text.chars().map(|letter| u8::try_from(u32::from(letter)).unwrap()).collect::<Vec<_>>()
    };

    for bytes in [
        text("").into_bytes(),
        format!("\u{feff}{}", text(" encoding='utf-8'")).into_bytes(),
        // The declaration says UTF-16, but an editor has saved the file as UTF-8.
        text(" encoding=\"UTF-16\"").into_bytes(),
        utf16,
        latin1(&text(" encoding = 'ISO-8859-1'")),
    ] {
        fs::write(&path, &bytes).unwrap();
        assert_eq!(Library::load(&path).unwrap().names(), ["Füllstand"]);
    }

    // Latin-1 without a declaration is an error at the `ü`.
    fs::write(&path, latin1(&text(""))).unwrap();
    let Err(QosError::Document { problems }) = Library::load(&path) else {
        panic!("read as UTF-8")
    };
    assert_eq!((problems[0].line, problems[0].column), (2, 26));
    assert!(problems[0].remedy.contains("encoding=\"windows-1252\""), "{}", problems[0]);
}

#[test]
fn variables_of_rti_and_fast_dds_have_their_values() {
    let text = r#"<dds><configuration_variables><value><element><name>TIDEWIRE_TEST_DEPTH</name><value>7</value>
        </element></value></configuration_variables><qos_library name="L"><qos_profile name="P"><datawriter_qos>
        <history><kind>KEEP_LAST_HISTORY_QOS</kind><depth>$(TIDEWIRE_TEST_DEPTH)</depth></history>
        </datawriter_qos></qos_profile></qos_library></dds>"#;

    assert_eq!(profile(text, "L::P").writer_qos("t").history, History::KeepLast(7));

    let text = text.replace("$(TIDEWIRE_TEST_DEPTH)", "${TIDEWIRE_TEST_OTHER}");
    let error = error_of(&text);
    assert!(error.contains("the variable `TIDEWIRE_TEST_OTHER` has no value"), "{error}");
}
