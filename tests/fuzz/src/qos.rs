//! Fuzzes the parser of QoS profiles in DDS-XML, and in the dialect of Fast DDS.

use tidewire_qos::{Library, check};

use crate::memory::bounded;

/// Every profile of a DDS-XML document yields a QoS, or there are errors with positions.
pub fn run(data: &[u8]) {
    let text = String::from_utf8_lossy(data);
    bounded(data.len(), || {
        let library = match Library::parse("fuzz.xml", &text) {
            Ok(library) => library,
            Err(error) => return assert!(!error.to_string().is_empty()),
        };
        let _ = library.default_profile();
        for name in library.names() {
            let profile = match library.profile(&name) {
                Ok(profile) => profile,
                Err(error) => panic!("`{name}` is listed and missing: {error}"),
            };
            for topic in ["", "plant/pump1"] {
                let writer = profile.writer_qos(topic);
                let reader = profile.reader_qos(topic);
                for mismatch in check(&writer, &reader) {
                    assert!(!mismatch.to_string().is_empty() && !mismatch.remedy.is_empty());
                }
                let _ = writer.to_string();
                let _ = profile.topic_qos(topic);
            }
            let _ = profile.participant_qos();
            let _ = profile.security();
        }
    });
}

pub const WORDS: &[&str] = &[
    "<dds>",
    "<profiles>",
    "<data_writer profile_name=\"",
    " is_default_profile=\"true\"",
    "<historyQos>",
    "<propertiesPolicy>",
    "<base_name>",
    "BuiltinQosLib::Generic.StrictReliable",
    "<participant_name>",
    "</dds>",
    "<qos_library name=\"",
    "<qos_profile name=\"",
    " base_name=\"",
    "</qos_profile>",
    "<datawriter_qos>",
    "</datawriter_qos>",
    "<datareader_qos topic_filter=\"",
    "</datareader_qos>",
    "<topic_qos>",
    "<domain_participant_qos>",
    "<property>",
    "<name>dds.sec.auth.private_key</name>",
    "<reliability>",
    "<kind>",
    "</kind>",
    "<durability>",
    "<history>",
    "<depth>",
    "<deadline>",
    "<period>",
    "<sec>",
    "<nanosec>",
    "<lifespan>",
    "<partition>",
    "<element>",
    "<user_data>",
    "<value>",
    "<ownership_strength>",
    "<resource_limits>",
    "<max_samples>",
    "DURATION_INFINITY",
    "LENGTH_UNLIMITED",
    "TRANSIENT_LOCAL_DURABILITY_QOS",
    "KEEP_ALL_HISTORY_QOS",
    "&lt;",
    "&#x0;",
    "<!--",
    "-->",
    "<![CDATA[",
    "]]>",
    "<!DOCTYPE",
    "xmlns:",
    "-1",
    "4294967296",
];

pub fn seeds() -> Vec<Vec<u8>> {
    let inheriting = "<dds xmlns=\"http://www.omg.org/spec/DDS-XML\"><qos_library name=\"L\">\n\
        <qos_profile name=\"A\" base_name=\"tidewire::Sensor\"><datareader_qos topic_filter=\"pump*\">\
        <time_based_filter><minimum_separation><nanosec>100000000</nanosec></minimum_separation>\
        </time_based_filter></datareader_qos></qos_profile>\n\
        <qos_profile name=\"B\" base_name=\"A\" is_default_qos=\"true\"><datawriter_qos><partition>\
        <name><element>a*</element></name></partition></datawriter_qos></qos_profile>\n\
        </qos_library></dds>\n";
    let fast_dds = "<profiles><participant profile_name=\"p\"><rtps><userData><value>5.f1</value></userData></rtps>\
        </participant><data_reader profile_name=\"p\" is_default_profile=\"true\"><topic><historyQos>\
        <kind>KEEP_ALL</kind></historyQos></topic><qos><partition><names><name>a</name></names></partition></qos>\
        </data_reader></profiles>";
    [
        include_str!("../../../qos/profiles/rti.xml"),
        include_str!("../../../qos/profiles/tidewire.xml"),
        include_str!("../../../qos/profiles/ros2.xml"),
        inheriting,
        fast_dds,
    ]
    .iter()
    .map(|text| text.as_bytes().to_vec())
    .collect()
}
