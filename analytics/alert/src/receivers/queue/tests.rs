use std::time::Duration;

use jiff::tz::TimeZone;
use serde_json::{Value, json};

use super::*;
use crate::alert::Alert;

fn alert(rule: &str, point: &str, ends: Option<i64>) -> Notification {
    let labels = [("alertname", rule), ("point", point)];
    let labels = labels.map(|(name, value)| (name.to_owned(), value.to_owned()));
    Alert { labels: labels.into(), ends, ..Alert::default() }.into()
}

fn queue_of(changes: impl IntoIterator<Item = Notification>) -> ChangeQueue {
    let context = MessageContext { dashboard: String::new(), zone: TimeZone::UTC };
    let mut queue = ChangeQueue::new(MessageFormat::Webhook, context, Pauses::default());
    queue.push(Lane::Shared, changes.into_iter().collect());
    queue
}

/// Saves the queue, and takes its next request.
fn next_at(queue: &mut ChangeQueue, now: Instant) -> Option<Value> {
    queue.release(queue.version);
    queue.next(now).map(|body| serde_json::from_slice(&body).unwrap())
}

fn next(queue: &mut ChangeQueue) -> Value {
    next_at(queue, Instant::now()).expect("something waits")
}

fn words(request: &Value) -> Vec<(String, String)> {
    let text = |value: &Value| value.as_str().unwrap().to_owned();
    let alerts = request["alerts"].as_array().unwrap().iter();
    alerts.map(|alert| (text(&alert["labels"]["point"]), text(&alert["status"]))).collect()
}

#[test]
fn changes_go_in_order_and_alike_ones_together() {
    let mut queue = queue_of([
        alert("hot", "p1", None),
        alert("hot", "p2", None),
        alert("hot", "p1", Some(1_500_000_000)),
        alert("odd", "p1", None),
    ]);
    let first = next(&mut queue);
    assert_eq!(first["status"], "firing");
    assert_eq!(first["commonLabels"], json!({"alertname": "hot"}));
    assert_eq!(first["alerts"].as_array().map(Vec::len), Some(2));
    // Not acknowledged yet: the same request again.
    assert_eq!(next(&mut queue), first);
    queue.acknowledge(true, Instant::now());
    let second = next(&mut queue);
    assert_eq!(second["status"], "firing", "p2 still does");
    assert_eq!(
        (&second["alerts"][0]["status"], &second["alerts"][0]["endsAt"]),
        (&json!("resolved"), &json!("1970-01-01T00:00:01.5Z"))
    );
    queue.acknowledge(true, Instant::now());
    assert_eq!(next(&mut queue)["groupLabels"]["alertname"], "odd");
}

#[test]
fn nothing_is_sent_before_it_and_the_last_delivery_of_its_alert_are_saved() {
    let now = Instant::now();
    let mut queue = queue_of([alert("hot", "p1", None), alert("hot", "p1", Some(1))]);
    assert!(queue.next(now).is_none());
    next(&mut queue);
    queue.acknowledge(true, now);
    assert!(queue.next(now).is_none());

    queue.push(Lane::Own, vec![alert("Test", "", None)]);
    assert!(queue.next(now).is_some());
    queue.acknowledge(true, now);
    assert_eq!(next(&mut queue)["status"], "resolved");
}

#[test]
fn a_change_that_is_always_rejected_waits_without_holding_up_the_others() {
    let mut queue = queue_of((0..20).map(|point| alert("hot", &format!("p{point}"), None)));
    let mut now = Instant::now();
    let mut delivered = Vec::new();
    for _ in 0..40 {
        let words = words(&next_at(&mut queue, now).unwrap());
        let is_accepted = words.iter().all(|(point, _)| point != "p7");
        queue.acknowledge(is_accepted, now);
        if is_accepted {
            delivered.extend(words);
        } else {
            assert!(next_at(&mut queue, now).is_none(), "a pause follows");
            now += Duration::from_secs(61);
        }
    }
    assert_eq!((delivered.len(), queue.counts()), (19, (1, 0)));

    next_at(&mut queue, now).unwrap();
    queue.acknowledge(false, now);
    queue.push(Lane::Shared, vec![alert("hot", "p7", Some(1)), alert("hot", "new", None)]);
    assert_eq!(words(&next_at(&mut queue, now).unwrap()), [("new".into(), "firing".into())]);
}

#[test]
fn a_full_queue_drops_only_what_is_outdated_and_says_how_much() {
    // The receiver has heard that `known` fires. It is away while all alerts flap.
    let mut queue = queue_of([alert("hot", "known", None)]);
    let mut last_words = BTreeMap::from_iter(words(&next(&mut queue)));
    queue.acknowledge(true, Instant::now());
    let mut changes = vec![
        alert("hot", "known", Some(1)),
        alert("hot", "known", None),
        alert("hot", "known", Some(2)),
    ];
    for point in 0..3 * MAX_QUEUED_ALERTS {
        let point = format!("p{point}");
        changes.push(alert("hot", &point, None));
        if !point.ends_with('0') {
            changes.push(alert("hot", &point, Some(1)));
        }
    }
    for change in changes {
        queue.push(Lane::Shared, vec![change]);
    }
    let (waiting, dropped) = queue.counts();
    assert!(waiting <= MAX_QUEUED_ALERTS, "{waiting}");
    assert_eq!(next(&mut queue)["truncatedAlerts"], dropped);

    while let Some(request) = next_at(&mut queue, Instant::now()) {
        last_words.extend(words(&request));
        queue.acknowledge(true, Instant::now());
    }
    last_words.retain(|_, status| status == "firing");
    assert_eq!(last_words.len(), 3 * MAX_QUEUED_ALERTS / 10);
    assert!(last_words.keys().all(|point| point.ends_with('0')), "{last_words:?}");
}

#[test]
fn firing_alerts_are_never_dropped_and_reminders_do_not_pile_up() {
    let firing =
        || (0..MAX_QUEUED_ALERTS + 9).map(|point| alert("hot", &format!("p{point}"), None));
    let mut queue = queue_of(firing());
    queue.push(
        Lane::Shared,
        firing().map(|alert| Notification { is_reminder: true, ..alert }).collect(),
    );
    assert_eq!(queue.counts(), (MAX_QUEUED_ALERTS + 9, 0));
}
