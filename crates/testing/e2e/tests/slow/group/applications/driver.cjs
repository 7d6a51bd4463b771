// The JavaScript side of the protocol that `../clients.rs` describes.
const fs = require("node:fs");
const readline = require("node:readline");
const timers = require("node:timers/promises");

const { CA, NAME, PASSWORD, SENTINELS, SOCKET_TIMEOUT } = process.env;
const tls = { ca: fs.readFileSync(CA) };
const sentinels = SENTINELS?.split(" ").map((host) => ({ host, port: 26379 }));
const address = sentinels
  ? { sentinels, name: "shop", enableTLSForSentinelMode: true, sentinelTLS: tls }
  : { host: "shop.example.com", port: 16379 };

exports.name = NAME;
exports.connection = { ...address, tls, username: "app", password: PASSWORD };
if (SOCKET_TIMEOUT) exports.connection.socketTimeout = SOCKET_TIMEOUT * 1000;
exports.report = (error) => console.log(`${error}`);

// `submit` sends a number, and `stored` resolves to the numbers that have arrived.
exports.drive = async (submit, stored) => {
  const acknowledged = [];
  const keepSubmitting = async () => {
    for (let number = 0; ; number++) {
      await submit(number).then(() => acknowledged.push(number), exports.report);
      await timers.setTimeout(300);
    }
  };
  keepSubmitting();
  for await (const event of readline.createInterface({ input: process.stdin })) {
    const enough = acknowledged.length + 3;
    while (acknowledged.length < enough) await timers.setTimeout(100);
    let missing = [...acknowledged];
    while (missing.length > 0) {
      await timers.setTimeout(1000);
      const arrived = new Set(await stored().catch(exports.report));
      missing = missing.filter((number) => !arrived.has(number));
      console.log(`missing: [${missing}]`);
    }
    console.log(`works after ${event}`);
  }
  process.exit(0);
};
