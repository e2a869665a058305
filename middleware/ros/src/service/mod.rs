//! Services of ROS 2: requests on `rq/NAMERequest`, and replies on `rr/NAMEReply`.
//!
//! [`Client`] calls one and [`Server`] offers one. Both speak the [`dialect`] of their peer's
//! middleware.

mod client;
mod dialect;
mod server;

use tidewire_bus::{BusError, RawTopic, WriteError};
use tidewire_idl::{CdrError, TypeHandle, TypeRegistry};

pub(crate) use client::Client;
pub(crate) use server::{Caller, Server};

/// Why a service cannot be called or offered.
#[derive(Debug, thiserror::Error)]
pub(crate) enum ServiceError {
    #[error("the service type {0} has no valid definition")]
    Definition(String),
    #[error(transparent)]
    Bus(#[from] BusError),
    #[error(transparent)]
    Write(#[from] WriteError),
    #[error(transparent)]
    Encoding(#[from] CdrError),
}

/// The name and the types of a service.
pub(crate) struct Service {
    /// The service's name with its node, such as `/arm/driver/get_type_description`.
    name: String,
    request_topic: RawTopic,
    reply_topic: RawTopic,
    request: TypeHandle,
    response: TypeHandle,
    revision: Option<Revision>,
}

/// The members that a later release of ROS 2 has given a service, under the same names of types.
struct Revision {
    request: TypeHandle,
    response: TypeHandle,
}

impl Service {
    /// Describes the service `name` of the type `package/srv/type_name`. `idl` must define the
    /// structs `Request` and `Response`, and may define `RevisedRequest` and `RevisedResponse`.
    pub fn new(
        name: String,
        package: &str,
        type_name: &str,
        idl: &str,
    ) -> Result<Self, ServiceError> {
        let invalid = || ServiceError::Definition(format!("{package}/srv/{type_name}"));
        let mut types = TypeRegistry::new();
        types.add_str("service.idl", idl).map_err(|_| invalid())?;

        let revised = types.get("RevisedRequest").zip(types.get("RevisedResponse"));
        let on_bus = format!("{package}::srv::dds_::{type_name}");
        Ok(Self {
            request_topic: RawTopic::new(
                format!("rq{name}Request"),
                format!("{on_bus}_Request_"),
                false,
            ),
            reply_topic: RawTopic::new(
                format!("rr{name}Reply"),
                format!("{on_bus}_Response_"),
                false,
            ),
            request: types.get("Request").ok_or_else(invalid)?,
            response: types.get("Response").ok_or_else(invalid)?,
            revision: revised.map(|(request, response)| Revision { request, response }),
            name,
        })
    }
}
