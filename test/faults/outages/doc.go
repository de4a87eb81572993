// Package outages measures what applications notice while an operator works on a cluster.
//
// An activity is one way to use nats.go, with the library's default timeouts and retries. [Start] runs each activity
// with one client on each server, and [Applications.Measure] reports the longest time in which one of them made no
// progress.
//
// The package knows servers only through a function that connects to them. The simulation of whole servers uses it on
// fake time, and test/compare with real processes.
package outages
