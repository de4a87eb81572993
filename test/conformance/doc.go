// Package conformance plays scenarios against server processes and compares all
// that clients can see with outcomes recorded from nats-server. README.md describes
// the files of a scenario and how to record one.
//
// A run belongs to the goroutine of its test. Only the read loops of its
// connections run beside it, and they share nothing with it but their [client] and
// the run's [inbox].
package conformance
