//! A recorder as the node `/rosbag2_recorder`, with the services of `ros2 bag record`.

use tidewire_bus::Participant;
use tidewire_capture::{PauseSwitch, Recorder};
use tidewire_ros::Node;
use tidewire_ros::rosbag2::{Reply, Request, Services};

pub struct RecorderServices {
    /// The recorder appears in the ROS 2 graph until this is dropped.
    _node: Node,
    services: Services,
}

impl RecorderServices {
    pub fn offer(participant: &Participant, takes_snapshots: bool) -> std::io::Result<Self> {
        let services = Services::of_recorder(participant, takes_snapshots);
        let node = Node::start_all(participant, vec![services.node()])?;
        Ok(Self { _node: node, services })
    }

    /// Executes and answers the calls that have arrived.
    pub fn answer(&mut self, recorder: &Recorder, pause: &PauseSwitch) {
        for call in self.services.take() {
            let reply = execute(call.request, recorder, pause);
            self.services.reply(call, reply);
        }
    }
}

fn execute(request: Request, recorder: &Recorder, pause: &PauseSwitch) -> Reply {
    match request {
        Request::Pause => pause.set(true),
        Request::Resume => pause.set(false),
        Request::TogglePaused => pause.toggle(),
        Request::IsPaused => return Reply::Bool(pause.is_paused()),
        Request::Snapshot => {
            recorder.snapshot();
            return Reply::Bool(true);
        }
        // Only a player offers the other services.
        _ => {}
    }
    Reply::Empty
}
