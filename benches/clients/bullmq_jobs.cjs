// For libraries.py: a producer adds jobs one at a time, while a worker runs up to ten. The last 100 results are kept.
const assert = require("node:assert");
const { on } = require("node:events");
const readline = require("node:readline");
const { Queue, Worker } = require("bullmq");

const connection = { host: "127.0.0.1", port: Number(process.env.PORT) };
const queue = new Queue("invoices", { connection });
const worker = new Worker("invoices", async (job) => ({ order: job.data.order }), { connection, concurrency: 10 });
worker.on("failed", (job, error) => assert.fail(error));

async function main() {
  const completions = on(worker, "completed");
  for await (const line of readline.createInterface({ input: process.stdin })) {
    const jobs = Number(line);
    for (let order = 0; order < jobs; order++) {
      await queue.add("render", { order, address: "a".repeat(200) }, { attempts: 3, removeOnComplete: 100 });
    }
    for (let left = jobs; left > 0; left--) {
      const [job, result] = (await completions.next()).value;
      assert.equal(result.order, job.data.order);
    }
    console.log("done");
  }
  process.exit();
}

main();
