// Bull with a bulk of jobs, some of them delayed.
const Queue = require("bull");
const { connection, drive, prefix } = require("./driver.cjs");

const queue = new Queue("square", { redis: connection, prefix });
queue.process(async (job) => job.data.n ** 2);

drive(async (numbers) => {
  const jobs = await queue.addBulk(numbers.map((n) => ({ data: { n }, opts: { delay: n } })));
  return Promise.all(jobs.map((job) => job.finished()));
});
