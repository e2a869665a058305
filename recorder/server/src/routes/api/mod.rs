//! `/api`: Tidewire's own routes, and those compatible with other databases.

mod v1;
mod v2;
mod v3;

use utoipa_axum::router::OpenApiRouter;
use utoipa_axum::routes;
pub use v1::foxglove;

pub fn router() -> OpenApiRouter {
    OpenApiRouter::new()
        .routes(routes!(v1::sql::get, v1::sql::post))
        .routes(routes!(v1::queries::get, v1::queries::delete))
        .routes(routes!(v1::collectd::post))
        .routes(routes!(v1::prom::write::post))
        .routes(routes!(v1::prom::read::post))
        .routes(routes!(v1::subscribe::get))
        .routes(routes!(v1::foxglove::get))
        .routes(routes!(v1::boards::get, v1::boards::post, v1::boards::put, v1::boards::delete))
        .routes(routes!(v1::annotations::get, v1::annotations::post))
        .routes(routes!(v1::annotations::put, v1::annotations::delete))
        .routes(routes!(v1::links::get, v1::links::post, v1::links::delete))
        .routes(routes!(v1::schema::get))
        .routes(routes!(v1::schema::tags))
        .routes(routes!(v1::incidents::get))
        .routes(routes!(v1::incidents::review))
        .routes(routes!(v1::fleet::get))
        .routes(routes!(v1::fleet::post, v1::fleet::delete))
        .routes(routes!(v1::alerts::get))
        .routes(routes!(v1::alerts::put_rule, v1::alerts::delete_rule))
        .routes(routes!(v1::alerts::post_silence, v1::alerts::delete_silence))
        .routes(routes!(v1::alerts::test))
        .routes(routes!(v1::alerts::spans))
        .routes(routes!(v1::problems::get))
        .routes(routes!(v1::graph::get))
        .routes(routes!(v1::import::post))
        .routes(routes!(v1::recording::get))
        .routes(routes!(v1::restore::post))
        .routes(routes!(v1::cluster::get, v1::cluster::post, v1::cluster::delete))
        .routes(routes!(v1::cluster::delete_group))
        .routes(routes!(v1::cluster::verify))
        .routes(routes!(v2::query::post))
        .routes(routes!(v2::write::post))
        .routes(routes!(v3::write_lp::post))
}
