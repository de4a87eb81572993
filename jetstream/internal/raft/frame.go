package raft

import (
	"encoding/binary"
	"errors"
	"math"

	pb "go.etcd.io/raft/v3/raftpb"

	"github.com/midge-nats/midge/jetstream/internal/raft/journal"
	"github.com/midge-nats/midge/jetstream/store"
)

// The format of a frame between two servers. A number after a field name is its size in bytes; such fields are little
// endian. All other numbers are uvarints.
//
//	version 1 | disk 8 | run 8 | seq 8 | to 8 | parts...
//
// The fields disk, run and seq are the sender's journalPosition; see peer.go. The field "to" is the sum of the
// receiver's disk ID and run ID, so that a server that has lost its disk accepts nothing that was meant for its former
// member. A part is
//
//	kind 1 | group: length, name | to | from | ...
//
// where "to" and "from" are member IDs, and the rest depends on the kind:
//
//	message: type 1 | flags 1 | term | log term | index | commit | hint | entries: n, (term, kind 1, length, bytes)...
//	quiesce: term | index
//	removed, left out, check membership: nothing
//	snapshot request: number | index | length, bytes
//	snapshot: number | index | term | members | length, bytes
//	recovering: last term | last index | committed term | committed index | term | known 1
//	log end: last term | last index | term, 0 if the sender does not lead | known 1
//	verify position, position verified: disk 8 | run 8 | seq 8 (without group)
//	fragment: id | offset | total | length, bytes (without group)
//	snapshot ahead: as snapshot | length, request
//	snapshot queued: nothing
//
// All input is checked against the limits below, and for anything that would make etcd/raft panic.
const (
	frameVersion     = 1
	frameHeaderBytes = 1 + 4*8

	// frameFlushBytes is the size at which a frame is sent immediately, and a new frame is started.
	frameFlushBytes = 1 << 20
	// maxReusedFrameBytes is the size of the largest frame buffer that is kept for reuse.
	maxReusedFrameBytes = 3 * frameFlushBytes
	// MaxPartBytes is the maximum size of one part of a snapshot. A part is usually below 1 MiB, but must have space
	// for whatever an entry has put into the state machine.
	MaxPartBytes = maxEntryBytes
	// maxEntryBytes is the maximum size of a log entry.
	maxEntryBytes = journal.MaxEntryBytes
	// maxEntriesPerMessage is the maximum number of entries in one message. The size limit alone is not enough, because
	// entries take more space in memory than on the wire.
	maxEntriesPerMessage = 1 << 14
	// maxFrameBytes is the maximum size of a frame. It leaves space for an entry of the maximum size in a frame that
	// already contains other parts.
	maxFrameBytes = maxEntryBytes + 2*frameFlushBytes
)

// framePartKind is the type of a framePart, which is one message within a frame.
type framePartKind uint8

const (
	partMessage          framePartKind = 1 + iota // an etcd/raft message
	partQuiesce                                   // the leader quiesces the group and stops sending heartbeats
	partRemoved                                   // the receiver was removed from the group
	partSnapshotRequest                           // requests a part of a snapshot
	partSnapshot                                  // the response to partSnapshotRequest, with snapshot data
	partVerifyPosition                            // asks the receiver whether its journal still contains a position
	partPositionVerified                          // the positive response to partVerifyPosition
	partDroppedByRescue                           // a rescue has dropped the receiver from the group; its data may differ (rescue.go)
	partCheckMembership                           // asks whether the sender is still a member; no response means yes
	partRecovering                                // the sender may have lost entries, and asks where the receiver's log ends
	partLogEnd                                    // the response to partRecovering
	partFragment                                  // a piece of a large part (fragment.go)
	partSnapshotQueued                            // the requested part of a snapshot is waiting for the link
	partSnapshotAhead                             // the response to a partSnapshotRequest that is expected (readahead.go)
)

// Flags of a message.
const (
	flagReject   = 1 << iota
	flagTransfer // the vote request is part of a leadership transfer
)

// campaignTransfer is the message context by which etcd/raft recognizes the vote requests of a leadership transfer.
const campaignTransfer = "CampaignTransfer"

var errMalformedFrame = errors.New("frame is malformed")

// journalPosition is the position of a server's journal: the disk ID, the ID of the server's current run, and the
// number of the last durable record. See peer.go.
type journalPosition struct{ disk, run, seq uint64 }

func appendJournalPosition(b []byte, m journalPosition) []byte {
	for _, x := range [...]uint64{m.disk, m.run, m.seq} {
		b = binary.LittleEndian.AppendUint64(b, x)
	}
	return b
}

func readJournalPosition(v *store.Varints) (m journalPosition) {
	if b := v.Bytes(3 * 8); b != nil {
		m = journalPosition{binary.LittleEndian.Uint64(b), binary.LittleEndian.Uint64(b[8:]), binary.LittleEndian.Uint64(b[16:])}
	}
	return m
}

// framePart is one message within a frame. Which fields are used depends on its kind.
type framePart struct {
	kind        framePartKind
	group       string
	to, from    uint64              // member IDs
	message     *pb.Message         // for partMessage
	logPosition journal.LogPosition // the index and term of a snapshot, or else of the sender's last entry
	committed   journal.LogPosition // for partRecovering: the last entry that the sender knows to be committed
	// known is a flag whose meaning depends on the part's kind. In partRecovering, it means that the sender already
	// accepts the receiver as its leader. In partLogEnd, it means that the sender's log has the recovering member's
	// last committed entry; or, without a number, that the sender's log is complete (logEnd.isComplete).
	known            bool
	number           uint64          // the number of a snapshot request; in partRecovering and partLogEnd, a term
	members          members         // for partSnapshot
	data             []byte          // for partSnapshotRequest, partSnapshot and partFragment
	request          []byte          // for partSnapshotAhead: the data of the expected request
	fragment         fragment        // for partFragment
	positionToVerify journalPosition // the position to verify, for partVerifyPosition and partPositionVerified
}

// isBulk reports whether x is of a kind that carries log entries or snapshot data.
func (x *framePart) isBulk() bool {
	return x.isAppend() || x.kind == partSnapshot || x.kind == partSnapshotAhead
}

func appendPart(b []byte, p *framePart) []byte {
	u := binary.AppendUvarint
	b = append(b, byte(p.kind))
	if p.kind == partVerifyPosition || p.kind == partPositionVerified {
		return appendJournalPosition(b, p.positionToVerify)
	}
	f := p.fragment
	if p.kind == partFragment {
		return append(u(u(u(u(b, f.id), f.offset), f.total), uint64(len(p.data))), p.data...)
	}
	b = append(u(b, uint64(len(p.group))), p.group...)
	b = u(u(b, p.to), p.from)
	switch p.kind {
	case partMessage:
		b = appendMessage(b, p.message)
	case partQuiesce:
		b = u(u(b, p.logPosition.Term), p.logPosition.Index)
	case partRecovering, partLogEnd:
		b = u(u(b, p.logPosition.Term), p.logPosition.Index)
		if p.kind == partRecovering {
			b = u(u(b, p.committed.Term), p.committed.Index)
		}
		b = append(u(b, p.number), 0)
		if p.known {
			b[len(b)-1] = 1
		}
	case partSnapshotRequest:
		b = append(u(u(u(b, p.number), p.logPosition.Index), uint64(len(p.data))), p.data...)
	case partSnapshot, partSnapshotAhead:
		b = u(u(u(b, p.number), p.logPosition.Index), p.logPosition.Term)
		b = appendMembers(b, &p.members)
		b = append(u(b, uint64(len(p.data))), p.data...)
		if p.kind == partSnapshotAhead {
			b = append(u(b, uint64(len(p.request))), p.request...)
		}
	case partRemoved, partDroppedByRescue, partCheckMembership, partVerifyPosition, partPositionVerified, partFragment, partSnapshotQueued:
	}
	return b
}

// maxDecodedMessages limits the memory of a DecodedFrame, whose messages are much larger than on the wire.
const maxDecodedMessages = 256

// DecodedFrame is a frame whose header and leading Raft messages have been decoded.
type DecodedFrame struct {
	hasValidHeader bool
	sender         journalPosition
	to             uint64
	messages       []decodedMessage
	rest           []byte // the parts that follow the messages
}

type decodedMessage struct {
	group   string
	message *pb.Message
}

// DecodeFrame does the part of Host.Receive that needs no host, so any goroutine may call it. It takes ownership of the
// slice.
func DecodeFrame(frame []byte) DecodedFrame {
	if len(frame) < frameHeaderBytes || len(frame) > maxFrameBytes || frame[0] != frameVersion {
		return DecodedFrame{}
	}
	v := store.Varints{Rest: frame[1:]}
	f := DecodedFrame{hasValidHeader: true, sender: readJournalPosition(&v)}
	f.to = binary.LittleEndian.Uint64(v.Bytes(8))
	f.rest = v.Rest
	for len(f.rest) > 0 && framePartKind(f.rest[0]) == partMessage && len(f.messages) < maxDecodedMessages {
		x, err := readPart(&v)
		if err != nil {
			break // Host.ReceiveDecoded reports the error
		}
		f.messages, f.rest = append(f.messages, decodedMessage{x.group, x.message}), v.Rest
	}
	return f
}

func readPart(v *store.Varints) (p framePart, err error) {
	p.kind = framePartKind(v.Byte())
	if p.kind == partVerifyPosition || p.kind == partPositionVerified {
		p.positionToVerify = readJournalPosition(v)
		return p, errIfMalformed(v, true)
	}
	if p.kind == partFragment {
		f := fragment{id: v.Uint(), offset: v.Uint(), total: v.Uint()}
		p.fragment, p.data = f, v.Bytes(v.Count(1))
		return p, errIfMalformed(v, f.total <= maxFrameBytes && f.offset < f.total && uint64(len(p.data)) <= f.total-f.offset)
	}
	p.group = string(v.Bytes(v.Count(1)))
	p.to, p.from = v.Uint(), v.Uint()
	if v.Bad || !validGroupName(p.group) || !validMemberID(p.to) || !validMemberID(p.from) {
		return p, errMalformedFrame
	}
	switch p.kind {
	case partMessage:
		p.message, err = readMessage(v, p.to, p.from)
		return p, err
	case partQuiesce:
		p.logPosition.Term, p.logPosition.Index = v.Uint(), v.Uint()
	case partRemoved, partDroppedByRescue, partCheckMembership, partSnapshotQueued:
	case partRecovering, partLogEnd:
		p.logPosition = journal.LogPosition{Term: v.Uint(), Index: v.Uint()}
		if p.kind == partRecovering {
			p.committed = journal.LogPosition{Term: v.Uint(), Index: v.Uint()}
		}
		p.number, p.known = v.Uint(), v.Byte() != 0
	case partSnapshotRequest:
		p.number, p.logPosition.Index = v.Uint(), v.Uint()
		p.data = v.Bytes(v.Count(1))
	case partSnapshot, partSnapshotAhead:
		p.number, p.logPosition = v.Uint(), journal.LogPosition{Index: v.Uint(), Term: v.Uint()}
		p.members, err = readMembers(v)
		if err != nil {
			return p, err
		}
		p.data = v.Bytes(v.Count(1))
		if p.kind == partSnapshotAhead {
			p.request = v.Bytes(v.Count(1))
		}
	default:
		return p, errMalformedFrame
	}
	return p, errIfMalformed(v, len(p.data) <= MaxPartBytes)
}

// errIfMalformed returns errMalformedFrame if decoding from v has failed, or if ok is false.
func errIfMalformed(v *store.Varints, ok bool) error {
	if v.Bad || !ok {
		return errMalformedFrame
	}
	return nil
}

// validGroupName reports whether name is valid for a group. Names that begin with a dollar sign are reserved for the
// host's own logs in the journal.
func validGroupName(name string) bool {
	return name != "" && len(name) <= journal.MaxNameBytes && name[0] != '$'
}

// validMemberID reports whether id is valid for a member. etcd/raft reserves the highest values.
func validMemberID(id uint64) bool { return id > 0 && id < math.MaxUint32 }

// peerMessageTypes are the message types that another server may send. All others are internal to etcd/raft.
var peerMessageTypes = map[pb.MessageType]bool{
	pb.MsgApp: true, pb.MsgAppResp: true, pb.MsgVote: true, pb.MsgVoteResp: true, pb.MsgPreVote: true, pb.MsgPreVoteResp: true,
	pb.MsgHeartbeat: true, pb.MsgHeartbeatResp: true, pb.MsgTimeoutNow: true, pb.MsgSnap: true,
}

// isHeartbeat reports whether a message is a heartbeat or a heartbeat response. These two types are encoded
// differently: their hint field carries etcd/raft's counter of read index requests, or 0 if no request is pending.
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

// readMessage decodes a message. The data of its entries aliases the frame.
func readMessage(v *store.Varints, to, from uint64) (*pb.Message, error) {
	kind, flags := pb.MessageType(v.Byte()), v.Byte()
	term := v.Uint()
	logTerm := v.Uint()
	index := v.Uint()
	commit := v.Uint()
	hint := v.Uint()
	n := v.Count(3)
	validHeader := peerMessageTypes[kind] && flags&^(flagReject|flagTransfer) == 0 && term != 0
	validEntries := n == 0
	if kind == pb.MsgApp {
		validEntries = logTerm <= term && n <= maxEntriesPerMessage
	}
	if v.Bad || !validHeader || !validEntries || max(index, commit, hint) > math.MaxUint64/2 {
		return nil, errMalformedFrame
	}
	// The fields of a pb.Message are pointers. One allocation holds the message and their values.
	x := &struct {
		pb.Message
		kind                                         pb.MessageType
		to, from, term, logTerm, index, commit, hint uint64
	}{kind: kind, to: to, from: from, term: term, logTerm: logTerm, index: index, commit: commit, hint: hint}
	m := &x.Message
	m.Type = &x.kind
	m.To = &x.to
	m.From = &x.from
	m.Term = &x.term
	m.LogTerm = &x.logTerm
	m.Index = &x.index
	m.Commit = &x.commit
	m.RejectHint = &x.hint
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
		e := journal.Entry{LogPosition: journal.LogPosition{Index: index + 1 + uint64(i), Term: v.Uint()}, Kind: v.Byte()}
		e.Data = v.Bytes(v.Count(1))
		knownKind := e.Kind == byte(pb.EntryNormal) || e.Kind == byte(pb.EntryConfChangeV2)
		validTerm := last <= e.Term && e.Term <= term
		if !validTerm || !knownKind || len(e.Data) > maxEntryBytes {
			return nil, errMalformedFrame
		}
		last = e.Term
		m.Entries = append(m.Entries, toRaftEntry(&e))
	}
	return m, errIfMalformed(v, true)
}
