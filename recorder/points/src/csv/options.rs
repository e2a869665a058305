//! The options for CSV, which clients give as the parameters of a URL.
//!
//! The errors of `tidewire_csv` suggest command-line options, so this file also rewrites those as
//! parameters.

use tidewire_csv::CsvError;

use crate::PointError;

/// How the rows of a CSV table become points. Only the measurement is required: empty options are
/// detected.
///
/// ```
/// use tidewire_points::CsvOptions;
///
/// let mut options = CsvOptions::default();
/// for (parameter, value) in [("measurement", "tank"), ("tags", "site,pump"), ("time-format", "day-first")] {
///     assert!(options.set(parameter, value));
/// }
/// assert_eq!(options.tags, ["site", "pump"]);
/// assert!(!options.set("colour", "red"));
/// ```
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct CsvOptions {
    /// The table that the rows go to.
    pub measurement: String,
    /// Tag columns, beside one that is called `point`.
    pub tags: Vec<String>,
    /// The column of the time, or two: date and time of day.
    pub time: Vec<String>,
    /// `s`, `ms`, `us`, `ns`, `excel`, `day-first`, `month-first`, `year-first`, or a pattern such
    /// as `%d/%m/%y %H:%M`.
    pub time_format: String,
    /// The zone of times that name none, such as `Europe/Berlin` or `+01:00`.
    pub zone: String,
    /// The decimal sign, `.` or `,`.
    pub decimal: String,
    /// What separates cells: one character, or `tab`.
    pub separator: String,
    /// The encoding, such as `windows-1252`, if it is not Unicode.
    pub encoding: String,
    /// Cells that stand for no value, beside `NaN`, `NULL`, `N/A`, `-` and the like.
    pub missing: Vec<String>,
    /// Columns to read as strings, whatever they hold.
    pub text: Vec<String>,
}

impl CsvOptions {
    /// Sets the option for a URL parameter; `false` if there is none. Commas separate several
    /// columns or words.
    pub fn set(&mut self, parameter: &str, value: &str) -> bool {
        let list = || value.split(',').map(|part| part.trim().to_owned()).collect();
        match parameter {
            "measurement" => self.measurement = value.to_owned(),
            "tags" => self.tags = list(),
            "time" => self.time = list(),
            "time-format" => self.time_format = value.to_owned(),
            // URL decoding turns the `+` of `+01:00` into a space.
            "zone" if value.starts_with(' ') => self.zone = value.replacen(' ', "+", 1),
            "zone" => self.zone = value.to_owned(),
            "decimal" => self.decimal = value.to_owned(),
            "separator" => self.separator = value.to_owned(),
            "encoding" => self.encoding = value.to_owned(),
            "missing" => self.missing = list(),
            "text" => self.text = list(),
            _ => return false,
        }
        true
    }

    /// The parameter that an unknown one probably means.
    pub fn meant(parameter: &str) -> Option<&'static str> {
        let parameters = [
            "measurement",
            "tags",
            "time",
            "time-format",
            "zone",
            "decimal",
            "separator",
            "encoding",
            "missing",
            "text",
        ];
        tidewire_text::suggest::nearest(parameter, parameters)
    }

    /// The options of the parser.
    pub fn reading(&self) -> tidewire_csv::Options {
        tidewire_csv::Options {
            separator: self.separator.clone(),
            decimal: self.decimal.clone(),
            time: self.time.clone(),
            time_format: self.time_format.clone(),
            zone: self.zone.clone(),
            encoding: self.encoding.clone(),
            missing: self.missing.clone(),
            text: self.text.clone(),
        }
    }
}

/// Words an error of `tidewire_csv` for a client that uses URL parameters.
pub fn to_point_error(error: CsvError) -> PointError {
    match &error {
        CsvError::Place { line, what, .. } => {
            PointError { line: Some(*line), ..PointError::new(as_parameters(what)) }
        }
        CsvError::Option { option, value, remedy } => {
            let option = option.replace('_', "-");
            PointError::new(as_parameters(&format!("`{option}={value}`: {remedy}")))
        }
        other => PointError::new(as_parameters(&other.to_string())),
    }
}

/// Rewrites the command-line options that a message has in backticks as URL parameters:
/// `--time-format day-first` becomes `time-format=day-first`.
pub fn as_parameters(message: &str) -> String {
    let mut parts = message.split("`--");
    let mut rewritten = parts.next().unwrap_or_default().to_owned();
    for part in parts {
        let (option, text_after) = part.split_once('`').unwrap_or((part, ""));
        rewritten.push('`');
        match option.split_once(' ') {
            Some((name, value)) => rewritten.extend([name, "=", &url_value(value)]),
            None => rewritten.push_str(option),
        }
        rewritten.extend(["`", text_after]);
    }
    rewritten
}

/// Removes the shell's quotes from a value, and escapes what means something else in a URL.
fn url_value(shell_value: &str) -> String {
    let unquoted = shell_value.strip_prefix('\'').and_then(|rest| rest.strip_suffix('\''));
    let value = unquoted.unwrap_or(shell_value);
    // `%` comes first, since the other escapes contain it.
    value.replace('%', "%25").replace('#', "%23").replace('&', "%26").replace('+', "%2B")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn options_are_called_as_in_a_url() {
        for (words, expected) in [
            ("say `--time-format day-first` or `--zone`", "say `time-format=day-first` or `zone`"),
            ("say `--missing 'a b'`; see `x`", "say `missing=a b`; see `x`"),
            ("say `--decimal ,`", "say `decimal=,`"),
            ("say `--missing '#N/A'`", "say `missing=%23N/A`"),
            ("no option", "no option"),
        ] {
            assert_eq!(as_parameters(words), expected);
        }
    }
}
