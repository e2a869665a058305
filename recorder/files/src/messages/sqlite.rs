//! Imports the messages of a ROS 2 bag in an SQLite file.
//!
//! Nothing is written beside the file, not even by SQLite: it is opened as immutable. A file that
//! is compressed, or that needs recovery from its *sidecar* files, is copied to a temporary folder.

use std::collections::HashMap;
use std::fs::File;
use std::path::{Path, PathBuf};
use std::time::SystemTime;

use rusqlite::{Connection, OpenFlags, OptionalExtension, Row};
use sha2::{Digest, Sha256};
use tempfile::TempDir;

use super::channel::QOS_KEY;
use super::identity::{self, FileIdentity};
use super::importer::{MessageImporter, MessageTimes};
use super::register::{ChannelInfo, FileIdentities};
use super::schema::EmbeddedSchema;
use crate::FilesError;

pub const SQLITE_MAGIC: &[u8] = b"SQLite format 3\0";

/// In these sidecars SQLite keeps changes that are still to be applied or rolled back.
pub const SQLITE_SIDECAR_SUFFIXES: [&str; 2] = ["-wal", "-journal"];

const COPY_NAME: &str = "bag.db3";

struct TopicRow {
    /// The topic's position in its table stands in for the channel ID of MCAP.
    channel_id: u16,
    name: String,
    type_name: String,
    encoding: String,
    /// The QoS of its publishers, which is empty in early bags.
    qos: String,
}

struct DefinitionRow {
    type_name: String,
    encoding: String,
    text: String,
}

struct MessageRow {
    topic_id: i64,
    time: i64,
    data: Vec<u8>,
}

/// Reads a file, which `is_packed` if it is compressed as a whole.
pub fn read(
    path: &Path,
    is_packed: bool,
    importer: &mut MessageImporter<'_>,
) -> Result<(), FilesError> {
    let failed = |source| FilesError::Sqlite { path: path.to_owned(), source };
    let copy_folder = copy_if_needed(path, is_packed)?;
    let db = match &copy_folder {
        Some(folder) => Connection::open(folder.path().join(COPY_NAME)).map_err(failed)?,
        None => open_immutable(path).map_err(failed)?,
    };

    let topics = read_topics(&db).map_err(failed)?;
    let definitions = read_definitions(&db).map_err(failed)?;
    let identity = identify(&db, &topics).map_err(failed)?;
    let mut messages =
        importer.begin_file(path, FileIdentities { current: identity, legacy: None });

    let sql = "SELECT topic_id, timestamp, data FROM messages ORDER BY id";
    let mut statement = db.prepare(sql).map_err(failed)?;
    for row in statement.query_map([], MessageRow::parse).map_err(failed)? {
        let MessageRow { topic_id, time, data } = match row {
            Ok(message) => message,
            Err(error) => {
                messages.note_unreadable_rest(error);
                break;
            }
        };
        let Some(topic) = topics.get(&topic_id) else {
            let why = format!("a message names topic {topic_id}, which does not exist");
            messages.note_unreadable_rest(why);
            break;
        };
        let times = MessageTimes { published: time, logged: time };
        messages
            .add(topic.channel_id, Some(times), data.into(), || topic.describe(&definitions))?;
    }
    messages.finish();
    Ok(())
}

impl MessageRow {
    fn parse(row: &Row<'_>) -> rusqlite::Result<Self> {
        Ok(Self { topic_id: row.get(0)?, time: row.get(1)?, data: row.get(2)? })
    }
}

impl TopicRow {
    fn describe<'a>(&'a self, definitions: &'a [DefinitionRow]) -> ChannelInfo<'a> {
        // Events of a service are defined with it.
        let service = self.type_name.trim_end_matches("_Event");
        let definition = definitions
            .iter()
            .find(|row| row.type_name == self.type_name || row.type_name == service);
        ChannelInfo {
            topic: &self.name,
            type_name: &self.type_name,
            encoding: &self.encoding,
            schema: definition.map(|definition| EmbeddedSchema {
                name: &self.type_name,
                encoding: &definition.encoding,
                data: definition.text.as_bytes(),
            }),
            metadata: None,
            qos: Some(&self.qos),
        }
    }
}

/// Returns the topics by the IDs with which messages refer to them.
fn read_topics(db: &Connection) -> rusqlite::Result<HashMap<i64, TopicRow>> {
    let qos = if db.column_exists(None, "topics", QOS_KEY)? { QOS_KEY } else { "''" };
    let sql = format!("SELECT id, name, type, serialization_format, {qos} FROM topics ORDER BY id");
    let mut statement = db.prepare(&sql)?;
    let mut rows = statement.query([])?;

    let mut topics = HashMap::new();
    for channel_id in 0.. {
        let Some(row) = rows.next()? else { break };
        let name = row.get(1)?;
        let type_name = row.get(2)?;
        let encoding = row.get(3)?;
        let id = row.get(0)?;
        let qos = row.get(4)?;
        topics.insert(id, TopicRow { channel_id, name, type_name, encoding, qos });
    }
    Ok(topics)
}

fn read_definitions(db: &Connection) -> rusqlite::Result<Vec<DefinitionRow>> {
    // A file of ROS 2 Humble or before has none.
    if !db.table_exists(None, "message_definitions")? {
        return Ok(Vec::new());
    }
    let sql = "SELECT topic_type, encoding, encoded_message_definition FROM message_definitions";
    let mut statement = db.prepare(sql)?;
    let definitions = statement.query_map([], |row| {
        Ok(DefinitionRow { type_name: row.get(0)?, encoding: row.get(1)?, text: row.get(2)? })
    })?;
    definitions.collect()
}

/// Identifies a file by its topics and its first and last message, since SQLite may store the same
/// content as different bytes.
///
/// IMPORTANT: recordings store identities, so the hashed texts must not change. That includes the
/// `Debug` form of the tuples.
fn identify(db: &Connection, topics: &HashMap<i64, TopicRow>) -> rusqlite::Result<FileIdentity> {
    let mut hasher = Sha256::new();
    let mut topics: Vec<_> =
        topics.iter().map(|(id, topic)| (id, &topic.name, &topic.type_name)).collect();
    topics.sort();
    hasher.update(format!("{topics:?}"));

    for order in ["ASC", "DESC"] {
        let sql =
            format!("SELECT topic_id, timestamp, data FROM messages ORDER BY id {order} LIMIT 1");
        let message = db.query_row(&sql, [], MessageRow::parse).optional()?;
        if let Some(MessageRow { topic_id, time, data }) = message {
            hasher.update(format!("{topic_id} {time} {}", data.len()));
            hasher.update(data);
        }
    }
    Ok(identity::from_hash(hasher))
}

pub fn sqlite_sidecar_path(database: &Path, suffix: &str) -> PathBuf {
    let mut name = database.as_os_str().to_owned();
    name.push(suffix);
    name.into()
}

/// Copies a file that needs recovery or is compressed. The copy is deleted with the returned
/// folder.
fn copy_if_needed(path: &Path, is_packed: bool) -> Result<Option<TempDir>, FilesError> {
    let mut sidecars = SQLITE_SIDECAR_SUFFIXES.to_vec();
    sidecars.retain(|suffix| {
        sqlite_sidecar_path(path, suffix).metadata().is_ok_and(|metadata| metadata.len() > 0)
    });
    if sidecars.is_empty() && !is_packed {
        return Ok(None);
    }

    let folder =
        tempfile::tempdir().map_err(FilesError::io("make a folder for a copy of", path))?;
    let copy = folder.path().join(COPY_NAME);
    if is_packed {
        let from = File::open(path).map_err(FilesError::io("open", path))?;
        File::create(&copy)
            .and_then(|mut to| std::io::copy(&mut tidewire_text::unpack(from)?, &mut to))
            .map_err(FilesError::io("decompress", path))?;
    } else {
        copy_with_sidecars(path, &copy, &sidecars)?;
    }
    Ok(Some(folder))
}

/// Fails if any of the files changes meanwhile, since the copies might then not fit each other.
fn copy_with_sidecars(path: &Path, copy: &Path, sidecars: &[&str]) -> Result<(), FilesError> {
    // The empty suffix stands for the database itself.
    let suffixes = [&[""], sidecars].concat();
    let sources: Vec<PathBuf> =
        suffixes.iter().map(|suffix| sqlite_sidecar_path(path, suffix)).collect();
    let versions = || sources.iter().map(|source| size_and_mtime(source)).collect::<Vec<_>>();

    let versions_before = versions();
    for (source, suffix) in sources.iter().zip(suffixes) {
        std::fs::copy(source, sqlite_sidecar_path(copy, suffix))
            .map_err(FilesError::io("copy to a temporary folder", source))?;
    }
    if versions() != versions_before {
        let what = "it is being written: import it when its recorder has ended";
        return Err(FilesError::unknown(path, what));
    }
    Ok(())
}

fn size_and_mtime(file: &Path) -> Option<(u64, SystemTime)> {
    let metadata = file.metadata().ok()?;
    Some((metadata.len(), metadata.modified().ok()?))
}

fn open_immutable(file: &Path) -> rusqlite::Result<Connection> {
    // Only a URI takes that option, and its path has to be escaped (sqlite.org/uri.html).
    let mut name = String::new();
    for &byte in file.as_os_str().as_encoded_bytes() {
        if byte.is_ascii_alphanumeric() || b"/-_.".contains(&byte) {
            name.push(char::from(byte));
        } else {
            name += &format!("%{byte:02X}");
        }
    }
    let flags = OpenFlags::SQLITE_OPEN_READ_ONLY | OpenFlags::SQLITE_OPEN_URI;
    Connection::open_with_flags(format!("file:{name}?immutable=1"), flags)
}
