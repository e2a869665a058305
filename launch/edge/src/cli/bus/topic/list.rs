//! `tidewire topic list`: lists the topics of a domain, once or, with `--watch`, at every change.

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
    let mut participant = args.bus.participant("topic-list")?;
    let registry = args.bus.registry()?;
    let stop = Stop::at_keyboard()?;
    if args.watch {
        Activity::new(format!("watching the topics of domain {}", args.bus.domain)).announce();
        return discovery::redraw_until_stopped(&stop, || {
            participant.follow_network();
            let mut topics = discovery::sorted_topics(&participant);
            topics.retain(|topic| args.names.lists(topic));
            if json {
                json_line(args, &topics, &registry)
            } else {
                Ok(table_text(args, &topics, &registry))
            }
        });
    }

    let mut topics = discovery::wait_for_topics(&participant, args.timeout, &stop);
    topics.retain(|topic| args.names.lists(topic));
    if json {
        return output::json(&to_json(args, &topics, &registry));
    }
    output::print(&table_text(args, &topics, &registry));
    Ok(())
}

fn to_json(args: &Args, topics: &[TopicInfo], registry: &TypeRegistry) -> Vec<Value> {
    let value = |topic: &TopicInfo| {
        json!({
            "topic": args.names.topic(&topic.name),
            "type": args.names.ty(&topic.type_name),
            "keyed": topic.keyed,
            "type_known": registry.get(&topic.type_name).is_some(),
            "writers": topic.writers.len(),
            "readers": topic.readers.len(),
        })
    };
    topics.iter().map(value).collect()
}

/// The list as one line of JSON, so that `--watch` prints a line for each change.
fn json_line(args: &Args, topics: &[TopicInfo], registry: &TypeRegistry) -> anyhow::Result<String> {
    Ok(serde_json::to_string(&to_json(args, topics, registry))? + "\n")
}

fn table_text(args: &Args, topics: &[TopicInfo], registry: &TypeRegistry) -> String {
    if topics.is_empty() {
        return format!(
            "no topics in domain {}; `--domain N` selects another one\n",
            args.bus.domain
        );
    }
    let rows = topics.iter().map(|topic| {
        let note = if registry.get(&topic.type_name).is_some() { "" } else { "unknown type" };
        vec![
            args.names.topic(&topic.name),
            args.names.ty(&topic.type_name),
            topic.writers.len().to_string(),
            topic.readers.len().to_string(),
            note.to_owned(),
        ]
    });
    output::table(&["TOPIC", "TYPE", ">WRITERS", ">READERS", ""], rows)
}
