// Package diagnosis decides why a consumer is stuck, and puts that into words. [I-10]
//
// It is a pure function from Facts to a result. A stream's leader fills in all facts. The command fills in those that
// consumer info and stream info have, if the server is not a midge that can explain. So both give the same verdict in
// the same words, as do /metrics and the live page. [I-1] [I-13]
//
// causes.go has the table of the causes with their conditions, and text.go the sentences. silence.go says when silence
// is a cause, filter.go when a filter is wrong, and progress.go when a consumer falls behind. The files notes*.go have
// the notes beside the cause. docs/reference/consumer-causes.md lists them all.
package diagnosis
