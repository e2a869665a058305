//! A recorder as the node `/rosbag2_recorder`, with the services of `ros2 bag record`.

use std::thread::JoinHandle;
use std::time::Duration;

use tidewire_bus::Participant;
use tidewire_capture::{PauseSwitch, StatsHandle};
use tidewire_ros::Node;
use tidewire_ros::rosbag2::{Reply, Request, Services};

use crate::base::Stop;

/// A call wakes the thread, but the deadline of a reply that waits for its caller does not.
const MAX_SLEEP: Duration = Duration::from_secs(1);

/// Answers calls on a thread of its own, until it is dropped.
pub struct RecorderServices {
    stop: Stop,
    thread: Option<JoinHandle<()>>,
}

impl RecorderServices {
    pub fn offer(
        participant: &Participant,
        takes_snapshots: bool,
        recorder: StatsHandle,
        pause: PauseSwitch,
    ) -> std::io::Result<Self> {
        let stop = Stop::default();
        let offer = ServiceOffer::new(participant, takes_snapshots, &stop)?;
        let thread = std::thread::Builder::new().name("services".into()).spawn({
            let participant = participant.clone();
            let stop = stop.clone();
            move || answer(offer, participant, &recorder, &pause, &stop)
        })?;
        Ok(Self { stop, thread: Some(thread) })
    }
}

impl Drop for RecorderServices {
    fn drop(&mut self) {
        self.stop.set();
        if let Some(thread) = self.thread.take() {
            let _ = thread.join();
        }
    }
}

/// The services on one participant.
struct ServiceOffer {
    services: Services,
    takes_snapshots: bool,
    /// The recorder appears in the ROS 2 graph until this is dropped.
    _node: Node,
}

impl ServiceOffer {
    fn new(participant: &Participant, takes_snapshots: bool, stop: &Stop) -> std::io::Result<Self> {
        let services = Services::of_recorder(participant, takes_snapshots);
        let node = Node::start_all(participant, vec![services.node()])?;
        stop.also_wake(participant.waker());
        Ok(Self { services, takes_snapshots, _node: node })
    }
}

fn answer(
    mut offer: ServiceOffer,
    mut participant: Participant,
    recorder: &StatsHandle,
    pause: &PauseSwitch,
    stop: &Stop,
) {
    loop {
        if participant.follow_successor() {
            match ServiceOffer::new(&participant, offer.takes_snapshots, stop) {
                Ok(moved) => offer = moved,
                Err(error) => tracing::warn!(%error, "the new network gets no services of ROS 2"),
            }
        }
        let epoch = participant.epoch();
        if stop.is_set() {
            return;
        }
        for call in offer.services.take() {
            let reply = execute(call.request, recorder, pause);
            offer.services.reply(call, reply);
        }
        participant.doze(epoch, MAX_SLEEP);
    }
}

fn execute(request: Request, recorder: &StatsHandle, pause: &PauseSwitch) -> Reply {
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
