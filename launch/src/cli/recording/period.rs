//! The options that select a time range of a recording.

use tidewire_store::Order;

use crate::base::Usage;
use crate::base::time::instant;

#[derive(Clone, Debug, Default, clap::Args)]
pub struct Period {
    /// Begin at this time, such as 2026-11-22T10:00:00Z, or 10m for 10 minutes ago
    #[arg(long, value_name = "TIME")]
    pub from: Option<String>,
    /// End before this time
    #[arg(long, value_name = "TIME")]
    pub to: Option<String>,
    /// The timestamp that orders samples [default: reception for topics of ROS 2, else source; rows of a table file always use source]
    #[arg(long, value_name = "TIME", value_parser = ["source", "reception"])]
    pub order: Option<String>,
}

impl Period {
    /// The inclusive start and the exclusive end, in ns since the Unix epoch.
    pub fn times(&self) -> anyhow::Result<(Option<i64>, Option<i64>)> {
        let (from, to) = (
            self.from.as_deref().map(instant).transpose()?,
            self.to.as_deref().map(instant).transpose()?,
        );
        if from.zip(to).is_some_and(|(from, to)| from >= to) {
            return Err(Usage("--to is not after --from".into()).into());
        }
        Ok((from, to))
    }

    pub fn order(&self) -> Option<Order> {
        self.order
            .as_deref()
            .map(|it| if it == "source" { Order::Source } else { Order::Reception })
    }
}
