//! Live mode: sends samples as they reach the disk.

use std::collections::BTreeMap;
use std::time::Duration;

use tidewire_store::{FeedEvent, Store};

use super::protocol;
use super::session::{Change, End, Session, open};

/// How often the client's requests are polled.
const POLL_INTERVAL: Duration = Duration::from_millis(20);

pub(super) fn run(store: &Store, session: &mut Session) -> Result<(), End> {
    let feed = store.subscribe();
    session.send(protocol::server_info(None))?;
    let mut known = 0;
    loop {
        // A topic is listed before its first sample, with its latest type.
        let new = store.topics_from(known);
        known += new.len();
        let latest: BTreeMap<_, _> =
            new.iter().filter(|it| session.shows(it)).map(|it| (&it.name, it)).collect();
        session.advertise(latest.into_values())?;
        while let Some(change) = session.receive(Duration::ZERO)? {
            if let Change::Subscriptions(mut new) = change {
                new.retain(|meta| meta.is_latched());
                if !new.is_empty() {
                    session.deliver_latest(&open(store)?, &new, (i64::MAX, i64::MAX))?;
                }
            }
        }
        for news in feed.next(POLL_INTERVAL).iter().flat_map(|news| news.iter()) {
            if let FeedEvent::Sample(meta, sample) = news {
                session.advertise([meta])?;
                session.deliver(&meta.name, sample.info.reception_time, sample)?;
            }
        }
        if feed.take_lost() > 0 && !session.subscribed().is_empty() {
            session
                .send(protocol::warning("the connection is too slow: messages were left out"))?;
        }
    }
}
