//! Describes how a CSV file would be published, so that a user can check the detected layout and
//! the type of its rows without a bus.

use tidewire_idl::{TypeRef, TypeRegistry, Value};

use super::Options;
use super::columns::Origin;
use super::feed::CsvFeed;
use crate::error::SimError;

/// What a file would publish, before anything is published.
#[derive(Clone, Debug)]
pub struct Preview {
    /// IDL type of a row.
    pub type_name: String,
    /// The type's members, in order.
    pub members: Vec<Shown>,
    /// Columns that would go to `<topic>_label`.
    pub labels: Vec<String>,
    /// The detected layout, and the evidence for it.
    pub facts: Vec<(&'static str, String)>,
    /// Ambiguities, and what is skipped.
    pub guesses: Vec<String>,
    /// How many samples there would be.
    pub samples: u64,
    /// The times of the first and the last sample, in ns since the Unix epoch.
    pub span: (i64, i64),
    /// The time and the value of the first few samples.
    pub first: Vec<(i64, Value)>,
}

/// A member of a row's type.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Shown {
    /// The member's name in the type.
    pub member: String,
    /// The member's type in IDL.
    pub kind: &'static str,
    /// The column it comes from, if it comes from the file.
    pub column: Option<String>,
    /// The column's unit, if the file gives one.
    pub unit: Option<String>,
}

impl Preview {
    /// Reads the file as [`run`](super::run) would, and keeps the first `rows`.
    ///
    /// # Errors
    /// The errors of [`run`](super::run) for this file.
    pub fn new(options: &Options, registry: &TypeRegistry, rows: usize) -> Result<Self, SimError> {
        let feed = CsvFeed::open(options, registry)?;
        let table = feed.table();
        let members = feed.members().iter().map(|(member, origin)| {
            let column = match origin {
                Origin::Point => None,
                Origin::Column(index) => table.columns().get(*index),
            };
            Shown {
                member: member.name.clone(),
                kind: idl_name(&member.ty),
                column: column.map(|column| column.name.clone()),
                unit: column.and_then(|column| column.unit.clone()),
            }
        });

        let mut first = Vec::new();
        for row in feed.rows()?.take(rows) {
            let row = row?;
            first.push((row.time_ns, feed.value(&row)));
        }

        Ok(Self {
            type_name: feed.desc.name.clone(),
            members: members.collect(),
            labels: feed.label_names().map(str::to_owned).collect(),
            facts: table.facts().to_vec(),
            guesses: table.guesses().to_vec(),
            samples: table.count(),
            span: table.span(),
            first,
        })
    }
}

/// The members of a row are primitives or strings.
fn idl_name(ty: &TypeRef) -> &'static str {
    let TypeRef::Primitive(primitive) = ty else { return "string" };
    primitive.idl()
}
