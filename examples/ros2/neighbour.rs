//! A neighbour of ROS 2 nodes, without ROS: it shouts on `/echo` what it hears on `/chatter`. `neighbour`
//!
//! Beside it: `ros2 run demo_nodes_cpp talker`, and `ros2 topic echo /echo`.

use anyhow::Context;
use tidewire_bus::{Participant, RawTopic, now_ns, qos::Qos};
use tidewire_idl::{Codec, Encoding, Value};

#[tokio::main]
async fn main() -> anyhow::Result<()> {
    let bus = Participant::builder().name("neighbour").build()?;
    let string = tidewire_types::registry().get("std_msgs/msg/String").context("it is shipped")?;
    let codec = Codec::new(&string)?;
    // ROS 2 puts `rt` before the names of its topics.
    let topic = |name| RawTopic::new(format!("rt{name}"), &string.name, false);
    let echo = bus.raw_writer_of(&topic("/echo"), &string, &Qos::reliable())?;
    let chatter = bus.raw_reader_of(&topic("/chatter"), &string, &Qos::sensor_data())?;
    let mut interrupted = std::pin::pin!(tokio::signal::ctrl_c());
    loop {
        let heard = tokio::select! {
            heard = chatter.recv() => heard?,
            _ = &mut interrupted => return Ok(()),
        };
        let heard = codec.decode(&heard.payload)?;
        let text = heard.get("data").and_then(Value::as_str).unwrap_or_default();
        let shout = Value::Struct(vec![("data".into(), Value::String(text.to_uppercase()))]);
        echo.write(&codec.encode(&shout, Encoding::default())?, now_ns(), None)?;
    }
}
