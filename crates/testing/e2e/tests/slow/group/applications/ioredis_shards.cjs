// Appends each number to lists on all shards with ioredis, as a cluster client or a plain one.
const Redis = require("ioredis");
const { connection, drive, name, report } = require("./driver.cjs");

// One tag in each eighth of the slots.
const keys = [..."3b2c1d0a"].map((tag) => `{${tag}}${name}`);
const seeds = ["db1", "db2", "db3"].map((host) => ({ host, port: 6379 }));
const { tls, username, password, socketTimeout } = connection;
// ioredis would resolve the seeds itself, and then look for their IP addresses in the certificates.
const options = { dnsLookup: (host, done) => done(null, host), redisOptions: { tls, username, password, socketTimeout } };
const client = process.env.MODE === "cluster" ? new Redis.Cluster(seeds, options) : new Redis(connection);
client.on("error", report);
drive(
  (number) => Promise.all(keys.map((key) => client.rpush(key, number))),
  async () => {
    const lists = await Promise.all(keys.map((key) => client.lrange(key, 0, -1)));
    return lists[0].filter((number) => lists.every((list) => list.includes(number))).map(Number);
  },
);
