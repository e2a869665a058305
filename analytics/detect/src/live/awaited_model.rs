//! Models of types that this host does not have.
//!
//! The office of a fleet has no workspace with the robots' messages. It learns their types from the
//! bridge's writers, which appear only when a robot connects. So a model of such a type is no
//! error. Its *lane*, which runs it on its topic, starts once the type is announced.

use std::slice;

use tidewire_bus::{Participant, RawReader};
use tidewire_idl::{TypeHandle, TypeRegistry};
use tidewire_qos::Profile;
use tidewire_qos::names::is_ros;

use crate::discovery::Discovery;
use crate::lane::Lane;
use crate::{DetectError, DetectOptions, ModelRef};

/// A played CSV file has a type of this name, which is made from its header and so is in no
/// registry.
const CSV_TYPE: &str = "csv::Row";

/// A model that starts when a writer of its topic announces the type.
pub(super) struct AwaitedModel<'a> {
    model: &'a ModelRef,
    /// Which of the model's lanes it is.
    part: usize,
    discovery: Discovery<'a>,
}

/// A model whose type is not known yet. It owns the topic's name, which [`AwaitedModel`] borrows.
pub(super) struct UntypedModel<'a> {
    model: &'a ModelRef,
    /// Which of the model's lanes it is.
    part: usize,
    topic: String,
}

/// Returns the lanes of the models whose types are known, and the other models.
pub(super) fn load<'a>(
    options: &'a DetectOptions,
    types: &TypeRegistry,
) -> Result<(Vec<Lane>, Vec<UntypedModel<'a>>), DetectError> {
    let mut lanes = Vec::new();
    let mut awaited = Vec::new();
    for model in &options.models {
        for part in 0..Lane::parts(model)? {
            match Lane::new(model, part, options, &|_, type_name| types.get(type_name)) {
                Err(DetectError::UnknownType { topic, type_name })
                    if is_ros(&topic, &type_name) || type_name == CSV_TYPE =>
                {
                    tracing::info!(
                        topic,
                        type_name,
                        "waiting for a writer that announces the type"
                    );
                    awaited.push(UntypedModel { model, part, topic });
                }
                lane => lanes.push(lane?),
            }
        }
    }
    Ok((lanes, awaited))
}

impl<'a> AwaitedModel<'a> {
    pub fn new(
        UntypedModel { model, part, topic }: &'a UntypedModel<'a>,
        depth: u32,
        types: &'a TypeRegistry,
        profile: Option<&'a Profile>,
    ) -> Self {
        Self {
            model,
            part: *part,
            discovery: Discovery::new(slice::from_ref(topic), depth, types, profile),
        }
    }

    pub fn is_companion(&self) -> bool {
        self.part > 0
    }

    /// Returns the model's lane and reader, once. Writers that announce no type are an error.
    pub fn poll(
        &mut self,
        participant: &Participant,
        options: &DetectOptions,
    ) -> Result<Option<(Lane, RawReader)>, DetectError> {
        let (model, part) = (self.model, self.part);
        let open = |_: &str, ty: TypeHandle| {
            Lane::new(model, part, options, &move |_, _| Some(ty.clone()))
        };
        Ok(self.discovery.poll(participant, open)?.pop())
    }
}
