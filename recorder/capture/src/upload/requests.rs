//! *Requests*: an office asks a site for a range of its recording.
//!
//! A request is a file in `uploads/requests`, so any process can make one, and it waits there as
//! long as its site is away. The bridge passes on the open ones. The answer is a snapshot with the
//! request's id, whose import closes the request. The ending of the file's name is its state.

use std::fs;
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};
use tidewire_bus::now_ns;
use tidewire_bus::origin::in_namespace;
use tidewire_bus::select::selects;
use tidewire_log::files::{OsFiles, if_exists, make_root, replace, sync_parent};
use tidewire_qos::names::ros_topic;
use tidewire_text::size::format_size;

use super::error::UploadError;
use super::inbox;
use crate::snapshots::entry::random_id;
use crate::snapshots::{ListedSnapshot, Snapshot, list};

const OPEN: &str = "open";
const ANSWERED: &str = "answered";
const CANCELLED: &str = "cancelled";

/// All open requests of a site travel in one message.
pub(super) const MAX_OPEN_PER_SITE: usize = 100;
const MAX_TOPICS: usize = 100;
const MAX_TOPIC_BYTES: usize = 256;

/// Older closed requests are forgotten. Their samples stay.
const MAX_CLOSED: usize = 1000;

/// Times are source times by the site's clock, as the office's recording has them.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Request {
    pub id: String,
    pub site: String,
    pub start_ns: i64,
    /// The first time that is not wanted.
    pub end_ns: i64,
    /// Names or patterns, as at either site. Without any, all topics that do not cross live.
    pub topics: Vec<String>,
    pub created_ns: i64,
}

impl Request {
    pub fn new(site: &str, times: std::ops::Range<i64>, topics: Vec<String>) -> Self {
        let (start_ns, end_ns) = (times.start, times.end);
        Self {
            id: random_id(),
            site: site.to_owned(),
            start_ns,
            end_ns,
            topics,
            created_ns: now_ns(),
        }
    }

    pub(super) fn pattern_selects(&self, pattern: &str, topic: &str) -> bool {
        selects(pattern, topic) || selects(pattern, &in_namespace(&self.site, topic))
    }
}

/// Why a request cannot be made or cancelled.
#[derive(Debug, thiserror::Error)]
pub enum RequestError {
    #[error("the time range is empty: its end is not after its start")]
    EmptyRange,
    #[error("name at most {MAX_TOPICS} topics or patterns, each of 1 to {MAX_TOPIC_BYTES} bytes")]
    Topics,
    #[error("{site} has {MAX_OPEN_PER_SITE} open requests: wait for them, or cancel some")]
    TooMany { site: String },
    #[error("no robot {site:?} has connected to this office{hint}")]
    UnknownSite { site: String, hint: String },
    #[error("{site} cannot be asked: upgrade it to release 0.3 or later")]
    Outdated { site: String },
    #[error("there is no open request {id:?}")]
    NotOpen { id: String },
    #[error(transparent)]
    Upload(#[from] UploadError),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum RequestState {
    /// Nothing has arrived yet.
    Waiting,
    Receiving,
    Done,
    Cancelled,
}

/// A request, and how far its answer has come.
#[derive(Clone, Debug, Serialize)]
pub struct RequestProgress {
    #[serde(flatten)]
    pub request: Request,
    pub state: RequestState,
    pub samples: u64,
    /// The payload bytes that have arrived, and those that the site has announced.
    pub bytes: u64,
    pub expected_bytes: Option<u64>,
    /// What the site does not have of it, in sentences.
    pub missing: Vec<String>,
}

impl RequestProgress {
    fn new(request: Request, ending: &str, answer: Option<&ListedSnapshot>) -> Self {
        let state = match ending {
            ANSWERED => RequestState::Done,
            CANCELLED => RequestState::Cancelled,
            _ if answer.is_some() => RequestState::Receiving,
            _ => RequestState::Waiting,
        };
        Self {
            state,
            samples: answer.map_or(0, |answer| answer.samples()),
            bytes: answer.map_or(0, |answer| answer.bytes()),
            expected_bytes: answer.and_then(ListedSnapshot::outline).map(|outline| outline.bytes),
            missing: answer.map(|answer| describe_missing(&request, answer)).unwrap_or_default(),
            request,
        }
    }
}

fn describe_missing(request: &Request, answer: &ListedSnapshot) -> Vec<String> {
    let Some(outline) = answer.outline() else { return Vec::new() };
    let site = &request.site;
    let mut missing = Vec::new();
    match outline.kept_since_ns {
        Some(since) if since >= request.end_ns => {
            let seconds = since.saturating_sub(request.end_ns) as f64 / 1e9;
            missing.push(format!(
                "{site} no longer has that time: its recording begins {seconds:.1} s after it"
            ));
        }
        Some(since) if since > request.start_ns => {
            let seconds = since.saturating_sub(request.start_ns) as f64 / 1e9;
            missing.push(format!(
                "{site} no longer has the first {seconds:.1} s: its recording begins after them"
            ));
        }
        _ if outline.samples == 0 && outline.absent.is_empty() => {
            missing.push(format!("{site} has recorded nothing then that it has not sent already"));
        }
        _ => {}
    }
    if let Some(answered) = outline.answered_ns.filter(|answered| *answered < request.end_ns) {
        let seconds = request.end_ns.saturating_sub(answered) as f64 / 1e9;
        missing.push(format!("by the clock of {site}, that time ends only in {seconds:.0} s"));
    }
    for (topic, skipped) in &outline.gaps {
        let topic = ros_topic(topic).unwrap_or(topic);
        missing
            .push(format!("{site} has not recorded {skipped} of the samples of {topic} from then"));
    }
    if !outline.absent.is_empty() {
        missing.push(format!("{site} has no samples of {} from then", outline.absent.join(", ")));
    }
    if answer.is_complete() && answer.bytes() < outline.bytes {
        let lost = format_size(outline.bytes - answer.bytes());
        missing.push(format!("{site} has overwritten {lost} before it could send them"));
    }
    missing
}

fn folder(recording: &Path) -> PathBuf {
    inbox::folder(recording).join("requests")
}

fn path(recording: &Path, id: &str, ending: &str) -> PathBuf {
    folder(recording).join(format!("{id}.{ending}"))
}

/// Stores a request for a site that the recording's bridge knows.
///
/// # Errors
/// The request is invalid, or cannot be stored.
pub fn add(recording: &Path, request: &Request) -> Result<(), RequestError> {
    if request.start_ns >= request.end_ns {
        return Err(RequestError::EmptyRange);
    }
    let is_valid = |topic: &String| (1..=MAX_TOPIC_BYTES).contains(&topic.len());
    if request.topics.len() > MAX_TOPICS || !request.topics.iter().all(is_valid) {
        return Err(RequestError::Topics);
    }
    check_site(recording, &request.site)?;
    if open(recording)?.iter().filter(|open| open.site == request.site).count() >= MAX_OPEN_PER_SITE
    {
        return Err(RequestError::TooMany { site: request.site.clone() });
    }

    let folder = folder(recording);
    make_root(&OsFiles, &folder).map_err(UploadError::io(&folder, "create"))?;
    let path = path(recording, &request.id, OPEN);
    let json = serde_json::to_vec(request).expect("plain data with string keys");
    replace(&OsFiles, &path, &json).map_err(UploadError::io(&path, "write"))?;
    Ok(forget_oldest(recording)?)
}

fn check_site(recording: &Path, site: &str) -> Result<(), RequestError> {
    let robots = super::fleet::read(recording)?;
    match robots.iter().find(|robot| robot.robot == site) {
        Some(robot) if robot.link == super::fleet::Link::Up && robot.version.is_none() => {
            Err(RequestError::Outdated { site: site.to_owned() })
        }
        Some(_) => Ok(()),
        None => {
            let nearest = tidewire_idl::nearest(site, robots.iter().map(|robot| &*robot.robot));
            let hint = nearest.map(|name| format!("; did you mean {name}?")).unwrap_or_default();
            Err(RequestError::UnknownSite { site: site.to_owned(), hint })
        }
    }
}

fn forget_oldest(recording: &Path) -> Result<(), UploadError> {
    let closed = read(recording, &[ANSWERED, CANCELLED])?;
    for (request, ending) in &closed[..closed.len().saturating_sub(MAX_CLOSED)] {
        let path = path(recording, &request.id, ending);
        if_exists(fs::remove_file(&path)).map_err(UploadError::io(&path, "remove"))?;
    }
    Ok(())
}

/// Ends an open request. What has arrived stays, and what is under way may still arrive.
///
/// # Errors
/// There is no such open request.
pub fn cancel(recording: &Path, id: &str) -> Result<(), RequestError> {
    let is_open = open(recording)?.iter().any(|request| request.id == id);
    if is_open && close(recording, id, CANCELLED)? {
        Ok(())
    } else {
        Err(RequestError::NotOpen { id: id.to_owned() })
    }
}

/// Closes the request that a complete upload answers, if there is one.
pub(super) fn note_answer(recording: &Path, upload: &Snapshot) -> Result<(), UploadError> {
    let is_answered =
        |request: &Request| request.id == upload.id && Some(&*request.site) == upload.site();
    if open(recording)?.iter().any(is_answered) {
        close(recording, &upload.id, ANSWERED)?;
    }
    Ok(())
}

/// Returns whether the request was still open.
fn close(recording: &Path, id: &str, ending: &str) -> Result<bool, UploadError> {
    let open = path(recording, id, OPEN);
    let renamed = fs::rename(&open, path(recording, id, ending));
    let synced = renamed.and_then(|()| sync_parent(&OsFiles, &open));
    Ok(if_exists(synced).map_err(UploadError::io(&open, "rename"))?.is_some())
}

/// The open requests, the oldest first.
///
/// # Errors
/// Their folder cannot be read.
pub fn open(recording: &Path) -> Result<Vec<Request>, UploadError> {
    Ok(read(recording, &[OPEN])?.into_iter().map(|(request, _)| request).collect())
}

/// All requests with their progress, the oldest first.
///
/// # Errors
/// They or the list of snapshots cannot be read.
pub fn progress(recording: &Path) -> Result<Vec<RequestProgress>, UploadError> {
    // The requests are read first, so that the list has the whole answer of those that are done.
    let requests = read(recording, &[OPEN, ANSWERED, CANCELLED])?;
    let snapshots = list::all(recording)?;
    let answers: std::collections::HashMap<_, _> = snapshots
        .iter()
        .filter_map(|answer| Some(((answer.site()?, &*answer.id), answer)))
        .collect();
    let with_answer = |(request, ending): (Request, &str)| {
        let answer = answers.get(&(&*request.site, &*request.id)).copied();
        RequestProgress::new(request, ending, answer)
    };
    Ok(requests.into_iter().map(with_answer).collect())
}

/// The requests in some states, the oldest first.
fn read<'e>(recording: &Path, endings: &[&'e str]) -> Result<Vec<(Request, &'e str)>, UploadError> {
    let folder = folder(recording);
    let entries = if_exists(fs::read_dir(&folder)).map_err(UploadError::io(&folder, "list"))?;
    let mut requests: Vec<(Request, &str)> = Vec::new();
    for entry in entries.into_iter().flatten() {
        let path = entry.map_err(UploadError::io(&folder, "list"))?.path();
        let has_ending = |ending: &&&str| path.extension().is_some_and(|found| found == **ending);
        let Some(ending) = endings.iter().find(has_ending) else { continue };
        // The file may have been renamed just now.
        let json = if_exists(fs::read(&path)).map_err(UploadError::io(&path, "read"))?;
        if let Some(request) = json.and_then(|json| serde_json::from_slice(&json).ok()) {
            requests.push((request, ending));
        }
    }
    requests.sort_by(|(a, _), (b, _)| (a.created_ns, &a.id).cmp(&(b.created_ns, &b.id)));
    Ok(requests)
}
