// Runs jobs with BullMQ.
const { Queue, Worker } = require("bullmq");
const { connection, drive, name, report } = require("./driver.cjs");

const done = [];
const queue = new Queue(name, { connection }).on("error", report);
new Worker(name, async (job) => done.push(job.data.number), { connection }).on("error", report);
drive(
  (number) => queue.add("record", { number }),
  async () => done,
);
