package raft

import (
	"bytes"
	"encoding/binary"
	"errors"

	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/midge-nats/midge/jetstream/store"
)

// A proposal that is too large for one entry is split into pieces, which are consecutive entries of one term:
//
//	pieceMarker | number of earlier pieces | number of later pieces | data
//	  1 byte      uvarint                    uvarint
//
// The state machine sees one entry, with the index of the first piece, once the last piece is committed. If the leader
// is lost before that, the proposal has no effect. So the size of a proposal never ends a group. [JC-190]
const (
	pieceMarker = 0xff
	// maxProposalBytes is the maximum size of a proposal. It is that of the largest segment of a store, which takes it
	// whole.
	maxProposalBytes = 1 << 30
)

var errMalformedPiece = errors.New("it is a malformed or misplaced piece of a proposal")

// splitLimits says which proposals are split, and how. Tests lower them.
type splitLimits struct {
	wholeBytes int // the size of the largest proposal that is one entry
	pieceBytes int // the size of the data in a piece
}

var defaultSplitLimits = splitLimits{wholeBytes: maxEntryBytes, pieceBytes: 1 << 20}

// mustSplit reports whether a proposal cannot be an entry as it is.
func (l splitLimits) mustSplit(proposal []byte) bool {
	return len(proposal) > l.wholeBytes || isPiece(proposal)
}

// split returns the pieces of a proposal.
func (l splitLimits) split(proposal []byte) [][]byte {
	pieces := make([][]byte, (len(proposal)+l.pieceBytes-1)/l.pieceBytes)
	for i := range pieces {
		data := proposal[i*l.pieceBytes : min((i+1)*l.pieceBytes, len(proposal))]
		b := binary.AppendUvarint([]byte{pieceMarker}, uint64(i))
		b = binary.AppendUvarint(b, uint64(len(pieces)-1-i))
		pieces[i] = append(b, data...)
	}
	return pieces
}

// isPiece reports whether the data of a normal entry is a piece.
func isPiece(data []byte) bool { return len(data) > 0 && data[0] == pieceMarker }

// partialProposal collects the pieces of a proposal from the log. The zero value has none.
type partialProposal struct {
	index  uint64 // of the first piece
	pieces [][]byte
}

// add takes the next entry of the log. If that is or completes a proposal, add returns the proposal and its index, and
// otherwise nil. The state machine must have the proposals up to stateMachineIndex, whose first pieces may have been
// compacted.
func (p *partialProposal) add(e *pb.Entry, stateMachineIndex uint64) (index uint64, proposal []byte, err error) {
	data := e.GetData()
	if e.GetType() != pb.EntryNormal || len(data) == 0 {
		*p = partialProposal{} // the leader that has proposed the pieces is gone
		return 0, nil, nil
	}
	if !isPiece(data) {
		*p = partialProposal{}
		return e.GetIndex(), data, nil
	}
	v := store.Varints{Rest: data[1:]}
	numEarlier, numLater := v.Uint(), v.Uint()
	if v.Bad || len(v.Rest) == 0 || numEarlier >= e.GetIndex() {
		return 0, nil, errMalformedPiece
	}
	index = e.GetIndex() - numEarlier
	if numEarlier == 0 {
		*p = partialProposal{index: index}
	}
	if p.index != index || uint64(len(p.pieces)) != numEarlier {
		*p = partialProposal{}
		if index > stateMachineIndex {
			return 0, nil, errMalformedPiece
		}
		return 0, nil, nil
	}
	p.pieces = append(p.pieces, v.Rest)
	if numLater > 0 {
		return 0, nil, nil
	}
	proposal = bytes.Join(p.pieces, nil)
	*p = partialProposal{}
	return index, proposal, nil
}

// snapshotIndex returns the index of a snapshot that is taken now. The log after it must have all pieces of a proposal
// that the state machine lacks.
func (g *Group) snapshotIndex() uint64 {
	if g.partial.index > g.stateMachineIndex {
		return g.partial.index - 1
	}
	return g.applied
}
