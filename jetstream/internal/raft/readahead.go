package raft

import (
	"bytes"
	"slices"
)

// A replica requests each part of a snapshot when it has installed the one before, which leaves a long link idle most
// of the time. So the member that serves the snapshot predicts the requests, and sends a window of parts ahead of them.
// The replica still sends each request, and so acknowledges the part before. It uses a part that came ahead only if the
// part responds to exactly that request.

// maxPartsAhead limits the parts of a snapshot that have been sent ahead of their requests.
const maxPartsAhead = 64

// readAhead is the state of a transfer on the member that serves it.
type readAhead struct {
	transferID uint64 // the ID of the transfer's first request
	predict    func(request, part []byte) []byte
	next       snapshotRequest // the predicted request that has not been served yet; its data is nil if there is none
	served     []servedAhead   // the predicted requests that are served but have not arrived, oldest first
}

type servedAhead struct {
	request []byte
	bytes   int // the size of the response; 0 while it is being read
}

// handleSnapshotRequest serves a request for a part of a snapshot, unless the part was sent ahead.
func (g *Group) handleSnapshotRequest(p *peer, x *framePart) {
	a := g.readAheads[x.from]
	switch {
	case x.logPosition.Index == 0:
		a = g.beginReadAhead(x)
	case a == nil:
	case len(a.served) == 0:
		a.next.part.data = nil
	case bytes.Equal(a.served[0].request, x.data):
		a.served, g.snapshotSentAt = a.served[1:], g.host.ticks
		g.readAheadIfRoom(a)
		return
	default: // a request was lost
		delete(g.readAheads, x.from)
		a = nil
	}
	g.sendSnapshot(snapshotRequest{from: p, part: *x, deadlineTick: g.host.ticks + snapshotTimeoutTicks, readAhead: a}, g.applied)
}

// beginReadAhead returns the state for the transfer that the request x begins, or nil if no parts can be sent ahead.
func (g *Group) beginReadAhead(x *framePart) *readAhead {
	delete(g.readAheads, x.from)
	predictor, ok := g.stateMachine.(SnapshotPredictor)
	if !ok || g.host.pacer == nil {
		return nil
	}
	if g.readAheads == nil {
		g.readAheads = make(map[uint64]*readAhead)
	}
	a := &readAhead{transferID: x.number, predict: predictor.NewSnapshotPredictor()}
	g.readAheads[x.from] = a
	return a
}

// sendSnapshotPart sends the response to r, and then reads the next part ahead.
func (g *Group) sendSnapshotPart(r *snapshotRequest, response *framePart) {
	a := r.readAhead
	isCurrent := a != nil && g.readAheads[response.to] == a
	if r.isPredicted {
		if !isCurrent {
			return
		}
		response.kind = partSnapshotAhead
		response.number = a.transferID
		response.request = r.part.data
		if n := len(a.served); n > 0 {
			a.served[n-1].bytes = len(response.data)
		}
	}
	g.host.send(r.from, response)
	if isCurrent {
		next := framePart{from: response.to, logPosition: response.logPosition, data: a.predict(r.part.data, response.data)}
		a.next = snapshotRequest{from: r.from, part: next, readAhead: a, isPredicted: true}
		g.readAheadIfRoom(a)
	}
}

// readAheadIfRoom serves the next predicted request, unless a window of parts is ahead already.
func (g *Group) readAheadIfRoom(a *readAhead) {
	r := a.next
	if r.part.data == nil || len(a.served) >= maxPartsAhead {
		return
	}
	ahead := 0
	for _, s := range a.served {
		ahead += s.bytes
	}
	if w := g.host.window(r.from); !w.IsLong || ahead >= w.Bytes {
		return
	}
	a.next.part.data, a.served = nil, append(a.served, servedAhead{request: r.part.data})
	r.deadlineTick = g.host.ticks + snapshotTimeoutTicks
	g.sendSnapshot(r, g.applied)
}

// receiveSnapshotAhead keeps a part of a snapshot until this replica requests it.
func (g *Group) receiveSnapshotAhead(x *framePart) {
	c := &g.catchUp
	isOfThisTransfer := c.fetching && x.from == c.sourceMemberID && x.number == c.transferID
	if isOfThisTransfer && len(c.partsAhead) <= maxPartsAhead {
		c.partsAhead = append(c.partsAhead, x)
		g.usePartAhead()
	}
}

// usePartAhead takes the response to the open request from the parts that came ahead, if it is there.
func (g *Group) usePartAhead() {
	c := &g.catchUp
	if len(c.partsAhead) == 0 || c.lastResponseID == c.lastRequestID {
		return
	}
	x := c.partsAhead[0]
	if c.nextRequest == nil || !bytes.Equal(x.request, c.nextRequest) {
		// A part was lost, so the transfer will time out.
		c.partsAhead = nil
		return
	}
	c.partsAhead = slices.Delete(c.partsAhead, 0, 1)
	x.number = c.lastRequestID
	g.receiveSnapshot(x)
}
