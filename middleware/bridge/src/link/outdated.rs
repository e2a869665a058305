//! Detects in-memory bridges of release 0.1, which speak another protocol, and makes both sides
//! report that they have to be upgraded.
//!
//! Such a bridge is recognised by its liveliness tokens on zenoh. This side reports it in the
//! status. The other side gets a *notice*: an empty sample with a header that it cannot read.

use std::collections::BTreeSet;
use std::sync::Arc;

use parking_lot::Mutex;
use zenoh::Wait;
use zenoh::sample::{Sample, SampleKind};

use crate::Error;
use crate::context::BridgeContext;
use crate::wire::{feed_topic_of, key_of};

/// An outdated bridge logs that this header is of another release, and that all sites should run
/// the same.
const UNKNOWN_HEADER: &str = r#"{"v":2}"#;

const ACTIVITY: &str = "nothing is forwarded";

/// The tokens with which an outdated bridge announces itself and its topics.
const TOKEN_KEYS: [&str; 3] = ["tidewire/*/@here/*", "tidewire/*/@bridge", "tidewire/*/@feed/*/**"];

#[derive(Debug, thiserror::Error)]
#[error(
    "site {0:?} runs an in-memory bridge of an earlier release: upgrade it, or give it --durable"
)]
struct OutdatedSite(String);

#[derive(Default)]
struct Notices {
    /// The sites whose bridges are outdated.
    sites: BTreeSet<String>,
    /// Topics of outdated bridges that have had no notice yet. A bridge that sends a topic does not
    /// filter it out.
    their_topics: Vec<String>,
    /// How many of the store's feeds have had a notice.
    notified_feeds: usize,
}

pub struct OutdatedBridges {
    context: Arc<BridgeContext>,
    session: zenoh::Session,
    notices: Arc<Mutex<Notices>>,
}

impl OutdatedBridges {
    pub fn watch(context: &Arc<BridgeContext>, session: &zenoh::Session) -> Result<Self, Error> {
        let notices = Arc::<Mutex<Notices>>::default();
        for key in TOKEN_KEYS {
            let context = context.clone();
            let notices = notices.clone();
            let on_token = move |token: Sample| notices.lock().on_token(&token, &context);
            let tokens = session.liveliness().declare_subscriber(key).history(true);
            tokens.callback(on_token).background().wait()?;
        }
        Ok(Self { context: context.clone(), session: session.clone(), notices })
    }

    /// Puts one notice on each topic, since it is not known which ones an outdated bridge takes.
    pub fn notify(&self) {
        let store = &self.context.store;
        let mut notices = self.notices.lock();
        if notices.sites.is_empty() {
            return;
        }

        let feeds = store.feeds_from(notices.notified_feeds);
        notices.notified_feeds += feeds.len();
        let mut topics = std::mem::take(&mut notices.their_topics);
        drop(notices);

        let own_feeds = feeds.iter().filter(|feed| feed.is_own);
        topics.extend(own_feeds.map(|feed| feed.meta.topic.name.clone()));
        for topic in topics {
            let put = self.session.put(key_of(&store.site, &topic), Vec::new());
            if let Err(error) = put.attachment(UNKNOWN_HEADER).wait() {
                tracing::debug!(topic, %error, "an outdated bridge could not be notified");
            }
        }
    }
}

impl Notices {
    fn on_token(&mut self, token: &Sample, context: &BridgeContext) {
        let key = token.key_expr().as_str();
        let is_alive = token.kind() == SampleKind::Put;
        if let Some(topic) = feed_topic_of(key) {
            if is_alive {
                self.their_topics.push(topic);
            }
            return;
        }

        let Some(site) = key.split('/').nth(1) else { return };
        if is_alive {
            self.sites.insert(site.to_owned());
            // The new bridge has missed the earlier notices.
            self.notified_feeds = 0;
        } else {
            self.sites.remove(site);
        }

        let outcome = match self.sites.first() {
            Some(site) => Err(OutdatedSite(site.clone())),
            None => Ok(()),
        };
        context.report(ACTIVITY, outcome);
    }
}
