// BullMQ with the settings for active-active sites: its own job IDs, and polling instead of QueueEvents.
const assert = require("node:assert");
const { randomUUID } = require("node:crypto");
const timers = require("node:timers/promises");
const { FlowProducer, Queue, Worker } = require("bullmq");
const { connection, drive, isProducer } = require("./driver.cjs");

const options = { connection };
const [flows, square, collect] = [new FlowProducer(options), new Queue("square", options), new Queue("collect", options)];
const workers = isProducer ? [] : [
  new Worker("square", async (job) => job.data.n ** 2, options),
  new Worker("collect", async (job) => Object.values(await job.getChildrenValues()).sort((a, b) => a - b), options),
];

async function result(queue, job) {
  while (!(await job.isCompleted())) await timers.setTimeout(20);
  return (await queue.getJob(job.id)).returnvalue;
}

drive(async (numbers) => {
  const single = await square.add("square", { n: process.pid }, { jobId: randomUUID() });
  const children = numbers.map((n) => ({ name: "square", queueName: "square", data: { n }, opts: { delay: n } }));
  const { job } = await flows.add({ name: "collect", queueName: "collect", children });
  assert.strictEqual(await result(square, single), process.pid ** 2);
  return result(collect, job);
}, () => Promise.all(workers.map((worker) => worker.close())));
