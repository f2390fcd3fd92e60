// Drives a server through redigo, and a cluster through redisc, and checks every answer.
//
// usage: go run main.go PLAIN_PORT CLUSTER_PORT      (of any node of this machine)
package main

import (
	"fmt"
	"os"

	"github.com/gomodule/redigo/redis"
	"github.com/mna/redisc"
)

var checks = 0

func check(found interface{}, err error, expected, what string) {
	checks++
	if text := fmt.Sprint(found); err != nil || text != expected {
		fmt.Fprintf(os.Stderr, "redigo: %s: found %s (%v), expected %s\n", what, text, err, expected)
		os.Exit(1)
	}
}

func dial(port string) redis.Conn {
	client, err := redis.Dial("tcp", "127.0.0.1:"+port)
	check("", err, "", "connecting")
	return client
}

func strings(connect func() redis.Conn, prefix string) {
	for i := 0; i < 100; i++ {
		client, key := connect(), fmt.Sprint(prefix, i)
		found, err := redis.String(client.Do("SET", key, i))
		check(found, err, "OK", "SET")
		number, err := redis.Int(client.Do("INCR", key))
		check(number, err, fmt.Sprint(i+1), "INCR")
	}
}

func main() {
	client := dial(os.Args[1])
	strings(func() redis.Conn { return client }, "go:")
	for _, words := range [][]interface{}{{"MULTI"}, {"SET", "{t}a", 1}, {"INCR", "{t}a"}} {
		check("", client.Send(words[0].(string), words[1:]...), "", "a pipeline")
	}
	values, err := redis.Values(client.Do("EXEC"))
	check(values, err, "[OK 2]", "EXEC")
	script := redis.NewScript(1, "return {KEYS[1], ARGV[1]}")
	words, err := redis.Strings(script.Do(client, "k", "x"))
	check(words, err, "[k x]", "EVALSHA, then EVAL")

	listener := redis.PubSubConn{Conn: dial(os.Args[1])}
	check("", listener.Subscribe("go:news"), "", "SUBSCRIBE")
	check(listener.Receive().(redis.Subscription).Count, nil, "1", "the confirmation")
	_, err = client.Do("PUBLISH", "go:news", "hello")
	check("", err, "", "PUBLISH")
	check(string(listener.Receive().(redis.Message).Data), nil, "hello", "a message")

	cluster := &redisc.Cluster{StartupNodes: []string{"127.0.0.1:" + os.Args[2]}}
	check("", cluster.Refresh(), "", "CLUSTER SLOTS")
	strings(cluster.Get, "go-cluster:")
	fmt.Printf("redigo, redisc|%s|plain and cluster|%d answers\n", os.Getenv("REDIGO_VERSION"), checks)
}
