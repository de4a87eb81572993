package headers

import (
	"bytes"
	"strconv"
)

// FastSuffix is the suffix that marks the reply subject of a message in a fast batch.
var FastSuffix = []byte(".$FI")

// The operations of a fast batch. [jetstream-api.md 8.12]
const (
	FastStart  = iota // start the batch with this message
	FastAppend        // add this message to the batch
	FastCommit        // add this message and commit the batch
	FastEnd           // commit the batch without storing this message
	FastPing          // store nothing, and ask for an acknowledgement
)

// defaultFlow replaces a flow that is not a positive number.
const defaultFlow = 10

// FastBatchReply is the parsed reply subject of a message in a fast batch:
//
//	<prefix>.<id>.<flow>.<gap>.<seq>.<op>.$FI
type FastBatchReply struct {
	ID        string
	Flow      uint64 // the most messages that the client allows between two acknowledgements
	FailOnGap bool   // the gap mode is "fail": a missing message ends the batch
	Seq       uint64 // the message's position in the batch, from 1; in a ping, that of the last message sent
	Op        int    // the operation, such as FastStart or FastAppend
}

// ParseFastBatchReply parses the reply subject of a message in a fast batch.
func ParseFastBatchReply(reply []byte) (r FastBatchReply, ok bool) {
	t := bytes.Split(bytes.TrimSuffix(reply, FastSuffix), []byte("."))
	if len(t) < 6 {
		return r, false
	}
	t = t[len(t)-5:]
	r.ID = string(t[0])
	r.Flow, _ = strconv.ParseUint(string(t[1]), 10, 32)
	if r.Flow == 0 { // a flow that is too large reads as the maximum
		r.Flow = defaultFlow
	}
	switch string(t[2]) {
	case "fail":
		r.FailOnGap = true
	case "ok":
	default:
		return r, false
	}
	var err error
	// The number must fit in the count of an api.PubAck.
	r.Seq, err = strconv.ParseUint(string(t[3]), 10, strconv.IntSize-1)
	if err != nil || r.Seq == 0 {
		return r, false
	}
	r.Op, err = strconv.Atoi(string(t[4]))
	if err != nil || r.Op < FastStart || r.Op > FastPing {
		return r, false
	}
	switch r.Op {
	case FastStart:
		return r, r.Seq == 1
	case FastAppend, FastEnd:
		return r, r.Seq > 1
	}
	return r, true
}
