//! DDS Security, configured by a QoS profile. It works on Cyclone DDS and is refused elsewhere: a
//! participant never falls back to running without it.
//!
//! [`Keys`] makes a temporary folder of credentials for each named participant.

#[path = "../../cyclone/tests/common/keys.rs"]
mod keys;

use keys::Keys;
use tidewire_bus::{Backend, BusError, Participant, testing};
use tidewire_qos::{Library, Profile};

use crate::common::*;

/// A profile with the credentials in `folder`. It inherits half of its properties.
fn secure_profile(folder: &std::path::Path) -> Profile {
    let folder = folder.display();
    let text = format!(
        r#"<dds><qos_library name="Plant">
             <qos_profile name="Authorities"><domain_participant_qos><property><value>
               <element><name>dds.sec.auth.identity_ca</name>
                 <value>file:{folder}/identity_ca.cert.pem</value></element>
               <element><name>dds.sec.access.permissions_ca</name>
                 <value>file:{folder}/permissions_ca.cert.pem</value></element>
               <element><name>dds.sec.access.governance</name><value>file:{folder}/governance.p7s</value></element>
             </value></property></domain_participant_qos></qos_profile>
             <qos_profile name="Secure" base_name="Authorities"><domain_participant_qos><property><value>
               <element><name>dds.sec.auth.identity_certificate</name><value>file:{folder}/cert.pem</value></element>
               <element><name>dds.sec.auth.private_key</name><value>file:{folder}/key.pem</value></element>
               <element><name>dds.sec.access.permissions</name><value>file:{folder}/permissions.p7s</value></element>
             </value></property></domain_participant_qos></qos_profile>
           </qos_library></dds>"#
    );
    Library::parse("secure.xml", &text).unwrap().profile("Secure").unwrap()
}

#[test]
fn rustdds_refuses_security_and_names_the_backend_that_has_it() {
    let keys = Keys::new(&["us"]);
    let builder = || {
        let builder = Participant::builder().domain(testing::free_domain());
        builder.dds(Backend::RustDds).profile(secure_profile(&keys.folder("us")))
    };

    for error in [
        builder().build().map(drop).unwrap_err(),
        builder().transports(DDS).build().map(drop).unwrap_err(),
    ] {
        let error = error.to_string();
        assert!(error.contains("DDS Security is not supported by the RustDDS backend"), "{error}");
        assert!(error.contains("--dds cyclone") && error.contains("--features cyclone"), "{error}");
    }
}

#[test]
fn shared_memory_is_refused_with_security() {
    let keys = Keys::new(&["us"]);
    for transports in [BOTH, SHM] {
        let builder = Participant::builder().domain(testing::free_domain()).transports(transports);
        let error = builder.security(keys.of("us")).build().map(drop).unwrap_err();
        assert!(matches!(error, BusError::SecureShm(_)), "{error}");
        assert!(error.to_string().contains("DDS alone"), "{error}");
    }
}

#[test]
fn half_a_profile_is_no_participant_without_security() {
    let keys = Keys::new(&["us"]);
    let whole = secure_profile(&keys.folder("us"));
    assert!(whole.security().unwrap().is_some());

    let library = Library::parse(
        "half.xml",
        "<dds><qos_library name=\"L\">\n<qos_profile name=\"Half\">\n<domain_participant_qos><property><value>
         <element><name>dds.sec.auth.identity_ca</name><value>file:a</value></element>
         </value></property></domain_participant_qos></qos_profile></qos_library></dds>",
    );
    let half = library.unwrap().profile("Half").unwrap();

    let builder = Participant::builder().domain(testing::free_domain()).profile(half);
    let error = builder.build().map(drop).unwrap_err().to_string();

    assert!(error.contains("half.xml:2:20: DDS Security without the property"), "{error}");
    assert!(error.contains("`dds.sec.access.governance`"), "{error}");
}

#[cfg(feature = "cyclone")]
mod cyclone {
    use std::path::Path;
    use std::process::Stdio;

    use tidewire_types::sensor::Temperature;

    use super::*;

    const KEYS_VARIABLE: &str = "TIDEWIRE_TEST_KEYS";
    const DOMAIN_VARIABLE: &str = "TIDEWIRE_TEST_DOMAIN";
    const COUNT: u32 = 200;

    fn join_secured(domain: u16, folder: &Path, name: &str) -> Participant {
        let builder = Participant::builder().domain(domain).name(name).dds(Backend::Cyclone);
        builder.profile(secure_profile(folder)).build().unwrap()
    }

    /// The child process joins with a certificate and writes numbered samples.
    fn write_secured() {
        let folder = std::env::var_os(KEYS_VARIABLE).unwrap();
        let domain = std::env::var(DOMAIN_VARIABLE).unwrap().parse().unwrap();
        let bus = join_secured(domain, Path::new(&folder), "plant/secured");
        let writer = bus.writer::<Temperature>("plant/temperature", &lossless_qos()).unwrap();
        writer.wait_for_readers(1, TIMEOUT).unwrap();

        for i in 0..COUNT {
            let point = format!("pump{}", i % 3);
            writer.write(&Temperature { point, celsius: f64::from(i) }).unwrap();
        }
        assert_eq!(writer.dds_data_written(), u64::from(COUNT));
        until("the reader to go", || writer.matched_readers() == 0);
    }

    #[test]
    fn a_profile_enables_security() {
        let program = ChildProgram::new(write_secured);
        let keys = Keys::new(&["us", "them"]);
        let domain = testing::free_domain();
        let us = join_secured(domain, &keys.folder("us"), "plant/us");
        let reader = us.reader::<Temperature>("plant/temperature", &lossless_qos()).unwrap();

        // A participant without a certificate neither sends nor receives, on any transport.
        let strangers = [Backend::RustDds, Backend::Cyclone].map(|backend| {
            let builder = Participant::builder().domain(domain).name(backend.name());
            builder.dds(backend).build().unwrap()
        });
        let stranger_readers = [&strangers[0], &strangers[1]]
            .map(|bus| bus.reader::<Temperature>("plant/temperature", &lossless_qos()).unwrap());
        let stranger_writers = [&strangers[0], &strangers[1]]
            .map(|bus| bus.writer::<Temperature>("plant/temperature", &lossless_qos()).unwrap());
        let point = "stranger".to_owned();
        for writer in &stranger_writers {
            writer.wait_for_readers(2, TIMEOUT).unwrap();
            writer.write(&Temperature { point: point.clone(), celsius: -1.0 }).unwrap();
        }

        // The secured reader gets the samples of the secured child, and none in between.
        let _child = KillOnDrop::spawn(
            program
                .command()
                .env(KEYS_VARIABLE, keys.folder("them"))
                .env(DOMAIN_VARIABLE, domain.to_string())
                .stdout(Stdio::null()),
        );
        for i in 0..COUNT {
            let sample = reader.recv_timeout(TIMEOUT).unwrap().expect("a sample of the other");
            assert_eq!(sample.data.celsius, f64::from(i));
        }

        // The strangers get their own four samples.
        for writer in &stranger_writers {
            writer.write(&Temperature { point: point.clone(), celsius: -2.0 }).unwrap();
        }
        for reader in &stranger_readers {
            for _ in 0..4 {
                let sample = reader.recv_timeout(TIMEOUT).unwrap().expect("what strangers wrote");
                assert_eq!(sample.data.point, "stranger");
            }
        }

        // Nothing has crossed between the two groups, and no later sample can cross to show that.
        settle();
        assert!(reader.take().unwrap().is_none());
        assert!(stranger_readers.iter().all(|reader| reader.take().unwrap().is_none()));
        let topics = us.topics();
        let topic = topics.iter().find(|topic| topic.name == "plant/temperature").unwrap();
        assert_eq!(topic.writers.len(), 1, "{topic:?}");
    }
}
