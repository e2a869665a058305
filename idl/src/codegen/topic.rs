//! Generates `impl TypeSupport`, which lets a struct or union be the type of a topic.
//!
//! The code carries the type's descriptor as JSON. Its constants about keys and dialects are
//! computed by the dynamic codec, so that the two agree.

use super::name::quote;
use super::types::{IDL, ModuleGenerator};
use crate::cdr::plan::Plan;
use crate::cdr::{KeyReader, Varies};
use crate::descriptor::{Extensibility, Member, TypeRef};
use crate::error::IdlError;

impl ModuleGenerator<'_> {
    /// `full_name` is the scoped name in IDL, and `name` the one in Rust. A union passes no
    /// members.
    pub fn type_support_impl(
        &self,
        full_name: &str,
        name: &str,
        extensibility: Extensibility,
        members: &[&Member],
    ) -> Result<String, IdlError> {
        let Some(descriptor) = self.input.descriptor(full_name) else {
            let reason = "a type it refers to is missing; add the file that defines it".to_owned();
            return Err(IdlError::Codegen { name: full_name.to_owned(), reason });
        };
        let json = serde_json::to_string(&descriptor).map_err(|error| IdlError::Codegen {
            name: full_name.to_owned(),
            reason: error.to_string(),
        })?;

        let keyed = members.iter().any(|member| member.key);
        let fits = KeyReader::new(&descriptor).map_or([false; 2], |keys| keys.always_fits());
        let varies = Plan::new(&descriptor).map_or(Varies::default(), |plan| plan.varies);
        let Varies { wide, enums, call } = varies;
        let kind = match extensibility {
            Extensibility::Final => "Final",
            Extensibility::Appendable => "Appendable",
            Extensibility::Mutable => "Mutable",
        };
        let point = point_fn(members);

        Ok(format!(
            "impl {IDL}::TypeSupport for {name} {{\n    \
             const TYPE_NAME: &'static str = {};\n    \
             const KEYED: bool = {keyed};\n    \
             const EXTENSIBILITY: {IDL}::Extensibility = {IDL}::Extensibility::{kind};\n    \
             const KEY_FITS: [bool; 2] = {fits:?};\n    \
             const VARIES: {IDL}::cdr::Varies = {IDL}::cdr::Varies {{ \
             wide: {wide}, enums: {enums}, call: {call} }};\n    \
             fn descriptor() -> {IDL}::TypeHandle {{\n        \
             static HANDLE: ::std::sync::OnceLock<{IDL}::TypeHandle> = \
             ::std::sync::OnceLock::new();\n        \
             HANDLE.get_or_init(|| {IDL}::typed::descriptor_of({}))\n            \
             .clone()\n    \
             }}\n\
             {point}}}\n",
            quote(full_name),
            quote(&json),
        ))
    }
}

/// The method `point`, if a string key of that name holds the collection point; else nothing.
fn point_fn(members: &[&Member]) -> &'static str {
    let has_point = members.iter().any(|member| {
        member.key && member.name == "point" && matches!(member.ty, TypeRef::String { .. })
    });
    if has_point {
        "    fn point(&self) -> ::std::option::Option<&str> { Some(&self.point) }\n"
    } else {
        ""
    }
}
