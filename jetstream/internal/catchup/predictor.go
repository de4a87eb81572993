package catchup

import "github.com/midge-nats/midge/jetstream/store"

// Predictor tells the sender of a snapshot which messages a [SnapshotReceiver] will request next. Its zero value is
// ready for one transfer.
type Predictor struct {
	endSeq  uint64 // the stream's next sequence in the snapshot
	nextSeq uint64 // the sequence that follows the response that is being sent
}

// PredictRequest must be called with each request of the transfer and its response. It returns the next request, or nil
// if that may be for something other than messages.
func (p *Predictor) PredictRequest(request, part []byte) []byte {
	var q snapshotRequest
	if len(request) > 0 {
		var err error
		q, err = parseSnapshotRequest(request)
		if err != nil {
			return nil
		}
	}
	if len(part) < 2 {
		return nil
	}
	hasMorePieces, piece := part[1] == 1, part[2:]
	if q.offset == 0 {
		p.nextSeq = (&store.Varints{Rest: piece}).Uint()
	}
	if q.phase == phaseBegin {
		p.endSeq = p.nextSeq
	}
	if q.phase != phaseMessages {
		return nil
	}
	switch {
	case hasMorePieces:
		q.offset += uint64(len(piece))
		return q.encode()
	case p.nextSeq > q.from && p.nextSeq < p.endSeq:
		return (&snapshotRequest{phase: phaseMessages, from: p.nextSeq}).encode()
	}
	return nil
}
