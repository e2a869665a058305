//! Declares each parameter of a node kind once, as a field of a struct.
//!
//! ```text
//! params::declare! {
//!     /// Parameters of a `pump` node.
//!     pub struct Params {
//!         /// Mean load, 0 to 1
//!         #[arg(long, default_value_t = 0.7)]
//!         pub load: f64 => optional(Float),
//!     }
//! }
//! ```
//!
//! The doc comment is the description in `--help`, in errors of `tidewire check`, on the reference
//! page and in the JSON Schema. `#[arg(…)]` is clap's attribute and defines the option; a key
//! without an option has `#[arg(skip)]`. What follows `=>` defines the launch-file key, which has
//! the name of the field; an option without a key has no `=>`:
//!
//! | after `=>` | meaning |
//! |---|---|
//! | `optional(TYPE)`, `required(TYPE)` | a key of this [`ParamType`] |
//! | `….help("text")` | its description, where the key takes another form than the option |
//! | `group()` | the keys of a flattened struct that is declared in the same way |
//!
//! Either way, a node receives its parameters as one JSON object. The functions after the macro
//! read that object.

use std::fmt::Display;
use std::marker::PhantomData;

use anyhow::anyhow;
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::{Map, Value};
use tidewire_graph::{ParamSpec, ParamType};

use crate::base::{NodeSpec, Usage};

/// A struct that [`declare!`] has declared.
pub trait Declared: clap::Args + Serialize {
    /// The launch-file keys that its fields define.
    fn keys() -> Vec<ParamKey>;

    /// The parsed options as the parameters of a node. Null, empty lists and empty maps are
    /// omitted, so the node's defaults apply.
    fn to_params(&self) -> Result<Value, Usage> {
        let mut params = serde_json::to_value(self)
            .map_err(|error| Usage(format!("cannot use an option: {error}")))?;
        if let Value::Object(object) = &mut params {
            object.retain(|_, value| match value {
                Value::Null => false,
                Value::Array(items) => !items.is_empty(),
                Value::Object(entries) => !entries.is_empty(),
                _ => true,
            });
        }
        Ok(params)
    }
}

/// A launch-file key.
#[derive(Clone, Debug)]
pub struct ParamKey {
    pub spec: ParamSpec,
    /// The struct that declares it, if that is flattened into the kind's own. The reference page
    /// lists each group once.
    pub group: Option<&'static str>,
    /// The option that the same field defines.
    pub option: Option<clap::Arg>,
}

impl ParamKey {
    /// Replaces the description that the doc comment gives.
    pub fn help(mut self, help: &'static str) -> Self {
        self.spec.help = help;
        self
    }

    /// Whether a node's parameters give this key another value than its default. An empty text is
    /// no value, since it may come from an environment variable.
    pub fn is_changed(&self, params: &Value) -> bool {
        let value = &params[self.spec.name];
        let values = value.as_array().map_or(std::slice::from_ref(value), Vec::as_slice);
        let defaults = self.option.as_ref().map_or(&[][..], clap::Arg::get_default_values);
        let mut texts = values.iter().filter(|value| is_given(value)).map(text_of);
        texts.any(|text| !text.is_empty() && !defaults.iter().any(|default| *default == *text))
    }
}

/// Adds to each key the option of the same field of `T`.
pub fn with_options<T: clap::Args>(mut keys: Vec<ParamKey>) -> Vec<ParamKey> {
    let command = T::augment_args(clap::Command::new("node"));
    for key in &mut keys {
        key.option = command.get_arguments().find(|arg| arg.get_id() == key.spec.name).cloned();
    }
    keys
}

/// A field of a declared struct. Its methods are what may follow `=>`.
pub struct DeclaredField<T> {
    name: &'static str,
    doc: &'static str,
    field_type: PhantomData<T>,
}

impl<T> DeclaredField<T> {
    pub fn new(name: &'static str, doc: &'static str) -> Self {
        Self { name: name.trim_start_matches("r#"), doc: doc.trim(), field_type: PhantomData }
    }

    pub fn optional(self, ty: ParamType) -> ParamKey {
        // An option is repeated where a key takes a list.
        let help = self.doc.trim_end_matches(" (repeatable)");
        ParamKey { spec: ParamSpec::optional(self.name, ty, help), group: None, option: None }
    }

    pub fn required(self, ty: ParamType) -> ParamKey {
        let mut key = self.optional(ty);
        key.spec.required = true;
        key
    }

    pub fn group(self) -> Vec<ParamKey>
    where
        T: Declared,
    {
        T::keys().into_iter().map(|key| ParamKey { group: Some(self.name), ..key }).collect()
    }
}

/// Lets the macro treat a single key and a group alike.
impl From<ParamKey> for Vec<ParamKey> {
    fn from(key: ParamKey) -> Self {
        vec![key]
    }
}

/// Defines a struct that implements `clap::Args`, `Serialize` and [`Declared`]. See the
/// [module](self).
#[doc(hidden)]
#[macro_export]
macro_rules! declare_params {
    (
        $(#[$($outer:tt)*])*
        pub struct $name:ident {
            $(
                $(#[$($attribute:tt)*])*
                pub $field:ident: $ty:ty $(=> $($method:ident($($argument:expr)?)).+)?,
            )*
        }
    ) => {
        #[derive(Clone, Debug, clap::Args, serde::Serialize)]
        #[group(skip)]
        $(#[$($outer)*])*
        pub struct $name {
            $($(#[$($attribute)*])* pub $field: $ty,)*
        }

        impl $crate::kinds::params::Declared for $name {
            fn keys() -> Vec<$crate::kinds::params::ParamKey> {
                #[allow(unused_imports)]
                use tidewire_graph::ParamType::{
                    self, Any, Bool, Choice, Float, InputFile, Int, List, Map, Path, String as Text,
                };
                let mut keys = Vec::new();
                $(
// A field without `=>` leaves this unused.
                    let _field = $crate::kinds::params::DeclaredField::<$ty>::new(
                        stringify!($field),
                        concat!($($crate::kinds::params::declare!(@doc $($attribute)*)),*),
                    );
                    $(keys.append(&mut _field$(.$method($($argument)?))+.into());)?
                )*
                $crate::kinds::params::with_options::<Self>(keys)
            }
        }
    };
// These two rules turn a field's attributes into the text of its doc comment.
    (@doc doc = $line:literal) => { $line };
    (@doc $($other:tt)*) => { "" };
}
pub use declare_params as declare;

/// Deserialises the parameters of a running node.
pub fn parse<T: DeserializeOwned>(spec: &NodeSpec) -> anyhow::Result<T> {
    let params = if spec.params.is_null() { Map::new().into() } else { spec.params.clone() };
    validated(spec, from_json(&params))
}

/// Reports the failure of a kind's own validation as [`parse`] does. Only its message is kept.
pub fn validated<T>(spec: &NodeSpec, checked: Result<T, impl Display>) -> anyhow::Result<T> {
    checked.map_err(|error| anyhow!("{error}").context(InvalidParams(spec.name.clone())))
}

/// Reports the failure of a kind's own validation as wrong usage of the command.
pub fn usage(error: impl Display) -> Usage {
    Usage(error.to_string())
}

/// The context of an error of [`parse`], with the name of the node.
#[derive(Debug, thiserror::Error)]
#[error("the parameters of `{0}` are invalid")]
pub struct InvalidParams(pub String);

/// An invalid value, with the command-line option that it belongs to. The message leaves the option
/// out, since a launch file has no options.
#[derive(Debug, thiserror::Error)]
#[error("{message}")]
pub struct OptionError {
    /// The option's name without dashes in front.
    pub option: &'static str,
    message: String,
}

impl OptionError {
    pub fn new(option: &'static str, error: impl Display) -> Self {
        Self { option, message: error.to_string() }
    }

    /// The error as a command reports it.
    pub fn into_usage(self) -> Usage {
        Usage(format!("--{}: {}", self.option, self.message))
    }
}

/// Turns the error of a value's parser into an [`OptionError`].
pub trait InOption<T> {
    fn in_option(self, option: &'static str) -> Result<T, OptionError>;
}

impl<T, E: Display> InOption<T> for Result<T, E> {
    fn in_option(self, option: &'static str) -> Result<T, OptionError> {
        self.map_err(|error| OptionError::new(option, error))
    }
}

pub fn from_json<T: DeserializeOwned>(params: &Value) -> serde_json::Result<T> {
    T::deserialize(params)
}

/// The `check` of a kind whose parameters only have to deserialise as `T`.
pub fn check_as<T: DeserializeOwned>(params: &Value) -> anyhow::Result<()> {
    from_json::<T>(params)?;
    Ok(())
}

/// Whether the user has set a parameter. A flag that is absent from a command line arrives as
/// `false`.
pub fn is_given(value: &Value) -> bool {
    !matches!(value, Value::Null | Value::Bool(false))
}

/// The text of a key that takes a number or a string, such as `30` or `30s`.
pub fn text_of(value: &Value) -> String {
    match value {
        Value::String(text) => text.clone(),
        other => other.to_string(),
    }
}

/// A value parser for an option whose key also takes a map.
pub fn string_value(text: &str) -> Result<Value, std::convert::Infallible> {
    Ok(text.into())
}

/// The type of a key that takes the values of an option's enum.
pub fn choice<T: clap::ValueEnum>() -> ParamType {
    // `ParamType` holds static strings, so the names are leaked. A process builds the keys only a
    // few times.
    let values = T::value_variants().iter().filter_map(T::to_possible_value);
    let names = values.map(|value| &*value.get_name().to_owned().leak());
    ParamType::Choice(names.collect::<Vec<_>>().leak())
}
