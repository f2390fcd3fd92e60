# Drives a server through redis-rb and checks every answer.
#
# usage: ruby ruby.rb PLAIN_PORT CLUSTER_PORT      (of any node of this machine)
require 'redis'

plain, cluster = ARGV
$checks = 0

def check(found, expected, what)
  $checks += 1
  abort "redis-rb: #{what}: found #{found.inspect}, expected #{expected.inspect}" if found != expected
end

def strings(client, prefix)
  100.times do |i|
    check client.set("#{prefix}#{i}", i), 'OK', 'SET'
    check client.incr("#{prefix}#{i}"), i + 1, 'INCR'
  end
  found = client.multi { |steps| steps.set('{t}a', 1); steps.incr('{t}a'); steps.get('{t}a') }
  check found, ['OK', 2, '2'], 'EXEC'
end

client = Redis.new(port: plain)
strings client, 'ruby:'
check client.pipelined { |steps| steps.set('ruby:p', 1); steps.get('ruby:p') }, %w[OK 1], 'a pipeline'
client.mapped_hmset('ruby:hash', { name: 'Ios', size: 108 })
check client.hgetall('ruby:hash'), { 'name' => 'Ios', 'size' => '108' }, 'HGETALL'
client.zadd('ruby:scores', [[2.5, 'b'], [1, 'a']])
check client.zrange('ruby:scores', 0, -1, with_scores: true), [['a', 1.0], ['b', 2.5]], 'ZRANGE'
check client.eval('return {KEYS[1], ARGV[1]}', keys: ['k'], argv: ['x']), %w[k x], 'EVAL'
listener = Thread.new do
  Redis.new(port: plain).subscribe('ruby:news') do |on|
    on.message { |_, message| Thread.current[:heard] = message; Thread.exit }
  end
end
nil while client.publish('ruby:news', 'hello').zero?
listener.join
check listener[:heard], 'hello', 'a message'
client.rpush('ruby:jobs', 'dig')
check client.blpop('ruby:jobs', timeout: 1), ['ruby:jobs', 'dig'], 'BLPOP'
check client.watch('ruby:0') { client.multi { |steps| steps.incr('ruby:0') } }, [2], 'WATCH'
check client.scan_each(match: 'ruby:1?').count, 10, 'SCAN'
strings Redis.new(name: 'mymaster', sentinels: [{ host: '127.0.0.1', port: plain }], role: :master), 'ruby-sentinel:'
strings Redis.new(cluster: ["redis://127.0.0.1:#{cluster}"]), 'ruby-cluster:'
puts "redis-rb|#{Redis::VERSION}|plain, Sentinel and cluster|#{$checks} answers"
