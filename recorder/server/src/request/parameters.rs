//! Parameters in the URL or in a form.

use form_urlencoded::parse;

/// Names and values. A form's come before the URL's, as in InfluxDB.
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

    pub fn set(&mut self, name: &str, value: String) {
        self.0.insert(0, (name.to_owned(), value));
    }

    /// The value of a parameter, unless it is missing or empty.
    pub fn get(&self, name: &str) -> Option<&str> {
        let value = self.0.iter().find(|(known, _)| known == name);
        value.map(|(_, value)| value.as_str()).filter(|value| !value.is_empty())
    }

    pub fn all(&self) -> impl Iterator<Item = (&str, &str)> {
        self.0.iter().map(|(name, value)| (name.as_str(), value.as_str()))
    }

    /// Whether a boolean parameter is set.
    pub fn is_on(&self, name: &str) -> bool {
        self.get(name) == Some("true")
    }
}
