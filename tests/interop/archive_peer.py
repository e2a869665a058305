"""Archives, workbooks and decimals as other people's Python packages write and read them.

wrapped DIR          one table in many wrappings; prints what pandas reads from each
workbooks DIR        workbooks of openpyxl and XlsxWriter; prints what openpyxl reads from each sheet
decimals DIR         decimals of every Arrow type; prints their values
bags DIR             a bag of ROS 1, and ZIP archives of what is in DIR/bag
bombs DIR            small files that expand enormously
peak COMMAND...      runs a command; prints its exit code, its errors and its peak memory
"""

import datetime
import gzip
import io
import json
import os
import subprocess
import sys
import zipfile
from collections.abc import Iterable
from decimal import Decimal
from pathlib import Path
from typing import Any

import zstandard

START = datetime.datetime(2026, 5, 13, 12)
MIB = 1 << 20


def show(value: Any) -> None:
    print(json.dumps(value))


def iso(time: datetime.datetime) -> str:
    return f"{time:%Y-%m-%dT%H:%M:%S.%f}000Z"


def archive(path: Path, members: dict[str, bytes], method: int = zipfile.ZIP_DEFLATED) -> None:
    with zipfile.ZipFile(path, "w", method) as out:
        for name, content in members.items():
            with out.open(name, "w", force_zip64=True) as member:
                member.write(content)


def wrapped(folder: Path) -> None:
    import pandas

    # Two rows of each time.
    times = [iso(START + datetime.timedelta(seconds=row // 2)) for row in range(3000)]
    table = pandas.DataFrame({"time": times, "level": [row / 8 + 0.0625 for row in range(3000)], "note": 'Öl, "x"'})
    text = table.to_csv(index=False).encode()
    for name in ["tank.csv", "tank.csv.zst", "tank.csv.zip", "tank.csv.gz"]:
        table.to_csv(folder / name, index=False)
    skippable = b"\x50\x2a\x4d\x18\x03\0\0\0abc"
    frames = [skippable + zstandard.compress(text[at : at + 9999]) for at in range(0, len(text), 9999)]
    (folder / "tank.zst").write_bytes(b"".join(frames))
    archive(folder / "tank.zip", {"../../tank.csv": text}, zipfile.ZIP_STORED)
    for name in ["tank.csv.zst", "tank.csv.zip", "tank.csv.gz", "tank.zst", "tank.zip"]:
        show({"file": name, "rows": pandas.read_csv(folder / name).to_dict("records")})

    parquet = table.to_parquet()
    (folder / "tank.parquet.gz").write_bytes(gzip.compress(parquet))
    (folder / "tank.json").write_bytes(gzip.compress(text))
    (folder / "tank.lp").write_bytes(text)
    (folder / "tank.tsv").write_bytes(parquet)
    table.to_excel(folder / "tank.xlsx", index=False)
    archive(folder / "nested.zip", {"a.zip": (folder / "tank.zip").read_bytes(), "b/tank.zst": b"".join(frames)})
    archive(folder / "mixed.zip", {"tank.parquet": parquet, "tank.xlsx": (folder / "tank.xlsx").read_bytes()})
    # The days meet between two rows of one time.
    days = {
        f"may/{day}.csv": table[at : at + 1001].to_csv(index=False).encode()
        for day, at in enumerate(range(0, 3000, 1001))
    }
    beside = {
        "__MACOSX/may/._0.csv": b"\0\5\26\7",
        "README.txt": text[:200],
        "may/0.csv.CHECKSUM": b"9f86d081884c7d65  0.csv\n",
        "may/3.csv": b"time,level,note\n",
        "metadata.json": b'{\n  "version": 1\n}\n',
        "logo.png": b"\x89PNG\r\n\x1a\n\0\0\0\rIHDR\1\2\3\4",
    }
    archive(folder / "days.zip", beside | dict(reversed(days.items())))
    archive(folder / "beside.zip", beside)
    archive(folder / "empty.zip", {})
    archive(folder / "partly.zip", {"a.csv": b"time,v\n05/06/2022 06:30,1\n05/06/2022 06:40,2\n", "tank.csv": text})
    archive(folder / "bzip2.zip", {"tank.csv": text}, zipfile.ZIP_BZIP2)
    stored = bytearray((folder / "tank.zip").read_bytes())
    (folder / "flipped.zip").write_bytes(stored.replace(b"0.0625", b"0.0626", 1))
    stored[6] |= 1
    stored[stored.rindex(b"PK\1\2") + 8] |= 1
    (folder / "encrypted.zip").write_bytes(stored)


def workbooks(folder: Path) -> None:
    import openpyxl
    import xlsxwriter

    def fill(sheet: Any, date: Any) -> None:
        sheet.write("A1", "Boiler house, May")
        sheet.write_row("C3", ["Time", "Level", "Twice", "Code", "On", "Note"])
        for row in range(40):
            sheet.write_datetime(3 + row, 2, START + datetime.timedelta(milliseconds=600_123 * row), date)
            sheet.write_number(3 + row, 3, [1.234, -1e-9, 1e22, 1000 / 3][row % 4])
            sheet.write_formula(3 + row, 4, "=D4*2", None, "#DIV/0!" if row == 7 else 2 * row)
            sheet.write_string(3 + row, 5, f"{row:03}")
            sheet.write_boolean(3 + row, 6, row % 3 == 0)
            if row % 10 == 0:
                sheet.write_string(3 + row, 7, 'Öl; "a", <b>\nc')
        sheet.write_blank("XFD1000", None, date)

    # Constant memory writes inline strings.
    for name, options in [("shared", {}), ("inline", {"constant_memory": True}), ("mac", {"date_1904": True})]:
        with xlsxwriter.Workbook(folder / f"{name}.xlsx", options) as book:
            fill(book.add_worksheet(), book.add_format({"num_format": "dd/mm/yy hh:mm"}))
            book.add_worksheet()
        sheet = openpyxl.load_workbook(folder / f"{name}.xlsx", data_only=True).worksheets[0]
        cells = sheet.iter_rows(min_row=4, max_row=43, min_col=3, max_col=8)
        rows = [[None if cell.data_type == "e" else cell.value for cell in row] for row in cells]
        show({"name": name, "rows": [[iso(time), *rest] for time, *rest in rows]})

    book = openpyxl.Workbook()
    book.save(folder / "empty.xlsx")
    book.active.append(["Exported by the control room"])
    for name in ["North", "South", "Old"]:
        sheet = book.create_sheet(name)
        sheet.append(["Date", "Time", "flow", "runtime", "sum"])
        for hour in range(3):
            day = START.date() + datetime.timedelta(days=name == "South")
            sheet.append([day, datetime.time(hour), hour + 0.1, datetime.timedelta(hours=30), "=C2+1"])
    book["Old"].sheet_state = "hidden"
    book.save(folder / "plant.xlsx")

    with xlsxwriter.Workbook(folder / "shifts.xlsx") as book:
        day, elapsed = (book.add_format({"num_format": it}) for it in ["yyyy-mm-dd", "[h]:mm"])
        for name in ["idle", "Time"]:
            sheet = book.add_worksheet(name)
            sheet.write_row(0, 0, ["day", name, "cost"])
            for row, cost in [(1, "=B2*40"), (2, 12)]:
                sheet.write_datetime(row, 0, datetime.date(2026, 5, row), day)
                sheet.write_number(row, 1, row / 4, elapsed)
                sheet.write(row, 2, cost)


def decimals(folder: Path) -> None:
    import pyarrow as pa
    import pyarrow.feather
    import pyarrow.parquet

    def column(kind: Any, *values: str | None) -> Any:
        return pa.array([value and Decimal(value) for value in values], kind)

    long = column(pa.decimal128(38, 18), "12345678901234567890.123456789012345678", "-0.000000000000000001", None)
    table = pa.table({
        "time": pa.array([START, START, START + datetime.timedelta(seconds=1)], pa.timestamp("ms", "UTC")),
        "d32": column(pa.decimal32(9, 2), "-0.05", "1234567.89", "0"),
        "d64": column(pa.decimal64(18, 18), "0.123456789012345678", None, "-0.1"),
        "long": long,
        "wide": column(pa.decimal256(76, 38), "1.5", "-123456789012345678901.25", "100"),
        "coded": long.dictionary_encode(),
        "quote": pa.StructArray.from_arrays([long], ["bid"]),
    })
    pa.parquet.write_table(table, folder / "parquet")
    table = table.append_column("hundreds", column(pa.decimal128(5, -2), "1.23e4", "0", "-1e2"))
    pa.feather.write_feather(table, folder / "arrow")
    for name in table.flatten().column_names[1:]:
        values = table.flatten()[name].to_pylist()
        show({"name": name, "values": [None if value is None else f"{value:f}" for value in values]})
    huge = column(pa.decimal256(76, 2), "1.5", "1" * 40, "2")
    pa.parquet.write_table(pa.table({"time": table["time"], "huge": huge}), folder / "huge")


def bags(folder: Path) -> None:
    from rosbags.rosbag1 import Writer
    from rosbags.typesys import Stores, get_typestore

    types, name = get_typestore(Stores.ROS1_NOETIC), "std_msgs/msg/String"
    with Writer(folder / "old.bag") as bag:
        topic = bag.add_connection("/chatter", name, typestore=types)
        bag.write(topic, 10**18, types.serialize_ros1(types.types[name]("hello"), name))
    (folder / "old.bag.zst").write_bytes(zstandard.compress((folder / "old.bag").read_bytes()))
    archive(folder / "bag.zip", {f"bag/{file.name}": file.read_bytes() for file in (folder / "bag").iterdir()})
    mcap = (folder / "many.mcap").read_bytes()
    (folder / "many.mcap.zst").write_bytes(zstandard.compress(mcap))
    (folder / "many.mcap.gz").write_bytes(gzip.compress(mcap, 1))
    archive(folder / "many.zip", {"many.mcap": mcap})


def bombs(folder: Path) -> None:
    import openpyxl

    def endless(name: str, start: bytes, piece: bytes) -> None:
        frame = zstandard.compress(piece * (16 * MIB // len(piece)))
        (folder / name).write_bytes(zstandard.compress(start) + frame * 640)

    row = b"time,v\n2026-05-01T12:00:00Z,"
    endless("line.zst", row, b"1")
    endless("commas.zst", row, b",")
    endless("quote.zst", row + b'"', b"a\n")
    endless("string.zst", b'm v=1 1777636800\nm v="', b"a")
    endless("list.zst", b'[{"time": 1777636800, "v": [', b"1,")
    endless("parquet.zst", b"PAR1", b"\0")

    def workbook(name: str, part: str, pieces: Iterable[bytes]) -> None:
        plain = io.BytesIO()
        openpyxl.Workbook().save(plain)
        with zipfile.ZipFile(plain) as source, zipfile.ZipFile(folder / name, "w", zipfile.ZIP_DEFLATED) as out:
            for other in set(source.namelist()) - {part}:
                out.writestr(other, source.read(other))
            with out.open(part, "w") as member:
                member.writelines(pieces)

    sheet, start, end = "xl/worksheets/sheet1.xml", b"<worksheet><sheetData>", b"</sheetData></worksheet>"
    workbook("strings.xlsx", "xl/sharedStrings.xml", [b"<sst>", *[b"<si><t>" + b"a" * 32000 + b"</t></si>"] * 8500])
    workbook("cell.xlsx", sheet, [start, b'<row><c t="inlineStr"><is>', *[b"<r><t>" + b"a" * 9999 + b"</t></r>"] * 999])
    font = b'<styleSheet><fonts><font><name val="' + b"a" * 500_000 + b'"/></font></fonts><cellXfs>'
    workbook("styles.xlsx", "xl/styles.xml", [font, b'<xf fontId="0"/>' * 50_000])
    # A string that is stored once, and written in each row.
    workbook("used.xlsx", sheet, [start, b'<row><c t="s"><v>0</v></c></row>' * 20_000, end])
    with zipfile.ZipFile(folder / "used.xlsx", "a", zipfile.ZIP_DEFLATED) as out:
        out.writestr("xl/sharedStrings.xml", b"<sst><si><t>" + b"a" * 900_000 + b"</t></si></sst>")
    corners = b'<row r="1"><c r="A1"><v>1</v></c></row><row r="1048576"><c r="XFD1048576"><v>1</v></c></row>'
    workbook("corners.xlsx", sheet, [b'<worksheet><dimension ref="A1:XFD1048576"/><sheetData>', corners, end])

    archive(folder / "members.zip", {f"{at}.zst": (folder / "parquet.zst").read_bytes() for at in range(100)})
    content = row + b"1\n"
    for _ in range(9):
        archive(folder / "nested.zip", {"a": content})
        content = (folder / "nested.zip").read_bytes()
    with zipfile.ZipFile(folder / "declared.zip", "w") as out:
        out.writestr("a.csv", row)
        out.filelist[0].file_size = 1 << 40


def peak(command: list[str]) -> None:
    child = subprocess.Popen(command, stdout=subprocess.DEVNULL, stderr=subprocess.PIPE, text=True)
    assert child.stderr
    errors = child.stderr.read()
    _, status, usage = os.wait4(child.pid, 0)
    show({"code": os.waitstatus_to_exitcode(status), "errors": errors[:2000], "mib": usage.ru_maxrss // 1024})


if __name__ == "__main__":
    if sys.argv[1] == "peak":
        peak(sys.argv[2:])
    else:
        writers = {writer.__name__: writer for writer in [wrapped, workbooks, decimals, bags, bombs]}
        writers[sys.argv[1]](Path(sys.argv[2]))
