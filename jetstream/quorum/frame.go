package quorum

import (
	"encoding/binary"
	"errors"
	"math"

	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/midge-nats/midge/jetstream/journal"
	"github.com/midge-nats/midge/jetstream/store"
)

// Frame between two servers. Numbers are uvarints where no size is given; fixed ones are
// little endian.
//
//	version 1 | disk 8 | run 8 | place 8 | to 8 | parts...
//
// disk, run and place name the sender and say how far its journal is, see peer.go. to is the disk
// of the receiver: a server that has lost its disk takes nothing that was meant for the member it
// was before. A part is
//
//	kind 1 | group: length, name | to | from | ...
//
// with the members' numbers and, by its kind:
//
//	message: type 1 | flags 1 | term | log term | index | commit | hint | entries: n, (term, kind 1, length, bytes)...
//	rest:    term | index
//	removed, left out, alive:
//	ask:     number | index | length, bytes
//	state:   number | index | term | members | length, bytes
//	doubt:   last term | last index | agreed term | agreed index | term | known 1
//	word:    last term | last index | term, 0 if it does not lead | known 1
//	heard:   disk 8 | run 8 | place 8       (without group)
//	fine:    disk 8 | run 8 | place 8       (without group)
//
// Everything that comes in is checked against these limits, and against what the library
// would not survive.
const (
	frameVersion = 1
	frameHead    = 1 + 4*8

	// frameBytes is where a frame is sent off and another one begun.
	frameBytes = 1 << 20
	// MaxPartBytes bounds a part of a machine's state.
	MaxPartBytes = 1 << 20
	// MaxEntryBytes bounds an entry.
	MaxEntryBytes = journal.MaxEntryBytes
	// maxEntries bounds those of one message, which take more memory than bytes.
	maxEntries = 1 << 14
	// MaxFrameBytes bounds a frame: one entry of the largest size, behind others.
	MaxFrameBytes = MaxEntryBytes + 2*frameBytes
)

type partKind uint8

const (
	partMessage   partKind = 1 + iota // of the library
	partRest                          // the group rests: no more heartbeats
	partRemoved                       // who gets it is not a member any more
	partAsk                           // for a part of the state
	partState                         // a part of the state
	partHeard                         // what was last heard from the one that gets it
	partConfirmed                     // that this is in its journal
	partLeftOut                       // who gets it is not a member any more, and what it has may differ (rescue.go)
	partAlive                         // who sends it takes itself for a member, and is told if it is none
	partDoubt                         // who sends it may have forgotten something, and asks how far others are (doubt.go)
	partWord                          // the answer
)

// Flags of a message.
const (
	flagReject   = 1 << iota
	flagTransfer // the vote is asked for by order of the leader
)

// campaignTransfer is the context by which the library tells votes of that kind.
const campaignTransfer = "CampaignTransfer"

var errFrame = errors.New("frame is malformed")

// mark is how far the journal on a disk was in one run of its server.
type mark struct{ disk, run, place uint64 }

func appendMark(b []byte, m mark) []byte {
	for _, x := range [...]uint64{m.disk, m.run, m.place} {
		b = binary.LittleEndian.AppendUint64(b, x)
	}
	return b
}

func readMark(v *store.Varints) (m mark) {
	if b := v.Bytes(3 * 8); b != nil {
		m = mark{binary.LittleEndian.Uint64(b), binary.LittleEndian.Uint64(b[8:]), binary.LittleEndian.Uint64(b[16:])}
	}
	return m
}

// part is one part of a frame.
type part struct {
	kind     partKind
	group    string
	to, from uint64
	message  *pb.Message  // message
	at       journal.Mark // rest, ask, state, doubt, word
	agreed   journal.Mark // doubt: the last entry that the sender knows to be agreed on
	known    bool         // doubt: it takes messages of the receiver; word: the sender has what was agreed on there
	number   uint64       // ask, state; doubt, word: a term
	members  members      // state
	data     []byte       // ask, state
	mark     mark         // heard, fine
}

func appendPart(b []byte, p *part) []byte {
	u := binary.AppendUvarint
	b = append(b, byte(p.kind))
	if p.kind == partHeard || p.kind == partConfirmed {
		return appendMark(b, p.mark)
	}
	b = append(u(b, uint64(len(p.group))), p.group...)
	b = u(u(b, p.to), p.from)
	switch p.kind {
	case partMessage:
		b = appendMessage(b, p.message)
	case partRest:
		b = u(u(b, p.at.Term), p.at.Index)
	case partDoubt, partWord:
		b = u(u(b, p.at.Term), p.at.Index)
		if p.kind == partDoubt {
			b = u(u(b, p.agreed.Term), p.agreed.Index)
		}
		b = append(u(b, p.number), 0)
		if p.known {
			b[len(b)-1] = 1
		}
	case partAsk:
		b = append(u(u(u(b, p.number), p.at.Index), uint64(len(p.data))), p.data...)
	case partState:
		b = u(u(u(b, p.number), p.at.Index), p.at.Term)
		b = appendMembers(b, &p.members)
		b = append(u(b, uint64(len(p.data))), p.data...)
	case partRemoved, partLeftOut, partAlive, partHeard, partConfirmed:
	}
	return b
}

func readPart(v *store.Varints) (p part, err error) {
	p.kind = partKind(v.Byte())
	if p.kind == partHeard || p.kind == partConfirmed {
		p.mark = readMark(v)
		return p, checkPart(v, true)
	}
	p.group = string(v.Bytes(v.Count(1)))
	p.to, p.from = v.Uint(), v.Uint()
	if v.Bad || !validName(p.group) || !validMember(p.to) || !validMember(p.from) {
		return p, errFrame
	}
	switch p.kind {
	case partMessage:
		p.message, err = readMessage(v)
		if err == nil {
			p.message.To, p.message.From = &p.to, &p.from
		}
		return p, err
	case partRest:
		p.at.Term, p.at.Index = v.Uint(), v.Uint()
	case partRemoved, partLeftOut, partAlive:
	case partDoubt, partWord:
		p.at = journal.Mark{Term: v.Uint(), Index: v.Uint()}
		if p.kind == partDoubt {
			p.agreed = journal.Mark{Term: v.Uint(), Index: v.Uint()}
		}
		p.number, p.known = v.Uint(), v.Byte() != 0
	case partAsk:
		p.number, p.at.Index = v.Uint(), v.Uint()
		p.data = v.Bytes(v.Count(1))
	case partState:
		p.number, p.at = v.Uint(), journal.Mark{Index: v.Uint(), Term: v.Uint()}
		if p.members, err = readMembers(v); err != nil {
			return p, err
		}
		p.data = v.Bytes(v.Count(1))
	default:
		return p, errFrame
	}
	return p, checkPart(v, len(p.data) <= MaxPartBytes)
}

func checkPart(v *store.Varints, ok bool) error {
	if v.Bad || !ok {
		return errFrame
	}
	return nil
}

// validName reports whether a group can have a name. Those with a dollar are the host's
// own logs.
func validName(name string) bool {
	return name != "" && len(name) <= journal.MaxNameBytes && name[0] != '$'
}

// validMember reports whether a number can be a member's. The highest ones mean something
// to the library.
func validMember(id uint64) bool { return id > 0 && id < math.MaxUint32 }

// fromPeers are the messages that another server may send. All others are the library's
// own affair.
var fromPeers = map[pb.MessageType]bool{
	pb.MsgApp: true, pb.MsgAppResp: true, pb.MsgVote: true, pb.MsgVoteResp: true, pb.MsgPreVote: true, pb.MsgPreVoteResp: true,
	pb.MsgHeartbeat: true, pb.MsgHeartbeatResp: true, pb.MsgTimeoutNow: true, pb.MsgSnap: true,
}

// isHeartbeat reports whether a message is a heartbeat or its answer. Their hint is the library's count of
// questions whether the leader still leads, 0 if none is open.
func isHeartbeat(kind pb.MessageType) bool {
	return kind == pb.MsgHeartbeat || kind == pb.MsgHeartbeatResp
}

func appendMessage(b []byte, m *pb.Message) []byte {
	u := binary.AppendUvarint
	flags := byte(0)
	if m.GetReject() {
		flags |= flagReject
	}
	if string(m.GetContext()) == campaignTransfer {
		flags |= flagTransfer
	}
	hint := m.GetRejectHint()
	if isHeartbeat(m.GetType()) && len(m.GetContext()) == 8 {
		hint = binary.LittleEndian.Uint64(m.GetContext())
	}
	b = append(b, byte(m.GetType()), flags)
	for _, x := range [...]uint64{m.GetTerm(), m.GetLogTerm(), m.GetIndex(), m.GetCommit(), hint, uint64(len(m.GetEntries()))} {
		b = u(b, x)
	}
	for _, e := range m.GetEntries() {
		b = append(u(b, e.GetTerm()), byte(e.GetType()))
		b = append(u(b, uint64(len(e.GetData()))), e.GetData()...)
	}
	return b
}

// readMessage reads a message. Its entries' data are parts of the frame.
func readMessage(v *store.Varints) (*pb.Message, error) {
	kind, flags := pb.MessageType(v.Byte()), v.Byte()
	term, logTerm, index, commit, hint := v.Uint(), v.Uint(), v.Uint(), v.Uint(), v.Uint()
	n := v.Count(3)
	if v.Bad || !fromPeers[kind] || flags&^(flagReject|flagTransfer) != 0 || term == 0 || logTerm > term && kind == pb.MsgApp ||
		n > 0 && kind != pb.MsgApp || n > maxEntries || index > math.MaxUint64/2 || commit > math.MaxUint64/2 || hint > math.MaxUint64/2 {
		return nil, errFrame
	}
	m := &pb.Message{Type: &kind, Term: &term, LogTerm: &logTerm, Index: &index, Commit: &commit, RejectHint: &hint}
	if flags&flagReject != 0 {
		m.Reject = new(true)
	}
	if flags&flagTransfer != 0 {
		m.Context = []byte(campaignTransfer)
	}
	if isHeartbeat(kind) && hint > 0 {
		m.Context, m.RejectHint = binary.LittleEndian.AppendUint64(nil, hint), nil
	}
	last := logTerm
	for i := range n {
		e := journal.Entry{Mark: journal.Mark{Index: index + 1 + uint64(i), Term: v.Uint()}, Kind: v.Byte()}
		e.Data = v.Bytes(v.Count(1))
		if e.Term < last || e.Term > term || e.Kind != byte(pb.EntryNormal) && e.Kind != byte(pb.EntryConfChangeV2) || len(e.Data) > MaxEntryBytes {
			return nil, errFrame
		}
		last = e.Term
		m.Entries = append(m.Entries, toRaft(&e))
	}
	return m, checkPart(v, true)
}
