// Appends to a list with ioredis.
const Redis = require("ioredis");
const { connection, drive, name, report } = require("./driver.cjs");

const client = new Redis(connection).on("error", report);
drive(
  (number) => client.rpush(name, number),
  async () => (await client.lrange(name, 0, -1)).map(Number),
);
