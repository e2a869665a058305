//! Describes the columns of one table of annotated CSV, from its annotations and its header.
//!
//! ```text
//! #constant measurement,tank
//! #datatype tag,double,dateTime
//! #default north,,
//! site,level,time
//! ```
//!
//! `#constant` and `#concat` add *computed* columns, which have no cells in the rows.

use std::borrow::Cow;

use jiff::tz::TimeZone;

use super::datatype::{self, Datatype};
use super::error::HeaderError;

const MAX_COMPUTED_COLUMNS: usize = 4096;
/// A template may repeat a long cell many times. Beyond this size, no further cell is inserted.
const MAX_CONCATENATED_BYTES: usize = 1 << 20;

#[derive(Debug, Default)]
pub struct AnnotatedColumn {
    pub label: String,
    pub datatype: Datatype,
    pub format: String,
    /// Whether it is part of Flux's group key, which identifies a series, if that is annotated.
    pub in_group_key: Option<bool>,
    /// This stands in for empty cells, and is the value of a computed column.
    default: String,
    /// The default is a template with the `${label}` of other columns.
    is_concatenated: bool,
}

impl AnnotatedColumn {
    /// Applies an annotation such as `double:,.|0`: type, format and default.
    fn set_type(&mut self, annotation: &str) -> Result<(), HeaderError> {
        let (annotation, default) = annotation.split_once('|').unwrap_or((annotation, ""));
        let (name, format) = annotation.split_once(':').unwrap_or((annotation, ""));
        self.datatype = Datatype::named(name.trim())
            .ok_or_else(|| HeaderError::UnknownDatatype(name.to_owned()))?;
        format.clone_into(&mut self.format);
        if self.default.is_empty() {
            default.clone_into(&mut self.default);
        }
        Ok(())
    }

    /// Applies a cell of the header, which may bring its own type, as in `site|tag|oslo`.
    fn set_heading(&mut self, heading: &str) -> Result<(), HeaderError> {
        if self.datatype == Datatype::Unknown
            && let Some((label, annotation)) = heading.split_once('|')
            && datatype::is_known(annotation)
        {
            self.label = label.to_owned();
            return self.set_type(annotation);
        }
        self.label = heading.to_owned();
        Ok(())
    }
}

/// The annotations so far for the next header.
#[derive(Debug, Default)]
pub struct TableAnnotations {
    columns: Vec<AnnotatedColumn>,
    computed: Vec<AnnotatedColumn>,
    pub zone: Option<TimeZone>,
}

impl TableAnnotations {
    /// Reads a row that begins with `#`, and returns whether it is an annotation rather than a
    /// comment.
    pub fn add(&mut self, cells: &[Cow<'_, str>]) -> Result<bool, HeaderError> {
        // The first value may follow the name after a space.
        let (name, first) = cells[0].split_once(' ').unwrap_or((&cells[0], ""));
        let name = name.to_ascii_lowercase();
        let mut values =
            std::iter::once(first.trim_start()).chain(cells[1..].iter().map(|cell| &**cell));

        match name.as_str() {
            "#group" => {
                for (column, value) in self.grow_to(cells.len()).zip(values) {
                    column.in_group_key = Some(value.eq_ignore_ascii_case("true"));
                }
            }
            "#datatype" => {
                for (column, value) in self.grow_to(cells.len()).zip(values) {
                    column.set_type(value)?;
                }
            }
            "#default" => {
                for (column, value) in self.grow_to(cells.len()).zip(values) {
                    if !value.is_empty() {
                        value.clone_into(&mut column.default);
                    }
                }
            }
            "#constant" | "#concat" if first.is_empty() => {
                self.add_computed(name, values.skip(1))?
            }
            "#constant" | "#concat" => self.add_computed(name, values)?,
            "#timezone" => {
                self.zone = parse_zone(values.find(|value| !value.is_empty()).unwrap_or_default())?
            }
            _ => return Ok(false),
        }
        Ok(true)
    }

    /// Completes the columns with their header.
    pub fn into_columns(self, header: &[Cow<'_, str>]) -> Result<TableColumns, HeaderError> {
        let mut list = self.columns;
        list.resize_with(header.len(), AnnotatedColumn::default);
        for (column, heading) in list.iter_mut().zip(header) {
            column.set_heading(heading)?;
        }
        list.extend(self.computed);
        Ok(TableColumns { list, header_width: header.len() })
    }

    /// Returns the columns, of which there are at least `count` afterwards.
    fn grow_to(&mut self, count: usize) -> impl Iterator<Item = &mut AnnotatedColumn> {
        if self.columns.len() < count {
            self.columns.resize_with(count, AnnotatedColumn::default);
        }
        self.columns.iter_mut()
    }

    fn add_computed<'v>(
        &mut self,
        annotation: String,
        mut values: impl Iterator<Item = &'v str>,
    ) -> Result<(), HeaderError> {
        if self.computed.len() >= MAX_COMPUTED_COLUMNS {
            return Err(HeaderError::TooManyColumns);
        }
        let datatype = values.next().unwrap_or_default();
        let label = values.next().unwrap_or_default().to_owned();
        let default = values.next().unwrap_or_default().to_owned();
        let is_concatenated = annotation == "#concat";
        let mut column =
            AnnotatedColumn { label, default, is_concatenated, ..AnnotatedColumn::default() };
        column.set_type(datatype)?;

        // A measurement or a time needs no label, so its value may stand in the label's place.
        let needs_no_label = matches!(column.datatype, Datatype::Measurement | Datatype::DateTime);
        if needs_no_label && column.default.is_empty() {
            column.default = column.label;
            column.label = annotation;
        }
        self.computed.push(column);
        Ok(())
    }
}

fn parse_zone(name: &str) -> Result<Option<TimeZone>, HeaderError> {
    if name.eq_ignore_ascii_case("local") {
        return Ok(Some(TimeZone::system()));
    }
    tidewire_csv::zone(name).map_err(|_| HeaderError::UnknownZone(name.to_owned()))
}

#[derive(Debug)]
pub struct TableColumns {
    /// The columns of the header, followed by the computed ones.
    pub list: Vec<AnnotatedColumn>,
    pub header_width: usize,
}

impl TableColumns {
    pub fn find(&self, label: &str) -> Option<usize> {
        self.list.iter().position(|column| column.label == label)
    }

    pub fn last_of_type(&self, datatype: Datatype) -> Option<usize> {
        self.list.iter().rposition(|column| column.datatype == datatype)
    }

    /// Returns the text of a column in a row, with defaults and templates applied.
    pub fn text<'a>(&'a self, index: usize, cells: &'a [Cow<'a, str>]) -> Cow<'a, str> {
        let text = self.cell_or_default(index, cells);
        if self.list[index].is_concatenated {
            self.fill_template(text, cells).into()
        } else {
            text.into()
        }
    }

    fn cell_or_default<'a>(&'a self, index: usize, cells: &'a [Cow<'a, str>]) -> &'a str {
        match cells.get(index) {
            Some(cell) if index < self.header_width && !cell.is_empty() => cell,
            _ => &self.list[index].default,
        }
    }

    fn fill_template(&self, template: &str, cells: &[Cow<'_, str>]) -> String {
        let mut parts = template.split("${");
        let mut text = parts.next().unwrap_or_default().to_owned();
        for part in parts {
            let (label, literal) = part.split_once('}').unwrap_or(("", part));
            if let Some(index) = self.find(label)
                && text.len() < MAX_CONCATENATED_BYTES
            {
                text.push_str(self.cell_or_default(index, cells));
            }
            text.push_str(literal);
        }
        text
    }
}
