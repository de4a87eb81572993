package cluster

import (
	"encoding/binary"
	"errors"

	"github.com/midge-nats/midge/internal/base/bufpool"
)

// A message between two servers carries one frame of their Raft groups, and acknowledges the frames that the sender
// has received from the other server. Field sizes are in bytes, and numbers are little endian.
//
//	version 1 | length 1, name of the sender | run 8 | sent 8 | their run 8 | received 8 | frame
//
// The fields "run" and "their run" are the run IDs of the sender and the receiver; a server picks a new run ID each
// time it starts. The field "sent" counts the bytes of all frames sent to the receiver, this frame included. The field
// "received" counts the bytes of the receiver's frames that the sender has processed or that were lost. These counters
// provide flow control, so that a slow server or link is not sent more than it can handle. The groups hold back bulk
// data that does not fit into the window (window.go). Other frames are dropped beyond maxUnackedBytes, which the groups
// tolerate. Small frames are always sent, because they carry the acknowledgements.
const (
	messageVersion     = 1
	messageHeaderBytes = 2 + 4*8

	// maxUnackedBytes is how many bytes of all kinds may be in flight to a server.
	maxUnackedBytes = 3 * maxWindowBytes
	// smallFrameBytes is the size up to which a frame of Raft messages is sent even beyond maxUnackedBytes.
	smallFrameBytes = 8 << 10
)

var errMalformedMessage = errors.New("malformed Raft message from another server")

// flowControl is the flow control state for the messages between this server and one other server.
type flowControl struct {
	sentBytes     uint64 // bytes of frames sent
	ackedBytes    uint64 // how many of the sent bytes were acknowledged
	peerRunID     uint64 // the other server's run ID
	receivedBytes uint64 // bytes from the other server since it started, including lost ones

	window    window
	admission admission // from the other server's latest announcement
}

// hasRoomFor reports whether few enough bytes are in flight to send a frame.
func (w *flowControl) hasRoomFor(frame []byte) bool {
	return len(frame) <= smallFrameBytes || w.sentBytes-w.ackedBytes <= maxUnackedBytes
}

// wrapFrame appends to b a message for the other server, consisting of a header and the given frame of Raft messages.
func (w *flowControl) wrapFrame(b []byte, server string, run uint64, frame []byte) []byte {
	w.sentBytes += uint64(len(frame))
	b = bufpool.Grow(b, messageHeaderBytes+len(server)+len(frame))
	b = append(append(b, messageVersion, byte(len(server))), server...)
	for _, x := range [...]uint64{run, w.sentBytes, w.peerRunID, w.receivedBytes} {
		b = binary.LittleEndian.AppendUint64(b, x)
	}
	return append(b, frame...)
}

// flowControlHeader is the header of a message between two servers. It precedes the Raft frame, and carries the flow
// control counters.
type flowControlHeader struct {
	server   string // the sender's name
	run      uint64 // the sender's run ID, which changes when the sender restarts
	sent     uint64 // total bytes of frames sent to the receiver, including this frame
	theirRun uint64 // the receiver's run ID, as far as the sender knows
	received uint64 // total bytes of the receiver's frames that the sender has processed or that were lost
}

// parseMessage splits a message from another server into its header and its frame of Raft messages. The frame aliases
// b.
func parseMessage(b []byte) (h flowControlHeader, frame []byte, err error) {
	if len(b) < 2 || b[0] != messageVersion || b[1] == 0 || len(b) < messageHeaderBytes+int(b[1]) {
		return h, nil, errMalformedMessage
	}
	nameEnd := 2 + int(b[1])
	h.server, b = string(b[2:nameEnd]), b[nameEnd:]
	for i, x := range []*uint64{&h.run, &h.sent, &h.theirRun, &h.received} {
		*x = binary.LittleEndian.Uint64(b[8*i:])
	}
	return h, b[4*8:], nil
}

// applyHeader updates the counters from a received header. runID identifies this run of the server; an acknowledgement
// that is meant for an earlier run is ignored.
func (w *flowControl) applyHeader(h *flowControlHeader, runID uint64) {
	if h.run != w.peerRunID {
		// The other server has restarted, so the frames in flight are lost, and it may be behind another link.
		w.window = window{}
	}
	w.peerRunID, w.receivedBytes = h.run, h.sent
	if h.theirRun == runID && h.received <= w.sentBytes {
		w.ackedBytes = max(w.ackedBytes, h.received)
		w.window.acknowledge(w.ackedBytes)
	}
}
