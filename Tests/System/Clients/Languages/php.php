<?php
// Drives a server through PhpRedis or Predis and checks every answer.
//
// usage: php php.php phpredis|predis PLAIN_PORT CLUSTER_PORT      (of any node of this machine)
[, $library, $plain, $cluster] = $argv;
$checks = 0;

function check($found, $expected, $what) {
  global $checks, $library;
  $checks++;
  if ($found == $expected) return;
  fwrite(STDERR, "$library: $what: found " . json_encode($found) . ', expected ' . json_encode($expected) . "\n");
  exit(1);
}

function strings($client, $prefix) {
  for ($i = 0; $i < 100; $i++) {
    check((string) $client->set("$prefix$i", $i), $client instanceof Predis\Client ? 'OK' : '1', 'SET');
    check($client->incr("$prefix$i"), $i + 1, 'INCR');
  }
  check((bool) $client->expire("{$prefix}1", 100), true, 'EXPIRE');
}

if ($library == 'phpredis') {
  $client = new Redis();
  $client->connect('127.0.0.1', $plain);
  $whole = new RedisCluster(null, ["127.0.0.1:$cluster"]);
  foreach ([$client, $whole] as $each) {
    check($each->multi()->set('{t}a', 1)->incr('{t}a')->get('{t}a')->exec(), [true, 2, '2'], 'EXEC');
  }
  check($client->pipeline()->set('php:p', 1)->get('php:p')->exec(), [true, '1'], 'a pipeline');
  $client->hMSet('php:hash', ['name' => 'Ios', 'size' => 108]);
  $client->zAdd('php:scores', 2.5, 'b', 1, 'a');
  check($client->zRange('php:scores', 0, -1, true), ['a' => 1.0, 'b' => 2.5], 'ZRANGE');
  check($client->eval('return {KEYS[1], ARGV[1]}', ['k', 'x'], 1), ['k', 'x'], 'EVAL');
  $client->setOption(Redis::OPT_SCAN, Redis::SCAN_RETRY);
  $version = phpversion('redis');
} else {
  require_once 'Predis/autoload.php';
  $client = new Predis\Client("tcp://127.0.0.1:$plain");
  $whole = new Predis\Client(["tcp://127.0.0.1:$cluster"], ['cluster' => 'redis']);
  $guided = new Predis\Client(["tcp://127.0.0.1:$plain"], ['replication' => 'sentinel', 'service' => 'mymaster']);
  check($guided->incr('php:guided'), 1, 'INCR, by way of a sentinel');
  $steps = function ($each) { $each->set('{t}a', 1); $each->incr('{t}a'); $each->get('{t}a'); };
  check(array_map('strval', $client->transaction($steps)), ['OK', '2', '2'], 'EXEC');
  check(array_map('strval', $client->pipeline($steps)), ['OK', '2', '2'], 'a pipeline');
  $client->hmset('php:hash', ['name' => 'Ios', 'size' => 108]);
  check($client->eval('return {KEYS[1], ARGV[1]}', 1, 'k', 'x'), ['k', 'x'], 'EVAL');
  $version = Predis\Client::VERSION;
}
check($client->hGetAll('php:hash'), ['name' => 'Ios', 'size' => '108'], 'HGETALL');
$client->rPush('php:jobs', 'dig');
check($client->blPop(['php:jobs'], 1), ['php:jobs', 'dig'], 'BLPOP');
strings($client, "$library:");
strings($whole, "$library-cluster:");
$how = $library == 'predis' ? 'plain, Sentinel and cluster' : 'plain and cluster';
echo "$library|$version|$how|$checks answers\n";
