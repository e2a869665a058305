//! Why a row, or a whole table, has no time.

/// Why the time of one row is rejected. Each message continues a sentence that begins with the
/// cell.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum TimeError {
    #[error("is not a valid time")]
    Invalid,
    #[error("is outside the years 1677 to 2262; see `--time-format`")]
    OutOfRange,
    #[error("does not exist in its zone, where summer time begins; see `--zone`")]
    SkippedHour,
    #[error("has no known zone in its row; `--zone` names one for all rows")]
    UnknownZone,
    #[error("has lost its last digits in a spreadsheet; save the column as integers")]
    Rounded,
    #[error(
        "stands for a missing time, as the end of an integer type; `--time-format` reads it as a \
         time"
    )]
    Sentinel,
    #[error("lies decades from the other times; if it is right, {remedy}")]
    Outlier { remedy: &'static str },
}

/// Why the time columns of a table cannot be chosen. The fields are formatted for the message.
#[derive(Debug, thiserror::Error)]
pub(crate) enum ChoiceError {
    #[error(
        "no column holds a time such as `2020-03-09 12:14:36`, an RFC 3339 time, or a count under \
         a header called time; name it with `--time`{hint} and give its format with \
         `--time-format`, or name the separator with `--separator` if these are not the columns: \
         `{columns}`"
    )]
    NoTime { hint: String, columns: String },
    #[error(
        "column `{column}` has times of day, and no column has a date; add one, or name the \
         columns of the time with `--time`"
    )]
    NoDate { column: String },
    #[error("several columns without a name can hold the time, and they disagree; pass {options}")]
    Ambiguous { options: String },
    #[error(
        "`{cell}` in column `{column}` cannot be read as a time of day; pass {option_for_both} \
         with a pattern in `--time-format`, or {option_for_date} for the date alone"
    )]
    UnreadableClock {
        cell: String,
        column: String,
        option_for_both: String,
        option_for_date: String,
    },
}
