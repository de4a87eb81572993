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

// FastBatchReply is the parsed reply subject of a message in a fast batch:
//
//	<prefix>.<id>.<flow>.<gap>.<seq>.<op>.$FI
type FastBatchReply struct {
	ID        string
	Flow      uint64 // the most messages that the client allows between two acknowledgements
	FailOnGap bool   // the gap mode is "fail": a missing message ends the batch
	Seq       uint64 // the message's position in the batch, from 1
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
	var err error
	if r.Flow, err = strconv.ParseUint(string(t[1]), 10, 32); err != nil {
		return r, false
	}
	switch string(t[2]) {
	case "fail":
		r.FailOnGap = true
	case "ok":
	default:
		return r, false
	}
	if r.Seq, err = strconv.ParseUint(string(t[3]), 10, 64); err != nil || r.Seq == 0 {
		return r, false
	}
	if r.Op, err = strconv.Atoi(string(t[4])); err != nil || r.Op < FastStart || r.Op > FastPing {
		return r, false
	}
	return r, r.Op != FastStart || r.Seq == 1
}
