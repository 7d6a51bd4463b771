// The JavaScript side of the protocol that `mod.rs` describes.
const assert = require("node:assert");
const readline = require("node:readline");
const timers = require("node:timers/promises");

const url = new URL(process.env.REDIS_URL);
exports.connection = { host: url.hostname, port: Number(url.port) };
exports.prefix = process.env.HASH_TAG ?? "bull";
exports.isProducer = process.env.ROLE === "producer";

// `squares` submits a job for each number, and resolves to their results.
exports.drive = async (squares, stop) => {
  const batch = (seconds) => Promise.race([squares([0, 1, 2, 3, 4]), timers.setTimeout(seconds * 1000, "timed out")]);
  const lines = readline.createInterface({ input: process.stdin })[Symbol.asyncIterator]();
  let line = await lines.next();
  while (!line.done) {
    assert.deepStrictEqual(await batch(120), [0, 1, 4, 9, 16]);
    console.log("working");
    line = exports.isProducer ? await lines.next() : undefined;
    if (!line) lines.next().then((next) => (line = next));
    while (!line) await batch(5).catch((error) => console.error(`producer: ${error}`));
  }
  await stop?.();
  process.exit(0);
};
