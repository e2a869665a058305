//! In-memory bridges of release 0.1 speak another protocol. Both sides report that they have to be upgraded.

use std::collections::BTreeSet;
use std::sync::Arc;

use parking_lot::Mutex;
use zenoh::Wait;
use zenoh::sample::{Sample, SampleKind};

use crate::Error;
use crate::context::Context;
use crate::wire::{feed_topic_of, key_of};

/// They log that this header is of another release, and that all sites should run the same.
const UNKNOWN_HEADER: &str = r#"{"v":2}"#;

const ACTIVITY: &str = "nothing is forwarded";

#[derive(Default)]
struct Notices {
    /// The sites whose bridges are outdated.
    sites: BTreeSet<String>,
    /// Topics that such a bridge sends, and so does not filter out, and that have had no notice yet.
    their_topics: Vec<String>,
    /// How many of the store's feeds have had a notice.
    own_feeds: usize,
}

pub struct OutdatedBridges {
    context: Arc<Context>,
    session: zenoh::Session,
    notices: Arc<Mutex<Notices>>,
}

impl OutdatedBridges {
    pub fn watch(context: &Arc<Context>, session: &zenoh::Session) -> Result<Self, Error> {
        let notices = Arc::<Mutex<Notices>>::default();
        for key in ["tidewire/*/@here/*", "tidewire/*/@bridge", "tidewire/*/@feed/*/**"] {
            let context = context.clone();
            let notices = notices.clone();
            let on_token = move |token: Sample| notices.lock().see(&token, &context);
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
        let feeds = store.feeds_from(notices.own_feeds);
        notices.own_feeds += feeds.len();
        let mut topics = std::mem::take(&mut notices.their_topics);
        drop(notices);
        topics.extend(feeds.iter().filter(|it| it.is_own).map(|it| it.meta.topic.name.clone()));
        for topic in topics {
            let put = self.session.put(key_of(&store.site, &topic), Vec::new());
            if let Err(error) = put.attachment(UNKNOWN_HEADER).wait() {
                tracing::debug!(topic, %error, "an outdated bridge could not be notified");
            }
        }
    }
}

impl Notices {
    fn see(&mut self, token: &Sample, context: &Context) {
        let key = token.key_expr().as_str();
        let is_there = token.kind() == SampleKind::Put;
        if let Some(topic) = feed_topic_of(key) {
            self.their_topics.extend(is_there.then_some(topic));
            return;
        }
        let Some(site) = key.split('/').nth(1) else { return };
        if is_there {
            self.sites.insert(site.to_owned());
            self.own_feeds = 0;
        } else {
            self.sites.remove(site);
        }
        let outcome = self.sites.first().map_or(Ok(()), |site| {
            Err(format!(
                "site {site:?} runs an in-memory bridge of an earlier release: upgrade it, or give it --durable"
            ))
        });
        context.note(ACTIVITY, outcome);
    }
}
