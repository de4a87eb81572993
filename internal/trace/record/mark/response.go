package mark

import (
	"encoding/binary"
	"time"

	"github.com/midge-nats/midge/internal/base/field"
	"github.com/midge-nats/midge/internal/trace/record/watch"
	"github.com/midge-nats/midge/trace"
)

// Follower is who learns the way of a response. One request may have both.
type Follower uint8

// The followers. Their numbers are sent to other servers.
const (
	ForWatch     Follower = iota // an operator's watch, which sees everything
	ForRequester                 // the requester, who has sent trace.ResponseHeader
	FollowerCount
)

// Response is the state that one follower of a response passes to the next server, with the request or with the
// response. [I-40] [I-41]
type Response struct {
	RequestID uint64 // identifies the request
	Timeout   time.Duration
	// Receiver identifies the requester; package response chooses it.
	Receiver uint64

	// The remaining fields travel only with the response.
	Trace
	ResponseID uint64 // tells apart the responses to one request
	Dest       string // the requester's trace destination, in the response's account
	RequestHop string // see trace.Response
	Position   string // the response's hop id, as the follower sees it
}

// ForRequest returns the part of k that travels with the request.
func (k *Response) ForRequest() Response {
	return Response{RequestID: k.RequestID, Timeout: k.Timeout, Receiver: k.Receiver}
}

// appendResponses appends a field for each mark that is not nil. Numbers are uvarints.
//
//	+----------+---------+---------------+----------+----------+------+-------------+----------+-----------+
//	| follower | request | timeout in ns | receiver | response | dest | request hop | position | Trace     |
//	+----------+---------+---------------+----------+----------+------+-------------+----------+-----------+
//	  1          numbers                                         texts
func appendResponses(dst []byte, tag byte, marks *[FollowerCount]*Response) []byte {
	for who, k := range marks {
		if k == nil {
			continue
		}
		b := []byte{byte(who)}
		for _, n := range [...]uint64{k.RequestID, uint64(k.Timeout), k.Receiver, k.ResponseID} {
			b = binary.AppendUvarint(b, n)
		}
		b = field.AppendText(field.AppendText(field.AppendText(b, k.Dest), k.RequestHop), k.Position)
		dst = field.AppendText(append(dst, tag), field.AppendText(b, encodeTrace(&k.Trace)))
	}
	return dst
}

// decodeResponse returns marks with the mark in b added, unless that is invalid.
func decodeResponse(marks [FollowerCount]*Response, b []byte) [FollowerCount]*Response {
	if len(b) == 0 {
		return marks
	}
	who, b := Follower(b[0]), b[1:]
	var k Response
	var nanos uint64
	for _, target := range [...]*uint64{&k.RequestID, &nanos, &k.Receiver, &k.ResponseID} {
		n, size := binary.Uvarint(b)
		if size <= 0 {
			return marks
		}
		*target, b = n, b[size:]
	}
	var inner string
	for _, target := range [...]*string{&k.Dest, &k.RequestHop, &k.Position, &inner} {
		text, rest, ok := field.CutText(b)
		if !ok {
			return marks
		}
		*target, b = string(text), rest
	}
	isHop := func(hop string) bool { return hop == "" || trace.IsPosition(hop) }
	if mark := decodeTrace([]byte(inner)); mark != nil && who < FollowerCount && isHop(k.RequestHop) && isHop(k.Position) {
		k.Trace, k.Timeout = *mark, time.Duration(min(nanos, uint64(watch.MaxResponseTimeout)))
		marks[who] = &k
	}
	return marks
}
