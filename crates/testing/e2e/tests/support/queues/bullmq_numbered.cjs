// BullMQ jobs that record their numbers, so that any later worker can run them. For each line, the producer only submits a batch.
const fs = require("node:fs");
const readline = require("node:readline");
const { Queue, Worker } = require("bullmq");
const Redis = require("ioredis");
const { connection: address, isProducer } = require("./driver.cjs");

const BATCH = 50;
const url = new URL(process.env.REDIS_URL);
const file = (name) => fs.readFileSync(url.searchParams.get(name));
const connection = { ...address, username: url.username, password: url.password };
if (url.protocol === "rediss:") {
  connection.tls = { cert: file("ssl_certfile"), key: file("ssl_keyfile"), rejectUnauthorized: false };
}

async function main() {
  const redis = new Redis(connection);
  const role = isProducer
    ? new Queue("numbers", { connection })
    : new Worker("numbers", (job) => redis.sadd("done", job.data.n), { connection });
  role.on("error", (error) => console.error(`${error}`));
  const lines = readline.createInterface({ input: process.stdin })[Symbol.asyncIterator]();
  while (!(await lines.next()).done) {
    const last = await redis.incrby("submitted", BATCH);
    const job = (_, at) => ({ name: "record", data: { n: last - at }, opts: { delay: (at % 2) * 100 } });
    await role.addBulk(Array.from({ length: BATCH }, job));
    console.log("working");
  }
  await role.close();
  process.exit(0);
}

main();
