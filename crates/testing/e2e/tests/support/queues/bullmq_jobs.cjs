// BullMQ with flows across two queues. A flow is a transaction of EVALSHA commands.
const { FlowProducer, QueueEvents, Worker } = require("bullmq");
const { connection, drive, prefix } = require("./driver.cjs");

const options = { connection, prefix };
const flows = new FlowProducer(options);
const events = new QueueEvents("collect", options);
const workers = [
  new Worker("square", async (job) => job.data.n ** 2, options),
  new Worker("collect", async (job) => Object.values(await job.getChildrenValues()).sort((a, b) => a - b), options),
];
for (const emitter of [flows, events, ...workers]) emitter.on("error", (error) => console.error(`${error}`));

drive(async (numbers) => {
  await events.waitUntilReady();
  const children = numbers.map((n) => ({ name: "square", queueName: "square", data: { n }, opts: { delay: n } }));
  const { job } = await flows.add({ name: "collect", queueName: "collect", children });
  return job.waitUntilFinished(events);
});
