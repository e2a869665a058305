//! The options of `tidewire export`, and the part of a recording that they select.

use std::path::PathBuf;

use tidewire_edge::cli::recording::period::Period;
use tidewire_qos::names::matches;
use tidewire_store::StoreReader;
use tidewire_tiers::TIERS;

use super::encode::Format;

#[derive(Clone, Debug, clap::Args)]
#[command(after_help = "Examples:\n  tidewire export -d run1 -o run1.mcap\n  \
                  tidewire export -d run1 -o arm.mcap --topic imu --topic '/arm/*'\n  \
                  tidewire export -d run1 -o incident --bag --from 2026-11-22T10:00:00Z --to 2026-11-22T10:05:00Z\n  \
                  tidewire export -d run1 -o tank.parquet --table tank\n  \
                  tidewire export -d run1 -o - --table tank --format jsonl\n  \
                  tidewire export -d run1 -o all --format parquet\n  \
                  tidewire export -d run1 -o high.csv --sql 'SELECT time, level FROM tank WHERE level > 4'\n\n\
                  Foxglove, Lichtblick, Rerun and `ros2 bag` open MCAP files; pandas, DuckDB and Excel the others.")]
pub struct Args {
    /// Folder of the recording, or a file that can be imported
    #[arg(short, long, value_name = "DIR")]
    pub dir: PathBuf,
    /// The file to write. Its extension selects the format: .mcap, .rrd, .parquet, .arrow, .csv, .json, .jsonl or .lp; `-`: standard output
    #[arg(short, long, value_name = "FILE")]
    pub output: PathBuf,
    /// Only this topic or table, or those that match a pattern such as '/arm/*' (repeatable)
    #[arg(long, visible_alias = "table", value_name = "TOPIC")]
    pub topic: Vec<String>,
    /// Only the samples and rows of this robot, whose collection points are NAME or NAME/…
    #[arg(long, value_name = "NAME", conflicts_with = "sql")]
    pub robot: Option<String>,
    /// Write the result of this SQL query
    #[arg(long, value_name = "STATEMENT", conflicts_with_all = ["topic", "from", "to", "order"])]
    pub sql: Option<String>,
    /// Write each topic and table to a file of its own, in the folder that --output names; with `-o -`, the format of the one table
    #[arg(long, value_enum)]
    pub format: Option<Format>,
    /// Write a ROS 2 bag: --output names a new folder for an MCAP file and metadata.yaml
    #[arg(long, conflicts_with_all = ["sql", "format"])]
    pub bag: bool,
    #[command(flatten)]
    pub period: Period,
}

impl Args {
    /// Opens the recording, in the order of `--order` or else the usual one for the selected
    /// topics.
    pub fn open_recording(&self) -> anyhow::Result<StoreReader> {
        tidewire_edge::base::shards::warn_if_share(&self.dir);
        let mut reader = StoreReader::open_tiered(&self.dir, TIERS)?;
        let usual = || reader.usual_order(|topic| self.selects(topic));
        reader.set_order(self.period.order().unwrap_or_else(usual));
        Ok(reader)
    }

    pub fn selects(&self, topic: &str) -> bool {
        self.topic.is_empty() || self.topic.iter().any(|pattern| matches(pattern, topic))
    }
}
