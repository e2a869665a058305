//! Tests JSON layouts by the rows that they give.
//!
//! In a payload, `'` stands for `"`, and `@1` for the Unix time one second after noon. The expected
//! rows have `|` between them, and each is its seconds after noon and its fields: `0 a=1 | 1 b=2`.
//! Messages arrive at second 9, which is the time of rows without their own.

use std::collections::BTreeMap;

use serde_json::{Value as Json, json};

use crate::mqtt::payload::hashing::hash;
use crate::mqtt::testing::TestSubscriber;

/// Delivers a payload and returns its rows, both in the notation above.
fn send(subscriber: &mut TestSubscriber, payload: &str) -> String {
    subscriber.brief("a", payload.replace('@', "177763680").replace('\'', "\""))
}

/// Sends each payload to a new subscriber, and checks its rows and whether the layout was reported
/// as unclear.
fn check(is_unclear: bool, cases: &[(&str, &str)]) {
    for (payload, expected) in cases {
        let mut subscriber = TestSubscriber::with_filter("#");
        assert_eq!(send(&mut subscriber, payload), *expected, "{payload}");
        assert_eq!(subscriber.count("unclear_layouts") > 0, is_unclear, "{payload}");
    }
}

#[test]
fn named_values_become_signals() {
    check(
        false,
        &[
            ("[{'id':'a','value':1,'time':@0}, {'id':'b','value':'on','time':@0}]", "0 a=1 b=on"),
            (
                "{'ts':@1,'n':5,'tags':[{'name':'a','v':1,'unit':'l'}, {'name':'b','v':2,'t':@0}]}",
                "0 b=2 | 1 n=5 a=1 a.unit=l",
            ),
            ("{'values':[{'id':'a','v':1}],'alarms':[{'id':'a','v':2}]}", "9 a=1 alarms.a=2"),
            ("{'inputs':[{'id':1,'val':true}]}", "9 inputs.1=true"),
            ("{'n':1,'vals':[{'id':'n','val':2}]}", "9 n=1 vals.n=2"),
            ("[{'id':'a','v':1}, {'id':'a','v':1}]", "9 a=1 | 9.000000001 a=1"),
            ("[{'device':'p','tag':'a','v':1}, {'device':'q','tag':'a','v':1}]", "9 p.a=1 q.a=1"),
            ("{'phases':[{'name':'L2','volts':231}]}", "9 phases.L2.name=L2 phases.L2.volts=231"),
        ],
    );
}

#[test]
fn a_list_neither_repeats_nor_moves_the_values_beside_it() {
    check(
        false,
        &[
            (
                "{'ts':@5,'site':'x','kwh':2,'log':[{'ts':@0,'a':1}, {'ts':@1,'a':2}]}",
                "0 site=x a=1 | 1 site=x a=2 | 5 site=x kwh=2",
            ),
            ("{'ts':@5,'a':3,'log':[{'ts':@0,'a':1}]}", "0 log.a=1 | 5 a=3"),
            (
                "{'mm':2,'rxInfo':[{'gatewayId':'g','time':@0}]}",
                "9 mm=2 rxInfo.g.gatewayId=g rxInfo.g.time=1777636800",
            ),
        ],
    );
}

#[test]
fn what_is_unclear_is_kept_and_reported() {
    check(
        true,
        &[
            ("{'mm':2,'heard':[{'ts':3000000000}]}", "9 mm=2 heard.0.ts=3000000000"),
            ("{'l':[{'n':'a','x':1}]}", "9 l.0.n=a l.0.x=1"),
            ("{'a':{'v':1,'ts':@0}}", "9 a.v=1 a.ts=1777636800"),
            ("{'pm10':80,'quality':'bad'}", "9 pm10=80 quality=bad"),
            ("[{'id':'a','v':1,'q':7}]", "9 a=1 a_quality=7"),
            (
                "{'device':'p','ts':@0,'a':1} {'device':'q','ts':@0,'a':1}",
                "0 device=p a=1 | 0.000000001 device=q a=1",
            ),
        ],
    );
}

#[test]
fn a_bad_value_stays_out_of_its_column() {
    check(
        false,
        &[
            (
                "[{'id':'a','v':0,'q':false}, {'id':'b','v':1,'q':true}]",
                "9 a_bad=0 a_quality=false b=1",
            ),
            (
                "[{'id':'a','val':1,'qc':1}, {'id':'b','val':null,'qc':3}]",
                "9 a=1 a_quality=1 b_quality=null",
            ),
            ("[{'id':'a','quality':24}]", "9 a_quality=24"),
            ("{'value':0,'quality':'BAD'}", "9 value_bad=0 value_quality=BAD quality=BAD"),
            (
                "{'a':{'Value':0,'Status':2147483648}}",
                "9 a.Value_bad=0 a.Value_quality=2147483648 a.Status=2147483648",
            ),
            ("{'v':230,'p':5,'q':0}", "9 v=230 p=5 q=0"),
            ("{'value':1,'status':'error'}", "9 value=1 status=error"),
        ],
    );
}

#[test]
fn a_signal_that_is_sent_again_merges_with_itself() {
    let mut subscriber = TestSubscriber::with_filter("#");
    send(&mut subscriber, "[{'id':'a','v':1,'t':@0}, {'id':'b','v':2,'t':@0}]");
    for _ in 0..2 {
        let rows = send(&mut subscriber, "[{'id':'b','v':3,'t':@0}, {'id':'a','v':1,'t':@0}]");
        assert_eq!(rows, "0 a=1 | 0.000000001 b=3");
    }
}

/// Sends the messages in turn, and returns the number of unclear members. `+1` stands for 1 ns
/// after noon.
fn follow(settings: &str, steps: &[(&str, &str)]) -> u64 {
    let mapping = format!("topics: [{{topic: '{{site}}', table: a, {settings}}}]");
    let mut subscriber = TestSubscriber::with_mapping(&mapping).unwrap();
    for (step, (payload, expected)) in steps.iter().enumerate() {
        let rows = send(&mut subscriber, payload).replace("0.00000000", "+");
        assert_eq!(rows, *expected, "{step}: {payload}");
    }
    subscriber.count("unclear_layouts")
}

#[test]
fn an_equal_event_has_its_own_row() {
    follow("", &[("[{'ts':@0,'id':'a','v':1}, {'ts':@0,'id':'a','v':1}]", "0 a=1 | 0 a=1")]);
}

#[test]
fn a_value_that_returns_is_the_latest_unless_its_list_is_resent() {
    for form in ["{'ts':@0,'a':N}", "{'ts':@0,'a':'N'}", "{'ts':@0,'id':'a','v':N}"] {
        let [off, on] = ["0", "1"].map(|value| form.replace('N', value));
        let list = format!("[{on},{off},{on}]");
        let [off, on] = [off, on].map(|element| format!("[{element}]"));
        follow("", &[(&on, "0 a=1"), (&off, "+1 a=0"), (&on, "+2 a=1"), (&on, "+2 a=1")]);
        let whole = (&*list, "0 a=1 | +1 a=0 | +2 a=1");
        follow("", &[whole, whole, (&off, "+3 a=0"), (&list, "0 a=1 | +3 a=0 | +2 a=1")]);
    }
}

#[test]
fn a_revised_row_adds_only_what_has_changed() {
    let revised = ("{'ts':@0,'id':'p','kwh':5,'db':2}", "+1 id=p db=2");
    let other = ("{'ts':@0,'id':'q','kwh':5,'db':2}", "+2 id=q kwh=5 db=2");
    let first = ("{'ts':@0,'id':'p','kwh':5,'db':1}", "0 id=p kwh=5 db=1");
    follow("", &[first, revised, other, revised, (first.0, "+3 id=p db=1")]);
    follow("", &[("[{'ts':@0,'n':1,'a':5}, {'ts':@0,'n':2,'a':5}]", "0 n=1 a=5 | +1 n=2 a=5")]);
    let good = "{'ts':@0,'a':1}";
    follow("", &[(good, "0 a=1"), ("{'ts':@0,'a':null}", "+1 a_quality=null"), (good, "+2 a=1")]);
}

#[test]
fn a_revised_event_stays_whole() {
    let mut subscriber = TestSubscriber::with_filter("#");
    send(&mut subscriber, "{'ts':@0,'kwh':5,'db':1}");
    let batch = subscriber.batch("a", r#"{"ts":1777636800,"kwh":5,"db":2}"#);
    let row = batch.rows().next().unwrap();
    let (time, payload) = row.for_table(true);
    let fields = tidewire_types::line::RowRef::decode(&payload).unwrap().fields;
    let names: Vec<_> = fields.iter().map(|(name, _)| &**name).collect();
    assert_eq!(time, 1_777_636_800_000_000_000);
    assert_eq!(names, ["db", "kwh", "_arrival"]);
}

#[test]
fn a_voltage_is_no_value_of_a_signal() {
    follow("", &[("[{'id':'m','v':230,'i':2,'ts':@0}]", "0 id=m v=230 i=2")]);
    follow("time: at", &[("[{'id':'m','v':230,'at':@0}]", "0 m=230")]);
}

#[test]
fn a_member_keeps_its_column_when_another_is_absent() {
    let both = ("{'ts':@0,'A':{'x':1},'B':{'x':2}}", "0 x=1 B.x=2");
    assert!(follow("unwrap: [A, B]", &[both, ("{'ts':@1,'B':{'x':3}}", "1 B.x=3")]) > 0);
    let both = ("{'in':[{'ts':@0,'c':1}],'out':[{'ts':@0,'c':2}]}", "0 in.c=1 | 0 out.c=2");
    let inlet = "{'in':[{'ts':@1,'c':3}]}";
    let outlet = ("{'out':[{'ts':@2,'c':4}]}", "2 out.c=4");
    follow("", &[both, (inlet, "1 in.c=3"), outlet]);
    assert_eq!(follow("", &[(inlet, "1 c=3"), outlet]), 1);
}

#[test]
fn a_missing_member_and_a_replaced_tag_are_reported() {
    for settings in ["tags: typo", "time: typo", "quality: typo"] {
        assert_eq!(follow(settings, &[("{'x':1}", "9 x=1")]), 1, "{settings}");
    }
    assert_eq!(follow("time: none, tags: site", &[("{'site':'a','x':1}", "9 x=1")]), 0);
    assert!(follow("tags: site", &[("{'site':'b','x':1}", "9 x=1")]) > 0);
    assert_eq!(follow("", &[("m,site=b x=1i", "9 x=1")]), 1);
}

#[test]
fn more_signals_than_fit_a_row_are_all_kept() {
    let signals: Json = (0..3000).map(|id| json!({"id": id, "v": 1, "t": 1_777_636_800})).collect();
    let members: Json = (0..3000).map(|id| (format!("m{id}"), 1)).collect();
    for message in [signals, members] {
        let rows = TestSubscriber::with_filter("#").rows("a", message.to_string());
        assert_eq!(rows.iter().map(|row| row.fields.len()).collect::<Vec<_>>(), [1024, 1024, 952]);
        assert_eq!(rows[0].time, rows[2].time);
    }
}

/// Makes messages of random layouts, whose values are 0.5, 1.5 and so on.
struct RandomMessages {
    state: u64,
    values: u32,
}

impl RandomMessages {
    fn below(&mut self, limit: usize) -> usize {
        self.state = hash(self.state);
        self.state as usize % limit
    }

    fn object(&mut self, depth: u32) -> Json {
        let mut object = json!({});
        for name in ["id", "site", "ts", "quality", "v", "a", "values", "log", "motor"] {
            if self.below(2) == 0 {
                continue;
            }
            object[name] = match name {
                "id" | "site" => json!(["a", "b"][self.below(2)]),
                "ts" => json!(1_777_636_800 + self.below(2)),
                "quality" => json!(["good", "bad"][self.below(2)]),
                "values" | "log" if depth > 0 => {
                    (0..self.below(4)).map(|_| self.object(depth - 1)).collect()
                }
                "motor" if depth > 0 => self.object(depth - 1),
                _ => {
                    self.values += 1;
                    json!(f64::from(self.values) - 0.5)
                }
            };
        }
        object
    }
}

#[test]
fn a_table_has_each_value_of_any_layout_once() {
    for seed in 0..500 {
        let mut random = RandomMessages { state: seed, values: 0 };
        let messages = [2, 1, 1, 0].map(|depth| random.object(depth).to_string());
        let mut subscriber = TestSubscriber::with_filter("#");
        let mut table = BTreeMap::new();
        for row in messages.iter().flat_map(|message| subscriber.rows("a", message)) {
            table.extend(
                row.fields.into_iter().map(|(name, value)| ((row.time.clone(), name), value)),
            );
        }
        let floats = table.values().filter(|value| value.is_f64());
        let mut stored: Vec<_> = floats.map(|value| value.as_f64().unwrap() as u32).collect();
        stored.sort_unstable();
        assert_eq!(stored, Vec::from_iter(0..random.values), "{}", messages.join("\n"));
    }
}
