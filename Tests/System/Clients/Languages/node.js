// Drives a server through node-redis and checks every answer.
//
// usage: node node.js PLAIN_PORT CLUSTER_PORT      (of any node of this machine)
const { createClient, createCluster } = require('redis');
const { isDeepStrictEqual } = require('util');

const [plain, cluster] = process.argv.slice(2);
let checks = 0;

function check(found, expected, what) {
  checks++;
  if (isDeepStrictEqual(JSON.parse(JSON.stringify(found)), expected)) return;
  throw new Error(`${what}: found ${JSON.stringify(found)}, expected ${JSON.stringify(expected)}`);
}

async function strings(client, prefix) {
  for (let i = 0; i < 100; i++) check(await client.set(`${prefix}${i}`, `${i}`), 'OK', 'SET');
  const numbers = await Promise.all([...Array(100).keys()].map((i) => client.incr(`${prefix}${i}`)));
  check(numbers, [...Array(100).keys()].map((i) => i + 1), 'INCR, all at once');
  check(await client.expire(`${prefix}1`, 100), true, 'EXPIRE');
  check(await client.multi().set('{t}a', '1').incr('{t}a').get('{t}a').exec(), ['OK', 2, '2'], 'EXEC');
}

async function main() {
  const client = createClient({ socket: { port: plain } });
  const listener = client.duplicate();
  await client.connect();
  await listener.connect();
  await strings(client, 'node:');
  await client.hSet('node:hash', { name: 'Ios', size: 108 });
  check(await client.hGetAll('node:hash'), { name: 'Ios', size: '108' }, 'HGETALL');
  await client.zAdd('node:scores', [{ score: 2.5, value: 'b' }, { score: 1, value: 'a' }]);
  check(await client.zRangeWithScores('node:scores', 0, -1),
    [{ value: 'a', score: 1 }, { value: 'b', score: 2.5 }], 'ZRANGE');
  check(await client.eval('return {KEYS[1], ARGV[1]}', { keys: ['k'], arguments: ['x'] }), ['k', 'x'], 'EVAL');
  const message = new Promise((heard) => listener.subscribe('node:news', heard));
  while (await client.publish('node:news', 'hello') === 0) { /* not yet known here */ }
  check(await message, 'hello', 'a message');
  await listener.unsubscribe('node:news');
  const job = listener.blPop('node:jobs', 10);
  await client.rPush('node:jobs', 'dig');
  check(await job, { key: 'node:jobs', element: 'dig' }, 'BLPOP');
  const names = [];
  for await (const name of client.scanIterator({ MATCH: 'node:1?' })) names.push(name);
  check(names.length, 10, 'SCAN');
  await client.quit();
  await listener.quit();

  const whole = createCluster({ rootNodes: [{ socket: { host: '127.0.0.1', port: cluster } }] });
  await whole.connect();
  await strings(whole, 'node-cluster:');
  await whole.quit();
  console.log(`node-redis|${require('redis/package.json').version}|plain and cluster|${checks} answers`);
}

main().catch((error) => {
  console.error(`node-redis: ${error.message}`);
  process.exit(1);
});
