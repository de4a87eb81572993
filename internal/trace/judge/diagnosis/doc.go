// Package diagnosis decides why a consumer is stuck, and puts that into words. [I-10]
//
// It is a pure function from Facts to a result. A stream's leader fills in all facts. The command fills in those that
// consumer info and stream info have, if the server is not a midge that can explain. So both give the same verdict in
// the same words, as do /metrics and the live page. [I-1] [I-13]
//
// causes.go has the table of the causes with their conditions, and text.go the sentences. silence.go says when silence
// is a cause, filter.go when a filter is wrong, and progress.go when a consumer falls behind. The files notes*.go have
// the notes beside the cause. docs/how-to/stuck-consumer.md lists the causes.
//
// The notes about a consumer are:
//
//   - filter: its filter matches no subject of an empty stream, or only those before the subject transform.
//   - removed: the stream has removed messages that it had not handled.
//   - stranded: it has moved past messages of a work queue that match its filter.
//   - given_up, terminated, reset, recreated: that has happened lately.
//   - shared: another push consumer of the leader's server has its deliver subject.
//   - held: a silent or disconnected client holds a message, or one client holds all while others pull.
//   - in_progress: a message has outlasted its ack wait by reports of progress.
//   - timed_out: an ack wait has ended without an answer.
//   - paced: a setting or the delay of a NAK holds messages back.
//
// The notes about a stream are:
//
//   - refused, duplicates, no_interest: it has not stored publishes for that reason.
//   - unclaimed: a work queue has messages that no consumer's filter matches.
//   - memory: its server has just started, and may have lost the only copy.
//   - stalled: its mirror or a source is not healthy.
//   - blocked: it cannot store the next message from its origin.
package diagnosis
