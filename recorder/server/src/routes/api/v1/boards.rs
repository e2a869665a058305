//! `/api/v1/boards`: the dashboard's boards.

use axum::extract::Request;
use axum::response::Response;
use tidewire_yaml::Source;

use crate::auth::{Authorized, Caller, Read};
use crate::boards;
use crate::response::{self, ApiError};
use crate::routes::Shared;

/// Lists the boards in the server's boards folder.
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
    let Some(folder) = shared.options.boards.clone() else { return Ok(response::value(&[(); 0])) };
    let (here, own) = (shared.clone(), caller.clone());
    let read = tokio::task::spawn_blocking(move || {
        let failed =
            |error| ApiError::new(500, format!("cannot read {}: {error}", folder.display()));
        let mut all = boards::all(&folder).map_err(failed)?;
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
        let body = received.whole()?;
        if body.len() > boards::MAX_BOARD_BYTES {
            let text = format!("a board has at most {} bytes", boards::MAX_BOARD_BYTES);
            return Err(ApiError::new(413, text));
        }
        let text = std::str::from_utf8(&body);
        let text = text.map_err(|_| ApiError::new(400, "a board must be UTF-8 text"))?;
        let board = boards::parse(&Source::new("board.yaml", text));
        let mut board = board.map_err(|error| ApiError::new(400, error))?;
        board.resolve(topic_lookup(&here, &caller));
        Ok(response::value(&board))
    };
    shared.queries.acquire().await?.work(read).await?
}

/// Whether any group has a topic that the caller may read.
fn topic_lookup(shared: &Shared, caller: &Caller) -> impl Fn(&str) -> bool {
    let others = shared.sharded_topics();
    move |name| {
        caller.may_read(name)
            && (shared.store.has_topic(name) || others.iter().any(|it| it.name == name))
    }
}
