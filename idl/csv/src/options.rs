//! The options with which a user overrides detection. They are kept as typed, and validated where
//! they are used.

use crate::CsvError;

/// Overrides of the detected format. An empty option is detected from the file.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Options {
    /// The delimiter: one character, or `tab`.
    pub separator: String,
    /// The decimal sign, `.` or `,`; the other one then groups digits.
    pub decimal: String,
    /// The column that holds the time, or several: date and time; year, month and day. Each is
    /// given by its name, or by its number from 1.
    pub time: Vec<String>,
    /// `s`, `ms`, `us`, `ns`, `excel`, `day-first`, `month-first`, `year-first`, or a pattern such
    /// as `%d/%m/%y %H:%M`.
    pub time_format: String,
    /// The zone of times that name none, such as `Europe/Berlin` or `+01:00`.
    pub zone: String,
    /// A label of the WHATWG Encoding Standard, such as `windows-1252`.
    pub encoding: String,
    /// Cells that stand for no value, beside `NaN`, `NULL`, `N/A`, `-` and the like.
    pub missing: Vec<String>,
    /// Columns to take as text, whatever they hold.
    pub text: Vec<String>,
}

impl Options {
    /// The zone that is named, if one is.
    ///
    /// # Errors
    /// There is no such zone.
    pub fn time_zone(&self) -> Result<Option<jiff::tz::TimeZone>, CsvError> {
        crate::time::zone(&self.zone)
    }

    /// Whether the time format is a `strptime` pattern, rather than a keyword.
    pub(crate) fn has_time_pattern(&self) -> bool {
        self.time_format.contains('%')
    }

    pub(crate) fn separator(&self) -> Result<Option<u8>, CsvError> {
        match self.separator.as_bytes() {
            [] => Ok(None),
            b"tab" | b"\\t" => Ok(Some(b'\t')),
            [b'"' | b'\n' | b'\r'] => Err(self.invalid_separator()),
            [byte] if byte.is_ascii() => Ok(Some(*byte)),
            _ => Err(self.invalid_separator()),
        }
    }

    fn invalid_separator(&self) -> CsvError {
        let remedy = "give one character such as `;`, or `tab`".into();
        CsvError::Option { option: "separator", value: self.separator.clone(), remedy }
    }

    pub(crate) fn decimal(&self) -> Result<Option<char>, CsvError> {
        match self.decimal.as_str() {
            "" => Ok(None),
            "." | "point" => Ok(Some('.')),
            "," | "comma" => Ok(Some(',')),
            other => {
                let remedy = "give `.` or `,`".into();
                Err(CsvError::Option { option: "decimal", value: other.into(), remedy })
            }
        }
    }

    pub(crate) fn encoding(&self) -> Option<&str> {
        (!self.encoding.is_empty()).then_some(&self.encoding)
    }
}

/// A name without case and punctuation: what columns are compared by.
pub fn normal(name: &str) -> String {
    name.chars().filter(|c| c.is_alphanumeric()).flat_map(char::to_lowercase).collect()
}
