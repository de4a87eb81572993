package raft

import "github.com/midge-nats/midge/jetstream/store"

// A message that would occupy a thin link for long is encoded and cut into fragments, each of which travels in a frame
// of its own. A server sends one such message at a time to each other server. If a fragment is lost, so is the message.

// fragment says which piece of which message a partFragment carries.
type fragment struct {
	id     uint64 // numbers the messages that the sender has cut up
	offset uint64 // where the piece begins in the encoded message
	total  uint64 // the size of the encoded message
}

// outFragments is the message that is being sent in fragments.
type outFragments struct {
	next       fragment
	rest       []byte
	isSnapshot bool
}

func (f *outFragments) isDone() bool { return len(f.rest) == 0 }

// inFragments is the message that is being received in fragments.
type inFragments struct {
	id   uint64
	data []byte
}

// beginFragments makes x the message that is sent to p in fragments.
func (h *Host) beginFragments(p *peer, x *waitingPart) {
	h.lastFragmentedID++
	encoded := appendPart(make([]byte, 0, x.bytes+smallPartBytes), &x.framePart)
	p.outFragments = outFragments{next: fragment{id: h.lastFragmentedID, total: uint64(len(encoded))}, rest: encoded, isSnapshot: !x.isAppend()}
}

// sendFragment sends the next fragment to p.
func (h *Host) sendFragment(p *peer, w Window) {
	f := &p.outFragments
	n := min(len(f.rest), w.pieceBytes())
	h.appendBulkToFrame(p, &framePart{kind: partFragment, fragment: f.next, data: f.rest[:n]}, w)
	f.next.offset += uint64(n)
	f.rest = f.rest[n:]
	if f.isDone() {
		*f = outFragments{}
	}
}

// receiveFragment adds a fragment to the message that p is sending, and dispatches the message once it is complete.
func (h *Host) receiveFragment(p *peer, x *framePart) error {
	// Any frame acknowledges the fragment, which makes room in the sender's window.
	h.sendFrameSoon(p)
	f := &p.inFragments
	if x.fragment.offset == 0 && x.fragment.id != f.id {
		*f = inFragments{id: x.fragment.id, data: make([]byte, 0, min(x.fragment.total, maxReusedFrameBytes))}
	}
	if x.fragment.id != f.id || x.fragment.offset != uint64(len(f.data)) {
		return nil
	}
	f.data = append(f.data, x.data...)
	if uint64(len(f.data)) < x.fragment.total {
		return nil
	}
	v := store.Varints{Rest: f.data}
	*f = inFragments{}
	whole, err := readPart(&v)
	if err != nil || len(v.Rest) > 0 || !whole.isBulk() {
		return errMalformedFrame
	}
	h.dispatch(p, &whole)
	return nil
}
