//! The messages of a ROS 2 bag in an SQLite file.
//!
//! Nothing is written beside the file, not even by SQLite: it is opened as immutable. For recovery it is copied first.

use std::collections::HashMap;
use std::fs::File;
use std::path::{Path, PathBuf};

use rusqlite::{Connection, OpenFlags, OptionalExtension, Row};
use sha2::{Digest, Sha256};
use tempfile::TempDir;

use super::channel::QOS;
use super::existing::short;
use super::importer::{ChannelInfo, Importer};
use super::schema::Schema;
use crate::FilesError;

/// First bytes of a file.
pub const MAGIC: &[u8] = b"SQLite format 3\0";

/// Files in which SQLite keeps changes that are still to be applied or rolled back.
const SIDECAR_SUFFIXES: [&str; 2] = ["-wal", "-journal"];

const COPY_NAME: &str = "bag.db3";

struct Topic {
    number: u16,
    name: String,
    type_name: String,
    encoding: String,
    /// Of its publishers; empty in early bags.
    qos: String,
}

/// A type that the file defines.
struct Definition {
    type_name: String,
    encoding: String,
    text: String,
}

/// Reads a file, which may be compressed as a whole.
pub fn read(path: &Path, compressed: bool, importer: &mut Importer<'_>) -> Result<(), FilesError> {
    let failed = |source| FilesError::Sqlite { path: path.to_owned(), source };
    let copy = copy(path, compressed)?;
    let db = match &copy {
        Some(dir) => Connection::open(dir.path().join(COPY_NAME)),
        None => open(path),
    };
    let db = db.map_err(failed)?;
    let (topics, definitions) = (topics(&db).map_err(failed)?, definitions(&db).map_err(failed)?);
    let mut messages = importer.file(identity(&db, &topics).map_err(failed)?, path);
    let query = "SELECT topic_id, timestamp, data FROM messages ORDER BY id";
    let mut query = db.prepare(query).map_err(failed)?;
    let mut rows = query.query([]).map_err(failed)?;
    loop {
        let message = rows.next().and_then(|row| row.map(message).transpose());
        let (id, time, data) = match message {
            Ok(Some(message)) => message,
            Ok(None) => break,
            Err(error) => {
                messages.ends_early(&error);
                break;
            }
        };
        let Some(topic) = topics.get(&id) else {
            messages.ends_early(&format_args!("a message names topic {id}, which does not exist"));
            break;
        };
        let about = || {
            // Events of a service are defined with it.
            let service = topic.type_name.trim_end_matches("_Event");
            let own = |it: &&Definition| [&*topic.type_name, service].contains(&&*it.type_name);
            let schema = definitions.iter().find(own).map(|it| Schema {
                name: &topic.type_name,
                encoding: &it.encoding,
                data: it.text.as_bytes(),
            });
            ChannelInfo {
                topic: &topic.name,
                type_name: &topic.type_name,
                encoding: &topic.encoding,
                schema,
                metadata: None,
                qos: Some(&topic.qos),
            }
        };
        messages.take(topic.number, Some((time, time)), data.into(), about)?;
    }
    messages.end();
    Ok(())
}

fn message(row: &Row<'_>) -> rusqlite::Result<(i64, i64, Vec<u8>)> {
    Ok((row.get(0)?, row.get(1)?, row.get(2)?))
}

fn topics(db: &Connection) -> rusqlite::Result<HashMap<i64, Topic>> {
    let qos = if db.column_exists(None, "topics", QOS)? { QOS } else { "''" };
    let query =
        format!("SELECT id, name, type, serialization_format, {qos} FROM topics ORDER BY id");
    let mut query = db.prepare(&query)?;
    let topics = query.query_map([], |row| {
        let (name, type_name, encoding) = (row.get(1)?, row.get(2)?, row.get(3)?);
        Ok((row.get(0)?, Topic { number: 0, name, type_name, encoding, qos: row.get(4)? }))
    })?;
    let numbered = (0..).zip(topics).map(|(number, topic)| {
        let (id, topic) = topic?;
        Ok((id, Topic { number, ..topic }))
    });
    numbered.collect()
}

/// None in a file of ROS 2 Humble or before.
fn definitions(db: &Connection) -> rusqlite::Result<Vec<Definition>> {
    if !db.table_exists(None, "message_definitions")? {
        return Ok(Vec::new());
    }
    let query = "SELECT topic_type, encoding, encoded_message_definition FROM message_definitions";
    let mut query = db.prepare(query)?;
    let all = query.query_map([], |row| {
        Ok(Definition { type_name: row.get(0)?, encoding: row.get(1)?, text: row.get(2)? })
    })?;
    all.collect()
}

/// Identifies a file by its logical content: SQLite may store the same content as different bytes.
fn identity(db: &Connection, topics: &HashMap<i64, Topic>) -> rusqlite::Result<[u8; 12]> {
    let mut sum = Sha256::new();
    let mut topics: Vec<_> = topics.iter().map(|(id, it)| (id, &it.name, &it.type_name)).collect();
    topics.sort();
    sum.update(format!("{topics:?}"));
    for order in ["ASC", "DESC"] {
        let query =
            format!("SELECT topic_id, timestamp, data FROM messages ORDER BY id {order} LIMIT 1");
        if let Some((topic, time, data)) = db.query_row(&query, [], message).optional()? {
            sum.update(format!("{topic} {time} {}", data.len()));
            sum.update(data);
        }
    }
    Ok(short(sum))
}

/// Copies a file that needs recovery or is compressed. The copy is deleted with its folder.
fn copy(path: &Path, compressed: bool) -> Result<Option<TempDir>, FilesError> {
    let beside = |path: &Path, end: &str| {
        let mut name = path.as_os_str().to_owned();
        name.push(end);
        PathBuf::from(name)
    };
    let has = |end: &&str| beside(path, end).metadata().is_ok_and(|about| about.len() > 0);
    let unfinished: Vec<&str> = SIDECAR_SUFFIXES.into_iter().filter(has).collect();
    if unfinished.is_empty() && !compressed {
        return Ok(None);
    }
    let dir = tempfile::tempdir().map_err(FilesError::io("make a folder for a copy of", path))?;
    let copy = dir.path().join(COPY_NAME);
    if compressed {
        let from = File::open(path).map_err(FilesError::io("open", path))?;
        let copied = File::create(&copy)
            .and_then(|mut to| std::io::copy(&mut tidewire_text::unpack(from)?, &mut to));
        copied.map_err(FilesError::io("decompress", path))?;
        return Ok(Some(dir));
    }
    let files =
        || ["", unfinished[0], unfinished[unfinished.len() - 1]].map(|end| beside(path, end));
    let state =
        || files().map(|file| file.metadata().and_then(|it| Ok((it.len(), it.modified()?))).ok());
    let before = state();
    for end in [""].iter().chain(&unfinished) {
        let copied = std::fs::copy(beside(path, end), beside(&copy, end));
        copied.map_err(FilesError::io("copy to a temporary folder", &beside(path, end)))?;
    }
    if state() != before {
        let what = "it is being written: import it when its recorder has ended".to_owned();
        return Err(FilesError::Unknown { path: path.to_owned(), what });
    }
    Ok(Some(dir))
}

/// Opens a file as immutable.
fn open(file: &Path) -> rusqlite::Result<Connection> {
    // Escaped as SQLite requires for URIs (sqlite.org/uri.html).
    let spell = |byte: &u8| match byte {
        b'/' | b'-' | b'_' | b'.' | b'0'..=b'9' | b'A'..=b'Z' | b'a'..=b'z' => {
            char::from(*byte).into()
        }
        byte => format!("%{byte:02X}"),
    };
    let name: String = file.as_os_str().as_encoded_bytes().iter().map(spell).collect();
    let flags = OpenFlags::SQLITE_OPEN_READ_ONLY | OpenFlags::SQLITE_OPEN_URI;
    Connection::open_with_flags(format!("file:{name}?immutable=1"), flags)
}
