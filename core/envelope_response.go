package core

import (
	"encoding/binary"
	"time"

	"github.com/midge-nats/midge/internal/base/field"
	"github.com/midge-nats/midge/internal/pubsub/watch"
	"github.com/midge-nats/midge/trace"
)

// responseMark is the state that one follower of a response passes to the next server, with the request or with the response.
// [I-40] [I-41]
type responseMark struct {
	request uint64 // identifies the request
	timeout time.Duration
	// receiver identifies the requester; see responseTrace.isRequester.
	receiver uint64

	// The remaining fields travel only with the response.
	traceMark
	response   uint64 // tells apart the responses to one request
	dest       string // the requester's trace destination, in the response's account
	requestHop string // see trace.Response
	position   string // the response's hop id, as the follower sees it
}

// forRequest returns the part of k that travels with the request.
func (k *responseMark) forRequest() responseMark {
	return responseMark{request: k.request, timeout: k.timeout, receiver: k.receiver}
}

// appendResponseMarks appends a field for each mark that is not nil. Numbers are uvarints.
//
//	+----------+---------+---------------+----------+----------+------+-------------+----------+-----------+
//	| follower | request | timeout in ns | receiver | response | dest | request hop | position | traceMark |
//	+----------+---------+---------------+----------+----------+------+-------------+----------+-----------+
//	  1          numbers                                         texts
func appendResponseMarks(dst []byte, tag byte, marks *[followerCount]*responseMark) []byte {
	for who, k := range marks {
		if k == nil {
			continue
		}
		b := []byte{byte(who)}
		for _, n := range [...]uint64{k.request, uint64(k.timeout), k.receiver, k.response} {
			b = binary.AppendUvarint(b, n)
		}
		b = field.AppendText(field.AppendText(field.AppendText(b, k.dest), k.requestHop), k.position)
		dst = field.AppendText(append(dst, tag), field.AppendText(b, encodeTraceMark(&k.traceMark)))
	}
	return dst
}

// decodeResponseMark returns marks with the mark in b added, unless that is invalid. b is not empty.
func decodeResponseMark(marks [followerCount]*responseMark, b []byte) [followerCount]*responseMark {
	who, b := follower(b[0]), b[1:]
	var k responseMark
	var timeout uint64
	for _, target := range [...]*uint64{&k.request, &timeout, &k.receiver, &k.response} {
		n, size := binary.Uvarint(b)
		if size <= 0 {
			return marks
		}
		*target, b = n, b[size:]
	}
	var inner string
	for _, target := range [...]*string{&k.dest, &k.requestHop, &k.position, &inner} {
		text, rest, ok := field.CutText(b)
		if !ok {
			return marks
		}
		*target, b = string(text), rest
	}
	isHop := func(hop string) bool { return hop == "" || trace.IsPosition(hop) }
	if mark := decodeTraceMark([]byte(inner)); mark != nil && who < followerCount && isHop(k.requestHop) && isHop(k.position) {
		k.traceMark, k.timeout = *mark, time.Duration(min(timeout, uint64(watch.MaxResponseTimeout)))
		marks[who] = &k
	}
	return marks
}
