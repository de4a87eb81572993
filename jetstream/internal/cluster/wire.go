package cluster

import (
	"encoding/binary"
	"errors"
	"slices"
)

// A message between two servers carries a frame of their groups, and acknowledges what the sender has received
// from the other side. Numbers are little endian.
//
//	version 1 | length 1, name of the sender | run 8 | sent 8 | their run 8 | taken 8 | frame
//
// sent counts the bytes of all frames to that server, this one included, and taken the bytes of its
// frames that were processed or lost. So a slow server is not sent more than it can handle: a frame
// that does not fit into the window is dropped, which the groups survive. Small frames are always
// sent, because they carry the acknowledgements that open the window.
const (
	messageVersion = 1
	messageHead    = 2 + 4*8

	// windowBytes is how many bytes may be in flight to a server.
	windowBytes = 4 << 20
	// smallBytes is the size up to which a frame is sent even if the window is full.
	smallBytes = 8 << 10
)

var errMessage = errors.New("malformed Raft message from another server")

// wire counts what passes between this server and another one.
type wire struct {
	sent  uint64 // bytes
	acked uint64 // bytes of sent that were acknowledged
	run   uint64 // the other server's run ID
	taken uint64 // bytes received or lost in that run
}

// wrapFrame appends to b the message that carries a frame to the other server. It returns nil if the
// window is full.
func (w *wire) wrapFrame(b []byte, server string, run uint64, frame []byte) []byte {
	size := uint64(len(frame))
	if size > smallBytes && w.sent-w.acked > windowBytes {
		return nil
	}
	w.sent += size
	b = slices.Grow(b, messageHead+len(server)+len(frame))
	b = append(append(b, messageVersion, byte(len(server))), server...)
	for _, x := range [...]uint64{run, w.sent, w.run, w.taken} {
		b = binary.LittleEndian.AppendUint64(b, x)
	}
	return append(b, frame...)
}

// header is the part of a message before its frame.
type header struct {
	server                     string
	run, sent, theirRun, taken uint64
}

// parseMessage splits a message. The frame is a part of it.
func parseMessage(b []byte) (h header, frame []byte, err error) {
	if len(b) < 2 || b[0] != messageVersion || b[1] == 0 || len(b) < messageHead+int(b[1]) {
		return h, nil, errMessage
	}
	nameEnd := 2 + int(b[1])
	h.server, b = string(b[2:nameEnd]), b[nameEnd:]
	for i, x := range []*uint64{&h.run, &h.sent, &h.theirRun, &h.taken} {
		*x = binary.LittleEndian.Uint64(b[8*i:])
	}
	return h, b[4*8:], nil
}

// noteHeader updates the counters from a received header. Its acknowledgement counts only if it is
// for run, the current run of this server.
func (w *wire) noteHeader(h *header, run uint64) {
	w.run, w.taken = h.run, h.sent
	if h.theirRun == run && h.taken <= w.sent {
		w.acked = max(w.acked, h.taken)
	}
}
