//! `/api/v1/boards`: lists, parses, saves and deletes the dashboard's boards, which are YAML texts.
//!
//! A board is a file in the folder of `--boards`, or is saved in the recording. A file hides a
//! saved board of the same name.

use axum::extract::Request;
use axum::response::Response;
use hyper::HeaderMap;
use hyper::header::IF_MATCH;
use parking_lot::Mutex;
use tidewire_yaml::Source;

use crate::api_error::ApiError;
use crate::auth::{Authorized, BoardAdmin, Caller, Read};
use crate::boards::{self, Board, NamedBoard, SavedBoards, folder};
use crate::context::ServerContext;
use crate::request::{Parameters, RequestBody, must_be_new};
use crate::response;

/// Makes the check of a [`Precondition`] and the change one step.
static CHANGING: Mutex<()> = Mutex::new(());

/// What a `PUT` expects of the board that it would replace.
enum Precondition {
    None,
    Absent,
    /// It has one of these versions. `*` stands for any.
    Version(Vec<String>),
}

impl Precondition {
    fn of(headers: &HeaderMap) -> Self {
        if must_be_new(headers) {
            return Self::Absent;
        }
        let Some(tags) = headers.get(IF_MATCH) else { return Self::None };
        let tags = tags.to_str().unwrap_or_default().split(',');
        Self::Version(tags.map(|tag| tag.trim().trim_matches('"').to_owned()).collect())
    }

    fn check(&self, name: &str, current: Option<&str>) -> Result<(), ApiError> {
        let text = match (self, current) {
            (Self::Absent, Some(_)) => {
                format!("there is a board {name:?} already: choose another name")
            }
            (Self::Version(_), None) => {
                format!("the board {name:?} has been deleted meanwhile: save it as a new one")
            }
            (Self::Version(known), Some(current))
                if !known.iter().any(|tag| tag == current || tag == "*") =>
            {
                format!(
                    "the board {name:?} has been changed meanwhile: save yours under another name"
                )
            }
            _ => return Ok(()),
        };
        Err(ApiError::new(412, text))
    }
}

/// Lists the boards in the server's boards folder and in the recording.
#[utoipa::path(
    get, path = "/api/v1/boards", tag = "server", operation_id = "boards",
    responses(
        (status = 200, description = "An array of objects with `name`, `version`, and `board` or `error`.", content_type = "application/json"),
        (status = "4XX", description = "`error` describes the problem.", content_type = "application/json"),
        (status = "5XX", description = "The folder cannot be read.", content_type = "application/json"),
    )
)]
pub async fn get(
    Authorized { context, caller, .. }: Authorized<Read>,
) -> Result<Response, ApiError> {
    let task = tokio::task::spawn_blocking(move || list_boards(&context, &caller));
    let boards = task.await.map_err(ApiError::internal)??;
    Ok(response::json(&boards))
}

/// Parses a board in YAML without storing it.
#[utoipa::path(
    post, path = "/api/v1/boards", tag = "server", operation_id = "read_board",
    request_body(content = String, content_type = "application/yaml", description = "The file."),
    responses(
        (status = 200, description = "The parsed board.", content_type = "application/json"),
        (status = "4XX", description = "`error` describes the problem and its position.", content_type = "application/json"),
        (status = "5XX", description = "Retry later.", content_type = "application/json"),
    )
)]
pub async fn post(
    Authorized { context, caller, .. }: Authorized<Read>,
    request: Request,
) -> Result<Response, ApiError> {
    let body = context.read_body(request).await?;
    let permit = context.query_limiter.acquire().await?;
    let job = move || {
        let mut board = parse("board", &board_text(body)?)?;
        board.resolve_ros_names(topic_lookup(&context, &caller));
        Ok(response::json(&board))
    };
    permit.run_blocking(job).await?
}

/// Saves a board: in the boards folder if the server has one, else in the recording.
#[utoipa::path(
    put, path = "/api/v1/boards", tag = "server", operation_id = "save_board",
    params(
        ("name" = String, Query, description = "The board's name."),
        ("If-None-Match" = Option<String>, Header, description = "`*` gives status 412 if the board exists."),
        ("If-Match" = Option<String>, Header, description = "The `version` that was read. It gives status 412 if the board has changed since."),
    ),
    request_body(content = String, content_type = "application/yaml", description = "The file."),
    responses((status = 200, description = "An object with `name`, `version` and `board`.", content_type = "application/json"), ApiError)
)]
pub async fn put(
    Authorized { context, caller, .. }: Authorized<BoardAdmin>,
    parameters: Parameters,
    request: Request,
) -> Result<Response, ApiError> {
    let name = parameters.file_name("pumps")?.to_owned();
    let precondition = Precondition::of(request.headers());
    let body = context.read_body(request).await?;
    let permit = context.write_limiter.acquire().await?;
    let save = move || {
        let text = board_text(body)?;
        let mut board = parse(&name, &text)?;
        save_board(&context, &name, &text, &precondition)?;
        board.resolve_ros_names(topic_lookup(&context, &caller));
        let version = Some(boards::version_of(&Source::new(&name, &text)));
        Ok(response::json(&NamedBoard { name, board: Some(board), error: None, version }))
    };
    permit.run_blocking(save).await?
}

/// Deletes a board.
#[utoipa::path(
    delete, path = "/api/v1/boards", tag = "server", operation_id = "delete_board",
    params(("name" = String, Query, description = "The board's name.")),
    responses((status = 204, description = "It is deleted."), ApiError)
)]
pub async fn delete(
    Authorized { context, .. }: Authorized<BoardAdmin>,
    parameters: Parameters,
) -> Result<Response, ApiError> {
    let name = parameters.file_name("pumps")?.to_owned();
    let permit = context.write_limiter.acquire().await?;
    let delete = move || {
        if delete_board(&context, &name)? {
            return Ok(response::no_content());
        }
        Err(ApiError::new(404, format!("there is no board {name:?}: GET lists them")))
    };
    permit.run_blocking(delete).await?
}

/// The boards that a caller may see, sorted by name.
fn list_boards(context: &ServerContext, caller: &Caller) -> Result<Vec<NamedBoard>, ApiError> {
    let mut boards = match &context.options.boards {
        Some(folder) => folder::list(folder)?,
        None => Vec::new(),
    };
    let mut saved = SavedBoards::of(context.store.dir()).list()?;
    saved.retain(|entry| boards.iter().all(|file| file.name != entry.name));
    boards.extend(saved);
    boards.sort_by(|one, other| one.name.cmp(&other.name));
    // This spares a sharded cluster the listing of its topics.
    if boards.is_empty() {
        return Ok(boards);
    }

    let has_topic = topic_lookup(context, caller);
    for board in boards.iter_mut().filter_map(|entry| entry.board.as_mut()) {
        board.resolve_ros_names(&has_topic);
    }
    if !caller.reads_all() {
        boards.retain_mut(|entry| match &mut entry.board {
            Some(board) => board.retain_readable(|table| caller.may_read(table)),
            // The error of an invalid board quotes its text, which may name any table.
            None => false,
        });
    }
    Ok(boards)
}

fn save_board(
    context: &ServerContext,
    name: &str,
    text: &str,
    precondition: &Precondition,
) -> Result<(), ApiError> {
    let folder = context.options.boards.as_deref();
    let saved = SavedBoards::of(context.store.dir());

    let _changing = CHANGING.lock();
    let current = match folder.and_then(|folder| folder::files(folder, name).into_iter().next()) {
        // A file that cannot be read has no version that a client could name.
        Some(file) => Some(
            folder::source(&file).map(|source| boards::version_of(&source)).unwrap_or_default(),
        ),
        None => saved.version(name)?,
    };
    precondition.check(name, current.as_deref())?;
    match folder {
        Some(folder) => folder::save(folder, name, text),
        None => saved.save(name, text),
    }
}

/// Deletes a board in both places. Returns whether it existed in either.
fn delete_board(context: &ServerContext, name: &str) -> Result<bool, ApiError> {
    let _changing = CHANGING.lock();
    let was_file = match &context.options.boards {
        Some(folder) => folder::delete(folder, name)?,
        None => false,
    };
    let was_saved = SavedBoards::of(context.store.dir()).delete(name)?;
    Ok(was_file || was_saved)
}

fn board_text(body: RequestBody) -> Result<String, ApiError> {
    let bytes = body.whole()?;
    if bytes.len() > boards::MAX_BOARD_BYTES {
        let text = format!("a board has at most {} bytes", boards::MAX_BOARD_BYTES);
        return Err(ApiError::new(413, text));
    }
    String::from_utf8(bytes.to_vec()).map_err(|_| ApiError::new(400, "a board must be UTF-8 text"))
}

fn parse(name: &str, text: &str) -> Result<Board, ApiError> {
    boards::parse(&Source::new(&format!("{name}.yaml"), text)).map_err(ApiError::bad_request)
}

/// Returns a test for whether a topic exists, in any group of the cluster, and the caller may read
/// it.
fn topic_lookup(context: &ServerContext, caller: &Caller) -> impl Fn(&str) -> bool {
    let sharded_topics = context.sharded_topics();
    move |name| {
        caller.may_read(name)
            && (context.store.has_topic(name)
                || sharded_topics.iter().any(|topic| topic.name == name))
    }
}
