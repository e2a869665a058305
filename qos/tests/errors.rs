//! What a user sees for an invalid profile file: the location, a caret, and what to do.
//!
//! Each case parses a little DDS-XML as the file `p.xml`. The expected lines and columns depend on
//! how that XML is laid out here.

use tidewire_qos::Library;

fn error_of(source: &str) -> String {
    match Library::parse("p.xml", source) {
        Ok(library) => panic!("no error: {:?}", library.names()),
        Err(error) => error.to_string(),
    }
}

/// The error for a profile with this body; its first line is line 3 of the file.
fn error_in_profile(body: &str) -> String {
    error_of(&format!(
        "<dds><qos_library name=\"L\">\n<qos_profile name=\"P\">\n{body}\n</qos_profile></qos_library></dds>"
    ))
}

/// Returns the first line of each problem, which has its location and its message.
fn headlines(error: &str) -> Vec<&str> {
    error.lines().filter(|line| line.starts_with("p.xml")).collect()
}

#[track_caller]
fn assert_says(error: &str, expected: &str) {
    assert!(error.contains(expected), "no `{expected}` in: {error}");
}

#[test]
fn unknown_policy() {
    assert_eq!(
        error_in_profile("  <datawriter_qos>\n    <relibility/>\n  </datawriter_qos>"),
        "\
p.xml:4:6: unknown element <relibility> in <datawriter_qos>
  |
4 |     <relibility/>
  |      ^^^^^^^^^^
  = did you mean `reliability`? known: reliability, durability, durability_service, history, \
resource_limits, deadline, latency_budget, lifespan, liveliness, ownership, ownership_strength, \
destination_order, transport_priority, user_data, writer_data_lifecycle, data_representation, \
representation"
    );
}

#[test]
fn unknown_enumerator() {
    assert_eq!(
        error_in_profile(
            "<datareader_qos><reliability><kind>RELIABLY</kind></reliability></datareader_qos>"
        ),
        "\
p.xml:3:36: `RELIABLY` is not a value of <kind>
  |
3 | <datareader_qos><reliability><kind>RELIABLY</kind></reliability></datareader_qos>
  |                                    ^^^^^^^^
  = did you mean `RELIABLE_RELIABILITY_QOS`? known: BEST_EFFORT_RELIABILITY_QOS, RELIABLE_RELIABILITY_QOS"
    );
}

#[test]
fn a_policy_of_another_entity() {
    let error = error_in_profile("<datareader_qos><lifespan/></datareader_qos>");

    assert_says(&error, "p.xml:3:18: <lifespan> is not a policy of <datareader_qos>");
    assert_says(&error, "= move it to <datawriter_qos>");
}

#[test]
fn a_duration_without_its_parts() {
    let error = error_in_profile(
        "<datawriter_qos><deadline><period>1.5s</period></deadline></datawriter_qos>",
    );

    assert_says(&error, "p.xml:3:35: <period> takes <sec> and <nanosec>");
    assert_says(&error, "= write <period><sec>1</sec><nanosec>500000000</nanosec></period>");
}

#[test]
fn numbers_out_of_range() {
    let error = error_in_profile(
        "<datawriter_qos>
<deadline><period><sec>-1</sec><nanosec>1000000000</nanosec></period></deadline>
<history><depth>0</depth></history>
<resource_limits><max_samples>lots</max_samples></resource_limits>
<ownership_strength><value>9999999999</value></ownership_strength>
<lifespan><duration><sec>1</sec><nanosec>DURATION_INFINITE_NSEC</nanosec></duration></lifespan>
</datawriter_qos>",
    );

    assert_eq!(
        headlines(&error),
        [
            "p.xml:4:24: `-1` in <sec> is not 0 to 2147483647",
            "p.xml:4:41: `1000000000` in <nanosec> is not 0 to 999999999",
            "p.xml:5:17: `0` in <depth> is not a depth",
            "p.xml:6:31: `lots` in <max_samples> is not a limit",
            "p.xml:7:28: `9999999999` in <value> is not a 32-bit integer",
            "p.xml:8:42: infinite nanoseconds beside finite seconds",
        ]
    );
}

#[test]
fn malformed_markup() {
    assert_eq!(
        error_of("<dds>\n  <qos_library name=\"L\">\n</dds>"),
        "\
p.xml:3:1: not well-formed XML: expected 'qos_library' tag, not 'dds'
  |
3 | </dds>
  | ^
  = fix the markup here; a profile file is a <dds> element with <qos_library> elements in it"
    );

    assert!(error_of("").contains("p.xml:1:1: not well-formed XML"));
    assert!(error_of("<!DOCTYPE x [<!ENTITY a \"b\">]><dds/>").contains("not well-formed XML"));
}

#[test]
fn another_vendors_frame() {
    let error = error_of("<CycloneDDS><Domain/></CycloneDDS>");
    assert!(error.starts_with("p.xml:1:2: the root element is <CycloneDDS>, not <dds>"), "{error}");

    let error = error_of("<dds><types/></dds>");
    assert_says(&error, "the file has no QoS profile");

    let error = error_of("<dds/>");
    assert_says(&error, "the file has no QoS profile");
}

#[test]
fn attributes_and_text_are_not_ignored() {
    let error = error_in_profile("<datawriter_qos topicfilter=\"a\">stray</datawriter_qos>");

    assert_says(&error, "p.xml:3:17: <datawriter_qos> has no attribute `topicfilter`");
    assert_says(&error, "did you mean `topic_filter`?");
    assert_says(&error, "p.xml:3:33: text inside <datawriter_qos>");
}

#[test]
fn duplicate_elements() {
    let error = error_in_profile(
        "<datawriter_qos><history><depth>1</depth><depth>2</depth></history><history/></datawriter_qos>
<datawriter_qos/>
<datawriter_qos name=\"a\"/><datawriter_qos name=\"a\"/>",
    );

    assert_eq!(
        headlines(&error),
        [
            "p.xml:3:43: <depth> appears twice",
            "p.xml:3:69: <history> appears twice",
            "p.xml:4:2: a second <datawriter_qos> for every topic of `P`",
            "p.xml:5:49: profile `P` has two <datawriter_qos> named `a`",
        ]
    );
}

#[test]
fn a_base_that_is_not_there() {
    let error = error_of(
        "<dds><qos_library name=\"L\"><qos_profile name=\"P\" base_name=\"tidewire::Sensr\"/></qos_library></dds>",
    );

    assert_says(&error, "p.xml:1:61: base_name `tidewire::Sensr` names no profile");
    assert_says(&error, "did you mean `tidewire::Sensor`?");
}

#[test]
fn a_cycle_of_bases() {
    assert_eq!(
        error_of(
            "<dds><qos_library name=\"L\">
<qos_profile name=\"A\" base_name=\"B\"/>
<qos_profile name=\"B\" base_name=\"C\"/>
<qos_profile name=\"C\" base_name=\"A\"/>
</qos_library></dds>"
        ),
        "\
p.xml:4:34: the profiles inherit in a cycle: L::A -> L::B -> L::C -> L::A
  |
4 | <qos_profile name=\"C\" base_name=\"A\"/>
  |                                  ^
  = remove one base_name of the cycle"
    );

    let error = error_in_profile("<datawriter_qos base_name=\"P\"/>");
    assert_says(&error, "p.xml:3:28: the profiles inherit in a cycle: L::P -> L::P");

    // A writer that inherits one way and a reader the other: no cycle.
    Library::parse(
        "p.xml",
        "<dds><qos_library name=\"L\">
         <qos_profile name=\"A\"><datawriter_qos base_name=\"B\"/></qos_profile>
         <qos_profile name=\"B\"><datareader_qos base_name=\"A\"/></qos_profile>
         </qos_library></dds>",
    )
    .unwrap();
}

#[test]
fn a_profile_that_contradicts_itself() {
    let error = error_in_profile(
        "<datawriter_qos><history><depth>9</depth></history>\
         <resource_limits><max_samples_per_instance>4</max_samples_per_instance></resource_limits></datawriter_qos>",
    );

    assert_says(&error, "HISTORY: depth 9 exceeds max_samples_per_instance 4");
    assert_says(&error, "= lower the depth or raise the limit");
}

#[test]
fn broken_input_never_panics() {
    let valid = include_str!("../profiles/tidewire.xml");
    for cut in (0..valid.len()).step_by(37).filter(|cut| valid.is_char_boundary(*cut)) {
        let _ = Library::parse("cut.xml", &valid[..cut]);

        let mut damaged = valid.to_owned();
        damaged.replace_range(cut..cut + 1, "é");
        let _ = Library::parse("hole.xml", &damaged);
    }
}

/// The error for a participant with these properties, which begin in line 4 of the file.
fn error_in_properties(elements: &str) -> String {
    error_in_profile(&format!(
        "<domain_participant_qos><property><value>\n{elements}\n</value></property></domain_participant_qos>"
    ))
}

#[test]
fn properties_are_those_of_security() {
    let error = error_in_properties(
        "<element><name>dds.sec.auth.privat_key</name><value>file:a</value></element>",
    );
    assert_says(&error, "p.xml:4:16: unknown property `dds.sec.auth.privat_key`");
    assert_says(&error, "did you mean `dds.sec.auth.private_key`?");

    for (uri, shown) in
        [("pkcs11:object=k", "pkcs11"), ("/etc/key.pem", "etc"), ("file:", "<value>")]
    {
        let name = "dds.sec.auth.private_key";
        let error = error_in_properties(&format!(
            "<element><name>{name}</name><value>{uri}</value></element>"
        ));
        let headline = format!("p.xml:4:48: the value of `{name}` is not a supported URI");
        assert!(error.contains(&headline) && error.contains(shown), "{error}");
        assert_says(&error, "= write file:PATH, or data:, and the text itself");
    }

    let error = error_in_properties("<element><name>dds.sec.auth.password</name></element>");
    assert_says(&error, "p.xml:4:2: a property without <value>");

    let unclosed_element = "<element><name>dds.sec.auth.password</name><value>x</value>";
    let error =
        error_in_properties(&format!("{unclosed_element}<propagate>true</propagate></element>"));
    assert_says(&error, "would announce this property to all participants");

    let error =
        error_in_properties(&format!("{unclosed_element}</element>{unclosed_element}</element>"));
    assert_says(&error, "appears twice");
}

#[test]
fn a_quoted_line_shows_no_key_and_no_password() {
    let key = "<name>dds.sec.auth.private_key</name>";
    let password = "<name>dds.sec.auth.password</name>";
    for property in [
        format!("{key}<value>-----BEGIN PRIVATE KEY-----swordfish</value>"),
        format!("{key}<value>pkcs11:object=k?pin-value=swordfish</value>"),
        format!("<value><![CDATA[swordfish]]></value>{key}"),
        format!("{password}<value>swordfish</value><propagate>true</propagate>"),
        "<name>dds.sec.auth.pasword</name><value>swordfish</value>".to_owned(),
        // This one is not well-formed.
        format!("{password}<value>\nswordfish & chips</value>"),
    ] {
        let error = error_in_properties(&format!("<element>{property}</element>"));
        assert!(!error.contains("swordfish"), "{error}");
    }

    // The same holds in the dialect of Fast DDS.
    let error = error_of(&format!(
        "<profiles><participant profile_name=\"p\"><rtps><propertiesPolicy><properties>\
         <property>{key}<value>swordfish</value></property>\
         </properties></propertiesPolicy></rtps></participant></profiles>"
    ));
    assert!(error.contains(&format!("{key}<value>*********</value></property>")), "{error}");
}
