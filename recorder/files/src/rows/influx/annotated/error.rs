//! What can be wrong with annotated CSV. Texts from the file are escaped for the terminal by
//! `shown`.

use tidewire_csv::CsvError;
use tidewire_line::shown;
use tidewire_table::SeriesRefusal;

use super::datatype::ExpectedValue;
use crate::rows::common::POINT_WITHOUT_TIME;

/// An error in the annotations or the header of a table, which ends the import.
#[derive(Debug, thiserror::Error)]
pub enum HeaderError {
    #[error(
        "there is no data type `{}`: write measurement, tag, double, long, unsignedLong, boolean, \
         string, duration, dateTime, field or ignored",
        shown(.0)
    )]
    UnknownDatatype(String),
    #[error("there are more than 4,096 columns")]
    TooManyColumns,
    #[error("there is no time zone `{}`", shown(.0))]
    UnknownZone(String),
    #[error("there is no column `{0}` for `--time`")]
    UnknownTimeColumn(String),
    #[error("no column holds a time: annotate one as `dateTime`, or name it with `--time`")]
    NoTimeColumn,
    #[error("the file names its own tables: `--table` does not apply")]
    TableOption,
    #[error(transparent)]
    InvalidOption(#[from] CsvError),
    #[error(transparent)]
    InvalidName(#[from] InvalidName),
}

/// Why one row is rejected.
#[derive(Debug, thiserror::Error)]
pub enum AnnotatedRowError {
    #[error("it has {cells} cells, and its header {header}")]
    WrongWidth { cells: usize, header: usize },
    #[error("it has no valid measurement")]
    InvalidMeasurement,
    #[error("tag `{0}` holds a NUL")]
    NulInTag(String),
    #[error(transparent)]
    Series(#[from] SeriesRefusal),
    #[error("`{}` of `{}` is not {expected}", shown(text), shown(field))]
    InvalidValue { text: String, field: String, expected: ExpectedValue },
    #[error("{POINT_WITHOUT_TIME}")]
    NoTime,
    #[error("`{}` is not a time like {form} between 1678 and 2262", shown(text))]
    InvalidTime { text: String, form: String },
    #[error("`{0}` is beyond the year 2262: `--time-format` names the unit")]
    TimeOverflow(i64),
    #[error(transparent)]
    InvalidName(#[from] InvalidName),
}

#[derive(Debug, thiserror::Error)]
#[error("no tag or field may be named `{}`", shown(.0))]
pub struct InvalidName(String);

pub fn check_name(name: &str) -> Result<(), InvalidName> {
    if name.is_empty() || name == "time" || name.contains('\0') {
        return Err(InvalidName(name.to_owned()));
    }
    Ok(())
}
