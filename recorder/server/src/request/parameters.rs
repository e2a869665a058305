//! The parameters of a request, from its URL and from a form in its body. An invalid value gives
//! status 400.

use form_urlencoded::parse;

use crate::api_error::ApiError;

/// Leaves space for an extension within the 255 bytes of a file's name.
const MAX_NAME_BYTES: usize = 200;

/// Names and values. The first value of a name counts, and a form's come before the URL's, as in
/// InfluxDB.
#[derive(Clone, Debug, Default)]
pub struct Parameters(Vec<(String, String)>);

impl Parameters {
    /// Parses a query string.
    pub fn new(query: Option<&str>) -> Self {
        Self(parse(query.unwrap_or_default().as_bytes()).into_owned().collect())
    }

    /// Adds the parameters of a form.
    pub fn add_form(&mut self, form: &[u8]) {
        self.0.splice(0..0, parse(form).into_owned());
    }

    /// Overrides a parameter.
    pub fn set(&mut self, name: &str, value: String) {
        self.0.insert(0, (name.to_owned(), value));
    }

    /// The value of a parameter, unless it is missing or empty.
    pub fn get(&self, name: &str) -> Option<&str> {
        let (_, value) = self.0.iter().find(|(known, _)| known == name)?;
        (!value.is_empty()).then_some(value)
    }

    /// The value of an optional parameter that is an integer of 0 or more.
    pub fn integer(&self, name: &str) -> Result<Option<u64>, ApiError> {
        let Some(value) = self.get(name) else { return Ok(None) };
        let invalid = |_| ApiError::new(400, format!("{name}={value} is not an integer"));
        value.parse().map(Some).map_err(invalid)
    }

    /// The parameters `from` and `to`, in µs since 1970.
    pub fn time_range(&self) -> Result<(Option<i64>, Option<i64>), ApiError> {
        let from = self.time("from")?;
        let to = self.time("to")?;
        if from.zip(to).is_some_and(|(from, to)| to < from) {
            return Err(ApiError::new(400, "`to` comes before `from`"));
        }
        Ok((from, to))
    }

    fn time(&self, name: &str) -> Result<Option<i64>, ApiError> {
        self.get(name).map(str::parse::<i64>).transpose().map_err(|_| {
            ApiError::new(400, format!("{name} must be an integer time in microseconds since 1970"))
        })
    }

    pub fn all(&self) -> impl Iterator<Item = (&str, &str)> {
        self.0.iter().map(|(name, value)| (name.as_str(), value.as_str()))
    }

    /// The parameter `limit`: how many items to return.
    pub fn limit(&self, default: usize, max: usize) -> Result<usize, ApiError> {
        let Some(text) = self.get("limit") else { return Ok(default) };
        text.parse().ok().filter(|limit| (1..=max).contains(limit)).ok_or_else(|| {
            ApiError::new(400, format!("limit is {text:?}: write a number from 1 to {max}"))
        })
    }

    /// The parameter `name`, which is safe as the name of a file in a folder.
    pub fn file_name(&self, example: &str) -> Result<&str, ApiError> {
        let missing = || ApiError::new(400, format!("the name is missing: add ?name={example}"));
        let name = self.get("name").ok_or_else(missing)?;
        let is_forbidden = |c: char| c.is_control() || c == '/' || c == '\\';
        if name.len() > MAX_NAME_BYTES
            || name.starts_with('.')
            || name.trim().is_empty()
            || name.contains(is_forbidden)
        {
            let text = format!(
                "a name has at most {MAX_NAME_BYTES} bytes, no slash, backslash or control \
                 character, and no dot at its start: write one such as {example}"
            );
            return Err(ApiError::new(400, text));
        }
        Ok(name)
    }

    /// Whether a parameter is `true`. Any other value counts as false.
    pub fn is_on(&self, name: &str) -> bool {
        self.get(name) == Some("true")
    }
}
