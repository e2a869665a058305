//! `/api/v1/boards`: the dashboard's boards.

use axum::extract::Request;
use axum::response::Response;
use hyper::header::IF_NONE_MATCH;
use parking_lot::Mutex;
use tidewire_yaml::Source;

use crate::auth::{Authorized, BoardAdmin, Caller, Read};
use crate::boards::{self, Board, Entry, SavedBoards, folder};
use crate::request::{Parameters, RequestBody};
use crate::response::{self, ApiError};
use crate::routes::Shared;

/// Makes the check of `If-None-Match` and the change one step.
static CHANGING: Mutex<()> = Mutex::new(());

/// Lists the boards in the server's boards folder and in the recording.
#[utoipa::path(
    get, path = "/api/v1/boards", tag = "server", operation_id = "boards",
    responses(
        (status = 200, description = "An array of objects with `name`, and `board` or `error`.", content_type = "application/json"),
        (status = "4XX", description = "`error` describes the problem.", content_type = "application/json"),
        (status = "5XX", description = "The folder cannot be read.", content_type = "application/json"),
    )
)]
pub async fn get(
    Authorized { shared, caller, .. }: Authorized<Read>,
) -> Result<Response, ApiError> {
    let (here, own) = (shared.clone(), caller.clone());
    let read = tokio::task::spawn_blocking(move || {
        let folder = here.options.boards.as_deref();
        let mut all = folder.map(folder::all).transpose()?.unwrap_or_default();
        let mut saved = SavedBoards::of(here.store.dir()).all()?;
        saved.retain(|entry| all.iter().all(|file| file.name != entry.name));
        all.extend(saved);
        all.sort_by(|one, other| one.name.cmp(&other.name));
        if all.is_empty() {
            return Ok(all);
        }
        let has_topic = topic_lookup(&here, &own);
        all.iter_mut().filter_map(|it| it.board.as_mut()).for_each(|it| it.resolve(&has_topic));
        Ok::<_, ApiError>(all)
    });
    let mut all = read.await.map_err(|error| ApiError::new(500, error.to_string()))??;
    if !caller.reads_all() {
        all.retain_mut(|entry| {
            entry.board.as_mut().is_some_and(|it| it.narrow(|table| caller.may_read(table)))
        });
    }
    Ok(response::value(&all))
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
    Authorized { shared, caller, .. }: Authorized<Read>,
    request: Request,
) -> Result<Response, ApiError> {
    let received = shared.receive(request).await?;
    let here = shared.clone();
    let read = move || {
        let (mut board, _) = parse(received, "board")?;
        board.resolve(topic_lookup(&here, &caller));
        Ok(response::value(&board))
    };
    shared.queries.acquire().await?.work(read).await?
}

/// Saves a board: in the boards folder if the server has one, else in the recording.
#[utoipa::path(
    put, path = "/api/v1/boards", tag = "server", operation_id = "save_board",
    params(
        ("name" = String, Query, description = "The board's name."),
        ("If-None-Match" = Option<String>, Header, description = "`*` gives status 412 if the board exists."),
    ),
    request_body(content = String, content_type = "application/yaml", description = "The file."),
    responses((status = 200, description = "An object with `name` and `board`.", content_type = "application/json"), ApiError)
)]
pub async fn put(
    Authorized { shared, caller, .. }: Authorized<BoardAdmin>,
    parameters: Parameters,
    request: Request,
) -> Result<Response, ApiError> {
    let name = parameters.file_name("pumps")?.to_owned();
    let must_be_new = request.headers().get(IF_NONE_MATCH).is_some_and(|tags| tags == "*");
    let received = shared.receive(request).await?;
    let permit = shared.writes.acquire().await?;
    let save = move || {
        let (mut board, text) = parse(received, &name)?;
        let (folder, saved) =
            (shared.options.boards.as_deref(), SavedBoards::of(shared.store.dir()));
        let changing = CHANGING.lock();
        let is_file = || folder.is_some_and(|it| !folder::files(it, &name).is_empty());
        if must_be_new && (is_file() || saved.has(&name)?) {
            let text = format!("there is a board {name:?} already: choose another name");
            return Err(ApiError::new(412, text));
        }
        match folder {
            Some(folder) => folder::save(folder, &name, &text)?,
            None => saved.save(&name, &text)?,
        }
        drop(changing);
        board.resolve(topic_lookup(&shared, &caller));
        Ok(response::value(&Entry::new(&name, Ok(board))))
    };
    permit.work(save).await?
}

/// Deletes a board.
#[utoipa::path(
    delete, path = "/api/v1/boards", tag = "server", operation_id = "delete_board",
    params(("name" = String, Query, description = "The board's name.")),
    responses((status = 204, description = "It is deleted."), ApiError)
)]
pub async fn delete(
    Authorized { shared, .. }: Authorized<BoardAdmin>,
    parameters: Parameters,
) -> Result<Response, ApiError> {
    let name = parameters.file_name("pumps")?.to_owned();
    let permit = shared.writes.acquire().await?;
    let delete = move || {
        let _changing = CHANGING.lock();
        let folder = shared.options.boards.as_deref();
        let was_file = folder.map_or(Ok(false), |it| folder::delete(it, &name))?;
        if SavedBoards::of(shared.store.dir()).delete(&name)? || was_file {
            return Ok(response::done());
        }
        Err(ApiError::new(404, format!("there is no board {name:?}: GET lists them")))
    };
    permit.work(delete).await?
}

/// The board in a request, and its text.
fn parse(received: RequestBody, name: &str) -> Result<(Board, String), ApiError> {
    let body = received.whole()?;
    if body.len() > boards::MAX_BOARD_BYTES {
        let text = format!("a board has at most {} bytes", boards::MAX_BOARD_BYTES);
        return Err(ApiError::new(413, text));
    }
    let text = std::str::from_utf8(&body);
    let text = text.map_err(|_| ApiError::new(400, "a board must be UTF-8 text"))?;
    let board = boards::parse(&Source::new(&format!("{name}.yaml"), text));
    Ok((board.map_err(|error| ApiError::new(400, error))?, text.to_owned()))
}

/// Whether any group has a topic that the caller may read.
fn topic_lookup(shared: &Shared, caller: &Caller) -> impl Fn(&str) -> bool {
    let others = shared.sharded_topics();
    move |name| {
        caller.may_read(name)
            && (shared.store.has_topic(name) || others.iter().any(|it| it.name == name))
    }
}
