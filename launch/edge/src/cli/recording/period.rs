//! The options `--from`, `--to` and `--order`, which select a time range of a recording.
//!
//! A sample has two timestamps: the writer's (source) and the recorder's (reception).

use tidewire_store::Order;

use crate::base::time::TimeRange;

#[derive(Clone, Debug, Default, clap::Args)]
pub struct Period {
    #[command(flatten)]
    pub range: TimeRange,
    /// The timestamp that orders samples [default: reception for topics of ROS 2, else source; rows of a table file always use source]
    #[arg(long, value_name = "TIME", value_parser = ["source", "reception"])]
    pub order: Option<String>,
}

impl Period {
    /// The order that the user has asked for, if any. The parser admits only these two names.
    pub fn order(&self) -> Option<Order> {
        self.order
            .as_deref()
            .map(|name| if name == "source" { Order::Source } else { Order::Reception })
    }
}
