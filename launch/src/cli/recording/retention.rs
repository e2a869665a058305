//! The options that say what a recording keeps.

use crate::base::error::Usage;
use crate::kinds::shared::retention::{Ages, Room, Size};
use crate::kinds::shared::rollup::Rollups;
use crate::kinds::shared::tier::Tier;

/// What may go, and when. A node takes the same texts as its parameters.
#[derive(Clone, Debug, Default, clap::Args)]
#[command(next_help_heading = "Retention")]
pub struct Retention {
    /// Let go of what is older: 30d, or cpu*=7d for some topics and tables; may be given again, the first that fits counts [default: keep all]
    #[arg(long, value_name = "[TABLES=]AGE")]
    pub keep: Vec<String>,
    /// Let the oldest go when the recording takes more on disk, e.g. 100GB
    #[arg(long, value_name = "SIZE")]
    pub max_size: Option<String>,
    /// Let the oldest go when less is free on the disk: 10% or 5GB
    #[arg(long, value_name = "SIZE")]
    pub min_free: Option<String>,
    /// Keep count, least, greatest, mean, sum, first and last value of each window: cpu*=1m:5y; may be given again
    #[arg(long, value_name = "[TABLES=]EVERY[:AGE]")]
    pub rollup: Vec<String>,
    /// Move what is older to a folder or bucket, as Parquet that queries go on reading: s3://plant/line1=30d
    #[arg(long, value_name = "PLACE=AGE")]
    pub tier: Option<String>,
}

impl Retention {
    /// Says which option is wrong.
    pub fn check(&self) -> Result<(), Usage> {
        let wrong = |option: &str| {
            let option = option.to_owned();
            move |what: String| Usage(format!("--{option}: {what}"))
        };
        Ages::try_from(self.keep.clone()).map_err(wrong("keep"))?;
        self.max_size.clone().map(Size::try_from).transpose().map_err(wrong("max-size"))?;
        self.min_free.clone().map(Room::try_from).transpose().map_err(wrong("min-free"))?;
        let rollups = self.rollup.iter().map(|text| text.as_str().into()).collect::<Vec<_>>();
        Rollups::try_from(rollups).map_err(wrong("rollup"))?;
        self.tier.clone().map(Tier::try_from).transpose().map_err(wrong("tier"))?;
        Ok(())
    }
}
