// Decodes messages with Foxglove's own parsers: `node foxglove_parser.cjs FILE`.
//
// FILE has a JSON list of {name, encoding, schema, payload}. Each gives a line of JSON with `value` or `error`.
const { readFileSync } = require("node:fs");
const { parseIDL } = require("@foxglove/omgidl-parser");
const omgidl = require("@foxglove/omgidl-serialization");
const rosmsg = require("@foxglove/rosmsg");
const ros2 = require("@foxglove/rosmsg2-serialization");

function reader({ name, encoding, schema }) {
  if (encoding === "omgidl") {
    return new omgidl.MessageReader(name, parseIDL(schema));
  }
  return new ros2.MessageReader(rosmsg.parse(schema, { ros2: true }));
}

function decode(message) {
  try {
    return { value: reader(message).readMessage(Uint8Array.from(message.payload)) };
  } catch (error) {
    return { error: `${message.name} as ${message.encoding}: ${error.message.slice(0, 300)}` };
  }
}

function plain(_key, value) {
  if (ArrayBuffer.isView(value)) {
    return Array.from(value.subarray(0, 16));
  }
  return typeof value === "bigint" ? Number(value) : value;
}

for (const message of JSON.parse(readFileSync(process.argv[2], "utf8"))) {
  console.log(JSON.stringify(decode(message), plain));
}
