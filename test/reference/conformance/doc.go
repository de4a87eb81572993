// Package conformance runs scenarios against server processes, and compares everything that clients can observe with
// outcomes recorded from nats-server. README.md describes the files of a scenario and how to record one.
//
// A run is owned by the goroutine of its test. The only other goroutines are the read loops of its connections, which
// share only their [client] and the run's [inbox] with the test.
package conformance
