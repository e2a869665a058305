//! Tests mapping files by the rows that messages give with them.
//!
//! A brief row such as `0 a=1` is its seconds after noon and its fields. 1777636800 is that noon,
//! and messages arrive at second 9.

use crate::mqtt::testing::TestSubscriber;

/// Returns the contents of the Markdown code blocks that begin with `fence`.
fn blocks<'a>(text: &'a str, fence: &'a str) -> impl Iterator<Item = &'a str> {
    text.split(fence).skip(1).map(|rest| rest.split_once("```").unwrap().0)
}

#[test]
fn the_mappings_of_the_guide_give_the_rows_that_it_shows() {
    let page = concat!(env!("CARGO_MANIFEST_DIR"), "/../../docs/guides/mqtt.md");
    let page = std::fs::read_to_string(page).unwrap();
    let section = page.split("\n## ").find(|section| section.starts_with("Map each")).unwrap();
    let entries: Vec<_> = blocks(section, "```yaml\ntopics:\n").collect();
    let examples: Vec<_> =
        blocks(section, "```text\n").flat_map(|block| block.split("\n\n")).collect();
    assert_eq!((entries.len(), examples.len()), (5, 7));

    // An example is a topic and a payload, followed by a line `=> ROW` for each row.
    for example in examples {
        let mut subscriber =
            TestSubscriber::with_mapping(&format!("topics:\n{}", entries.concat())).unwrap();
        let mut parts = example.trim().split("\n=> ");
        let (topic, payload) = parts.next().unwrap().split_once(' ').unwrap();
        let rows: Vec<_> =
            subscriber.rows(topic, payload).iter().map(ToString::to_string).collect();
        assert_eq!(rows, parts.collect::<Vec<_>>());
        assert_eq!(subscriber.count("unclear_layouts"), 0, "{topic}");
    }
}

#[test]
fn a_mistake_has_its_place_and_a_remedy() {
    for (entry, words) in [
        ("{topic: a, zoen: UTC}", "did you mean `zone`"),
        ("{topic: a, zone: Mars}", "Europe/Berlin"),
        ("{table: a}", "has no `topic`"),
        ("{topic: a/#/b}", "last level"),
        ("{topic: a, lists: {b: row}}", "did you mean `rows`"),
        ("{topic: a, quality: {good: 1}}", "needs `member`"),
    ] {
        let error =
            TestSubscriber::with_mapping(&format!("topics:\n- {entry}")).err().unwrap().to_string();
        assert!(error.contains(":2:") && error.contains(words), "{error}");
    }
}

#[test]
fn settings_settle_what_is_unclear() {
    for (settings, payload, expected) in [
        ("lists: {.: {name: n, value: x}}", r#"{"n": "flow", "x": 2}"#, "9 flow=2"),
        ("quality: {member: e, good: 0}", r#"{"a": 1, "e": 7}"#, "9 a_bad=1 a_quality=7 e=7"),
        ("quality: {member: e, good: 0}", "m a=1i,e=7i", "9 e=7 a_bad=1 a_quality=7"),
        ("quality: {member: q, good: 0}", r#"[{"id": "a", "v": 1, "q": 0}]"#, "9 a=1"),
        (
            "tags: d, lists: {.: signals}",
            r#"{"ts": 1777636801, "d": "x", "a": {"v": 1, "ts": 1777636800}, "b": 2}"#,
            "0 a=1 | 1 b=2",
        ),
        ("quality: none", r#"{"v": 1, "q": 0}"#, "9 v=1 q=0"),
        ("time: none", r#"{"ts": 1777636800}"#, "9 ts=1777636800"),
        (
            "same_time: replace",
            r#"[{"ts": 1777636800, "a": 1}, {"ts": 1777636800, "a": 2}]"#,
            "0 a=1 | 0 a=2",
        ),
    ] {
        let mut subscriber =
            TestSubscriber::with_mapping(&format!("topics: [{{topic: a, {settings}}}]")).unwrap();
        assert_eq!(subscriber.brief("a", payload), expected, "{settings}");
    }
}

#[test]
fn a_zone_applies_to_its_topics_also_in_the_hour_that_repeats() {
    let mut subscriber =
        TestSubscriber::with_mapping("topics: [{topic: a/+, zone: Europe/Oslo}]").unwrap();
    let payload = r#"{"time": "2026-10-25T02:30:00", "v": 1}"#;
    for time in ["2026-10-25T00:30:00Z", "2026-10-25T01:30:00Z"] {
        subscriber.now = time.parse::<jiff::Timestamp>().unwrap().as_nanosecond() as i64;
        assert_eq!(
            subscriber.rows("a/x", payload)[0].to_string(),
            format!("{time} a,topic=a/x v=1")
        );
    }
    assert_eq!(subscriber.rows("b", payload)[0].time, "2026-10-25T02:30:00Z");
}

#[test]
fn a_tag_is_read_from_an_object_that_is_skipped() {
    let mapping = "topics: [{topic: a, tags: {device: ids.name}, lists: {ids: skip}}]";
    let rows = TestSubscriber::with_mapping(mapping)
        .unwrap()
        .rows("a", r#"{"ids": {"name": "p", "eui": 7}, "v": 1}"#);
    assert_eq!(rows[0].to_string(), "2026-05-01T12:00:09Z a,device=p v=1");
}
