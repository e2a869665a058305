//! CSV files.

use tidewire_csv::{Options, Table};

use crate::memory::bounded;

/// Either every counted row is returned in time order, or the input is rejected with a message.
pub fn run(data: &[u8]) {
    // The first byte selects the options.
    let options = match data.first() {
        Some(b'\x01') => Options { time_format: "day-first".into(), ..Options::default() },
        Some(b'\x02') => {
            Options { decimal: ",".into(), time: vec!["1".into()], ..Options::default() }
        }
        Some(b'\x03') => Options { encoding: "windows-1252".into(), ..Options::default() },
        Some(b'\x04') => {
            Options { zone: "+05:30".into(), separator: ";".into(), ..Options::default() }
        }
        _ => Options::default(),
    };
    let text = if matches!(data.first(), Some(1..=4)) { &data[1..] } else { data };
    bounded(data.len(), || match Table::parse("fuzz.csv".as_ref(), text, &options) {
        Ok(table) => {
            let (mut count, mut last) = (0, i64::MIN);
            for row in table.rows().expect("it was read before") {
                let row = row.expect("it was read before");
                assert!(row.time_ns >= last && row.cells.len() == table.columns().len());
                (count, last) = (count + 1, row.time_ns);
            }
            assert_eq!(count, table.count());
        }
        Err(error) => assert!(!error.to_string().is_empty()),
    });
}

pub const WORDS: &[&str] = &[
    "time",
    "date",
    ";",
    ",",
    "\t",
    "\r\n",
    "\r",
    "\"",
    "#",
    "sep=;\n",
    "2021-04-07 18:05:09",
    "07.04.2021",
    "04/07/21",
    "18:05",
    "1650000000123",
    "1.234",
    "1,234",
    "NaN",
    "true",
    "_ms",
    "[bar]",
    "+02:00",
    "\u{feff}",
    "44658.5",
];

pub fn seeds() -> Vec<Vec<u8>> {
    let texts = [
        "time,a,b\n2021-04-07 18:05:09,1.5,x\n2021-04-07 18:05:10,NaN,y\n",
        "Log of tank 4\r\n\r\nDatum;Zeit;Druck\r\n;;bar\r\n07.04.2021;18:05;1.234,5\r\n07.04.2021;18:06;12,25\r\n",
        "# logger\n# t,a\n0.5,1\n1.0,2\nend\n",
        "stamp_sec\tstamp_nanosec\tok\n1650000000\t5\ttrue\n1650000000\t6\tfalse\n",
        "when|a\n04/17/21 6:05 PM|\"1,234\"\n04/18/21 6:05 PM|0.5\n",
    ];
    texts.iter().map(|text| text.as_bytes().to_vec()).collect()
}
