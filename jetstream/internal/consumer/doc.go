// Package consumer decides what a consumer delivers next, and to whom.
//
// A Consumer lives on the goroutine of its stream. The stream calls Deliver when there may be
// something to deliver, and Handle with acknowledgements, pulls and flow control replies. The
// consumer sees its stream through the interface Stream. It reads messages and its own state from
// the stream's store, and changes that state only through Stream.Propose.
//
// deliver.go has the steps of a delivery. pull.go, push.go and priority.go choose the receiver,
// redelivery.go repeats deliveries, and ack.go handles acknowledgements.
package consumer
