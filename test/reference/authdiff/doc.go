// Package authdiff compares whom midge and nats-server admit, what they permit, and what they show.
//
// A scenario starts servers and fills a table of cells with what it observes. It runs once with each program, and the
// two tables must be equal, except for the cells that a line of the table of differences describes.
//
//	go test -run Recording               # a sample against the recorded outcomes of nats-server; -all for all
//	go test -run BothServers             # against a running nats-server, which also checks the recording
//	go test -run BothServers -record     # rewrite the recording
//
// To add a configuration, add a setup and record again. To add credentials, add a login. The lines of the table of
// differences are in table_*_test.go.
//
// nats-server has no MQTT 5, and the tests do not link it. MQTT 5 is therefore held against its outcome for MQTT 3.1.1,
// and an in-process client against its outcome for a TCP client.
package authdiff
