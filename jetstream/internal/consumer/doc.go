// Package consumer implements JetStream consumers. It decides which message a consumer delivers next, and to which
// client.
//
// A Consumer runs on the goroutine of its stream. The stream calls Deliver when there may be messages to deliver, and
// Handle for acknowledgements, pull requests and flow control responses. The consumer uses its stream through the
// Stream interface. It reads messages and its own state from the stream's store, and changes that state only through
// Stream.Propose.
//
// deliver.go has the steps of a delivery. pull.go, push.go and priority.go choose the receiver, redelivery.go
// redelivers messages, and ack.go handles acknowledgements. marks.go keeps what was not acknowledged, and failed.go
// and retry.go list and repeat it.
//
// observe.go reports what happens to a message, as one event. Its observer (package event) and evidence.go keep what
// the leader needs to explain the consumer (facts.go) and the state of one message (message_state.go). All of that is
// in memory and bounded.
package consumer
