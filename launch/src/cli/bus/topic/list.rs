use std::time::Duration;

use serde_json::{Value, json};
use tidewire_bus::TopicInfo;
use tidewire_idl::TypeRegistry;

use super::discovery;
use crate::base::{Activity, Bus, Stop, output, time};
use crate::cli::bus::ros::Names;

#[derive(Debug, clap::Args)]
pub struct Args {
    /// Maximum time for discovery
    #[arg(long, value_name = "TIME", value_parser = time::duration, default_value = "3s")]
    pub timeout: Duration,
    /// Update the list until Ctrl-C
    #[arg(short, long, conflicts_with = "timeout")]
    pub watch: bool,
    #[command(flatten)]
    pub names: Names,
    #[command(flatten)]
    pub bus: Bus,
}

pub fn run(args: &Args, json: bool) -> anyhow::Result<()> {
    let participant = args.bus.participant("topic-list")?;
    let registry = args.bus.registry()?;
    let stop = Stop::at_keyboard()?;
    if args.watch {
        Activity::new(format!("watching the topics of domain {}", args.bus.domain)).announce();
        return discovery::redrawn(&stop, || {
            let mut topics = discovery::sorted(&participant);
            topics.retain(|topic| args.names.lists(topic));
            if json { lines(args, &topics, &registry) } else { Ok(text(args, &topics, &registry)) }
        });
    }
    let mut topics = discovery::settled(&participant, args.timeout, &stop);
    topics.retain(|topic| args.names.lists(topic));
    if json {
        return output::json(&values(args, &topics, &registry));
    }
    output::print(&text(args, &topics, &registry));
    Ok(())
}

fn values(args: &Args, topics: &[TopicInfo], registry: &TypeRegistry) -> Vec<Value> {
    let value = |t: &TopicInfo| {
        json!({
            "topic": args.names.topic(&t.name),
            "type": args.names.ty(&t.type_name),
            "keyed": t.keyed,
            "type_known": registry.get(&t.type_name).is_some(),
            "writers": t.writers.len(),
            "readers": t.readers.len(),
        })
    };
    topics.iter().map(value).collect()
}

/// The list as one line.
fn lines(args: &Args, topics: &[TopicInfo], registry: &TypeRegistry) -> anyhow::Result<String> {
    Ok(serde_json::to_string(&values(args, topics, registry))? + "\n")
}

fn text(args: &Args, topics: &[TopicInfo], registry: &TypeRegistry) -> String {
    if topics.is_empty() {
        return format!(
            "no topics in domain {}; `--domain N` selects another one\n",
            args.bus.domain
        );
    }
    let rows = topics.iter().map(|t| {
        let known = if registry.get(&t.type_name).is_some() { "" } else { "unknown type" };
        vec![
            args.names.topic(&t.name),
            args.names.ty(&t.type_name),
            t.writers.len().to_string(),
            t.readers.len().to_string(),
            known.to_owned(),
        ]
    });
    output::table(&["TOPIC", "TYPE", ">WRITERS", ">READERS", ""], rows)
}
