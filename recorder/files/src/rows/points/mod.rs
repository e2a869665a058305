//! Imports line protocol and points in JSON, in which each point names its table and its tags.
//!
//! `tidewire-points` parses them straight into batches. An *export* of InfluxDB is line protocol
//! with *directives*, comments such as `# CONTEXT-DATABASE: plant`. These divide it into a section
//! of statements (DDL), and a section of points for each database and retention policy.

mod text;

use std::path::Path;

use tidewire_line::export::{Context, Export, Part, is_directive};
use tidewire_line::shown;
use tidewire_memory::Share;
use tidewire_points::{Format, Heads, PointError, Reader, TOO_OLD, Target};
use tidewire_store::Batch;

use super::error::ReadAbort;
use super::influx::{DatabaseSetup, Ddl, has_escaped_quote, unescape_quotes, unit};
use super::sink::RowSink;
use super::{Kind, RowsError, Settings, common};
use text::{LINES_PER_PIECE, PointText, TextPiece};

/// A batch is written after so many lines or bytes of text.
const BATCH_LINES: u64 = 100_000;
const BATCH_MEMORY: Share = Share::one_in(32).at_most(64 << 20);

/// The parser takes this for the present, and gives it to points without a time. They are then
/// rejected as too old, since the next import would give them another time.
const NO_TIME: i64 = i64::MIN;

/// Points of JSON without a time count on from the present, so a whole range has to be too old.
const JSON_NO_TIME_RANGE: i64 = 1_000_000_000_000_000;

pub fn read(
    path: &Path,
    kind: Kind,
    settings: &Settings,
    sink: &mut RowSink<'_>,
) -> Result<(), ReadAbort> {
    let requested_unit = unit::requested(&settings.reading.time_format)?;
    if settings.table.is_some() || !settings.tags.is_empty() {
        let what = format!(
            "{} names its own tables and tags: `--table` and `--tag` do not apply",
            kind.name()
        );
        return Err(RowsError::file(path, what).into());
    }
    // Later lines may overwrite earlier ones.
    sink.may_repeat = true;

    let text = PointText::open(path, &settings.reading.encoding)?;
    let is_line_protocol = kind == Kind::Lines;
    let mut guessed_unit = None;
    let unit = if requested_unit.is_some() || !is_line_protocol {
        requested_unit
    } else if unit::declares_nanoseconds(text.unread()) {
        Some(1)
    } else {
        guessed_unit = unit::guess(text.whole_lines(), &mut sink.notes);
        guessed_unit
    };
    let unit_name =
        unit.and_then(unit::name).unwrap_or("in the unit that the size of each implies");
    sink.facts.push(("time", format!("{unit_name} since 1970")));

    let databases = DatabaseSetup::new(path, sink.store, sink.access);
    let import = PointImport {
        text,
        is_line_protocol,
        unit,
        guessed_unit,
        is_export: false,
        databases,
        sink,
    };
    Ok(import.run(Ddl::new(settings.database.clone()))?)
}

struct PointImport<'i, 'a> {
    text: PointText<'i>,
    is_line_protocol: bool,
    /// The unit of timestamps in nanoseconds, or `None` if the size of each implies its own.
    unit: Option<i64>,
    /// A unit that was guessed from the first lines is checked against every batch.
    guessed_unit: Option<i64>,
    /// The file has had a directive.
    is_export: bool,
    databases: DatabaseSetup<'i>,
    sink: &'i mut RowSink<'a>,
}

impl PointImport<'_, '_> {
    fn run(mut self, mut ddl: Ddl) -> Result<(), RowsError> {
        let heads = Heads::default();
        let mut export = Export::default();
        while self.skip_to_points(&mut export, &mut ddl)? {
            let destination = self.databases.destination(&mut ddl, &export.context)?;
            let parser = self.new_parser(&heads, &destination);
            self.import_section(parser)?;
        }

        // There may be statements that no points have followed.
        self.databases.create_declared(&mut ddl)?;
        if self.is_export {
            self.databases.note_type_changes()?;
        }
        self.sink.notes.extend(self.databases.into_notes());
        Ok(())
    }

    /// Reads comments and statements, and returns whether points follow.
    fn skip_to_points(&mut self, export: &mut Export, ddl: &mut Ddl) -> Result<bool, RowsError> {
        if !self.is_line_protocol {
            return Ok(!self.text.unread().is_empty());
        }
        loop {
            let length = self.text.single_line()?.length;
            if length == 0 {
                return Ok(false);
            }
            let line = &self.text.unread()[..length];
            self.is_export |= is_directive(line);

            let is_blank_or_comment = matches!(line.trim_ascii().first(), None | Some(b'#'));
            let (part, _) = export.part(line);
            match part {
                Part::Points if !is_blank_or_comment => return Ok(true),
                Part::Statement => {
                    let is_applied = ddl.statement(line).map_err(|what| self.text.error(what))?;
                    if !is_applied {
                        self.databases.note(ignored_statement_note(self.text.line_number, line));
                    }
                }
                _ => {}
            }
            self.text.advance(length);
        }
    }

    fn new_parser<'r>(&self, heads: &'r Heads, destination: &'r Context) -> Reader<'r> {
        let format = if self.is_line_protocol { Format::Lines } else { Format::Json };
        let rejected_range = if self.is_line_protocol { 1 } else { JSON_NO_TIME_RANGE };
        let target = Target {
            database: &destination.database,
            policy: &destination.policy,
            unit: self.unit.unwrap_or(0),
            now: NO_TIME,
            since: NO_TIME + rejected_range,
        };
        let mut parser = Reader::new(&format, heads, self.sink.new_batch(), target);
        if self.is_export {
            parser.allow_type_changes();
        }
        parser
    }

    /// Imports points up to the next directive, or the end of the file.
    fn import_section(&mut self, mut parser: Reader<'_>) -> Result<(), RowsError> {
        let lines_before = self.text.line_number - 1;
        let mut batch_first_line = self.text.line_number;
        let mut batch_bytes = 0;
        // The parser is stuck if the last piece ended inside its first point.
        let mut is_stuck = false;
        // Lines before this one are read one by one, as their quotes may have to be unescaped.
        let mut unescape_until = 0;
        loop {
            let must_unescape = self.text.line_number < unescape_until;
            let TextPiece { length, is_complete } = self.next_piece(is_stuck || must_unescape)?;
            let piece = &self.text.unread()[..length];
            if piece.is_empty() || (self.is_line_protocol && begins_with_directive(piece)) {
                break;
            }
            if self.is_export && !must_unescape && has_escaped_quote(piece) {
                unescape_until = self.text.line_number + LINES_PER_PIECE as u64;
                continue;
            }

            let used = if must_unescape {
                // The rewritten line has another length, but it is used wholly or not at all.
                let is_used = parser.read(&unescape_quotes(piece), true) > 0;
                if is_used { length } else { 0 }
            } else {
                parser.read(piece, is_complete)
            };
            // Rejected lines are quoted from the buffer, so this comes before advancing.
            for error in parser.take_errors() {
                self.reject(error, lines_before)?;
            }
            is_stuck = used == 0 && !parser.is_full();
            // A complete piece cannot grow, so it is skipped if the parser has no use for it.
            self.text.advance(if is_stuck && is_complete { length } else { used });

            batch_bytes += used;
            let batch_lines = self.text.line_number - batch_first_line;
            if parser.is_full() || batch_lines > BATCH_LINES || batch_bytes > BATCH_MEMORY.bytes() {
                self.write(parser.take(self.sink.new_batch()))?;
                batch_first_line = self.text.line_number;
                batch_bytes = 0;
            }
        }

        let (batch, report) = parser.end();
        for error in report.mistakes {
            self.reject(error, lines_before)?;
        }
        self.write(batch)
    }

    fn next_piece(&mut self, needs_whole_point: bool) -> Result<TextPiece, RowsError> {
        if !self.is_line_protocol {
            self.text.json_piece(needs_whole_point)
        } else if needs_whole_point {
            self.text.single_line()
        } else {
            self.text.several_lines()
        }
    }

    /// The parser counts lines from the beginning of its section, which follows `lines_before`.
    fn reject(&mut self, mut error: PointError, lines_before: u64) -> Result<(), RowsError> {
        // Taking the parser's number also keeps it out of the message.
        let number = error.line.take().map_or(self.text.line_number, |line| line + lines_before);
        let reason = if lacks_time(&error) {
            common::POINT_WITHOUT_TIME.to_owned()
        } else {
            error.to_string()
        };
        self.sink.rejects.add(number, reason, &String::from_utf8_lossy(self.text.line(number)))
    }

    fn write(&mut self, batch: Batch) -> Result<(), RowsError> {
        if let Some(unit) = self.guessed_unit {
            let note = unit::check_guess(&batch, unit, self.sink.store.now())
                .map_err(|error| RowsError::file(self.text.path, error))?;
            if let Some(note) = note {
                self.databases.note(note);
            }
        }
        self.databases.before_write(&batch)?;
        self.sink.write_batch(batch)?;
        self.sink.report_progress(self.text.line_number);
        Ok(())
    }
}

/// Whether a point was rejected for having [`NO_TIME`]. A [`PointError`] has its reason only as
/// text, so this compares it with the constant that the parser uses.
fn lacks_time(error: &PointError) -> bool {
    error.reason == TOO_OLD
}

fn begins_with_directive(piece: &[u8]) -> bool {
    piece.split(|byte| *byte == b'\n').next().is_some_and(is_directive)
}

/// Quotes only the first two words of the statement, since the rest may be a password.
fn ignored_statement_note(line_number: u64, statement: &[u8]) -> String {
    let statement = String::from_utf8_lossy(statement);
    let start = shown(statement.split_whitespace().take(2).collect::<Vec<_>>().join(" "));
    format!("line {line_number}: `{start} …` is not applied")
}
