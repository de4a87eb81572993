// Compare measures NATS servers side by side. It starts each binary in turn, puts the same load on
// it over loopback, and prints the medians of several rounds with the factor by which each server
// beats the last one. The order changes from round to round, so that a drift in the machine's speed
// affects all servers alike.
//
//	go run ./test/compare -bin new=./midge -bin old=/usr/bin/midge -run '^route-' -rounds 5
//
// Most load comes over raw sockets, which leaves the machine to the servers. On a busy machine cpu,
// the servers' own processor time, says more than rate. Processor time and memory are measured on
// Linux only. The program does not check that every message arrives intact: tests do that.
//
// With -page it also updates the table of docs/reference/performance.md, which is what make bench-compare does.
package main
