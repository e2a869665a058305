//! `SHOW COLUMNS` of a table with an apostrophe in its name. `metadata.rs` tests our result.

use datafusion::prelude::{SessionConfig, SessionContext};

#[test]
fn datafusion_does_not_escape_the_name() {
    let runtime = tokio::runtime::Builder::new_current_thread().build().unwrap();
    let context =
        SessionContext::new_with_config(SessionConfig::new().with_information_schema(true));
    runtime.block_on(context.sql(r#"CREATE VIEW "it's" AS SELECT 1 AS one"#)).unwrap();
    let shown = runtime.block_on(context.sql(r#"SHOW COLUMNS FROM "it's""#));
    assert!(shown.is_err(), "DataFusion escapes the name now: delete workarounds/show_columns");
}
