//! Queries a recording for the highest temperature of each point: `query FOLDER`.

use anyhow::Context;
use tidewire_query::Engine;

const HOTTEST: &str = "
    SELECT point, count(*) AS samples, round(max(celsius), 1) AS hottest
    FROM temperature GROUP BY point ORDER BY point";

fn main() -> anyhow::Result<()> {
    let recording = Engine::open(std::env::args().nth(1).context("give a folder")?)?;
    for row in recording.sql_blocking(HOTTEST)?.rows() {
        let point = row[0].as_str().unwrap_or_default();
        println!("{point}: {} at most, in {} samples", row[2], row[1]);
    }
    Ok(())
}
