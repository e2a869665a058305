//! Fuzzes the reader of CSV files, which guesses their layout and the format of their times.

use tidewire_csv::{Options, Table};

use crate::memory::bounded;

/// Either every counted row is returned in time order, or the input is rejected with a message.
pub fn run(data: &[u8]) {
    let (options, text) = split_options(data);
    bounded(data.len(), || match Table::parse("fuzz.csv".as_ref(), text, &options) {
        Ok(table) => {
            let mut count = 0;
            let mut last_time = i64::MIN;
            for row in table.rows().expect("it was read before") {
                let row = row.expect("it was read before");
                assert!(row.time_ns >= last_time && row.cells.len() == table.columns().len());
                count += 1;
                last_time = row.time_ns;
            }
            assert_eq!(count, table.count());
        }
        Err(error) => assert!(!error.to_string().is_empty()),
    });
}

/// A first byte from 1 to 6 selects options, and is not part of the file.
fn split_options(data: &[u8]) -> (Options, &[u8]) {
    let defaults = Options::default();
    let options = match data.first() {
        Some(1) => Options { time_format: "day-first".into(), ..defaults },
        Some(2) => Options { decimal: ",".into(), time: vec!["1".into()], ..defaults },
        Some(3) => Options { encoding: "windows-1252".into(), ..defaults },
        Some(4) => Options { zone: "+05:30".into(), separator: ";".into(), ..defaults },
        Some(5) => Options { zone: "Europe/Berlin".into(), ..defaults },
        Some(6) => Options { time: ["1", "2", "3"].map(Into::into).into(), ..defaults },
        _ => return (defaults, data),
    };
    (options, &data[1..])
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
    "1650000000",
    "2147483647",
    "2025-10-26 02:30",
    "2026-123",
    "year",
    "doy",
    "hhmm",
    "ms",
    "2400",
    "TOA5",
    "tag",
    "value",
];

pub fn seeds() -> Vec<Vec<u8>> {
    let texts = [
        "time,a,b\n2021-04-07 18:05:09,1.5,x\n2021-04-07 18:05:10,NaN,y\n",
        "Log of tank 4\r\n\r\nDatum;Zeit;Druck\r\n;;bar\r\n07.04.2021;18:05;1.234,5\r\n07.04.2021;18:06;12,25\r\n",
        "# logger\n# t,a\n0.5,1\n1.0,2\nend\n",
        "stamp_sec\tstamp_nanosec\tok\n1650000000\t5\ttrue\n1650000000\t6\tfalse\n",
        "when|a\n04/17/21 6:05 PM|\"1,234\"\n04/18/21 6:05 PM|0.5\n",
        "7,1.5,1650000000123\n8,1.25,1650000000124000\n9,0.12345678901234567891,1650000001\n",
        "\x05tag,time,value\na,2025-10-26 03:00,1\na,2025-10-26 02:00,2\na,2025-10-26 02:00,3\n",
        "\x062026,123,1230,1.5\n2026,123,2400,2\n",
        "year,month,day,hour,min,sec,ms,v\n2026,5,3,12,30,5,7,1\n",
        "date,time,ms,v\n03.05.2026,12:30:05,7,1\n",
        "\"TOA5\",\"Farm\"\n\"TIMESTAMP\",\"T\"\n\"TS\",\"C\"\n\"\",\"Avg\"\n\"2026-05-01 24:00:00\",\"NAN\"\n",
    ];
    texts.iter().map(|text| text.as_bytes().to_vec()).collect()
}
