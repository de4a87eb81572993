// Compare measures NATS servers side by side. It starts each binary in turn, puts the same load on
// it over loopback, and prints the medians of several rounds with the factor by which each server
// beats the last one. The order changes from round to round, so that a drift in the machine's speed
// affects all servers alike.
//
//	go run ./test/compare -bin new=./midge -bin old=/usr/bin/midge -run '^route-' -rounds 5
//
// Most workloads use raw sockets, so that the clients take little CPU time from the servers. On a busy machine, the
// "cpu" metric (the servers' CPU time) is more reliable than "rate". CPU time and memory are measured on Linux only.
// The program does not check that every message arrives intact: tests do that.
//
// Many workloads also have a limit: what the machine achieves with relays that only copy bytes, and with the disk's own
// rate of syncs. See limits.go.
//
// The workloads named outage- measure how long applications stand still while an operator works. See load_outages.go.
//
// The workloads named many- have parallel work in them. See load_parallel.go.
//
// The workloads named paced- publish at the same steady rate to each binary, and measure the slowest publishes. See
// load_paced.go.
//
// The MQTT workloads with one server also run on Mosquitto, if -mosquitto is given and it is installed.
//
// With -page it also rewrites the table of docs/reference/performance.md, which is what make bench-compare does.
package main
