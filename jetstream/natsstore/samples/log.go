package samples

import (
	"encoding/binary"
	"fmt"
	"testing/fstest"
)

// AppendLogEntry appends a record to b, which is a block of a Raft group's log. The record holds one state machine
// entry with the given data, as a leader in term 3 would write it.
func AppendLogEntry(b []byte, group string, index uint64, data string) []byte {
	p := []byte("leaderID")
	for _, n := range []uint64{3, index - 1, 3, index - 1} {
		p = binary.LittleEndian.AppendUint64(p, n)
	}
	p = binary.LittleEndian.AppendUint16(p, 1)
	p = append(binary.LittleEndian.AppendUint32(p, uint32(len(data)+1)), 0)
	return AppendRecord(b, group+"-1", index, 1, "", "", string(p)+data)
}

// MessageEntry returns a Raft log entry that stores a message, in the format of nats-server before 2.11. Later releases
// append a byte of flags. nats-server numbers the messages in its log; prevNumber is the number of the previous one.
func MessageEntry(prevNumber uint64, at int64, subject, header, payload string) string {
	b := binary.LittleEndian.AppendUint64([]byte{4}, prevNumber)
	b = binary.LittleEndian.AppendUint64(b, uint64(at))
	for _, field := range []string{subject, "", header} {
		b = append(binary.LittleEndian.AppendUint16(b, uint16(len(field))), field...)
	}
	return string(append(binary.LittleEndian.AppendUint32(b, uint32(len(payload))), payload...))
}

// BatchMessageEntry returns the Raft log entry for one message of an atomic batch. The message argument is an entry
// from MessageEntry, and position is the message's place in the batch. Set commit for the batch's last message.
func BatchMessageEntry(position byte, commit bool, message string) string {
	kind := byte(16)
	if commit {
		kind = 17
	}
	return string([]byte{kind, 1, 0, 'B', position}) + message
}

// AddRaftFiles adds the files that make a stream a replicated stream in a cluster of three servers: its assignment in
// the meta group, its Raft snapshot (which may be empty), and a Raft log with the entries that follow the snapshot.
func AddRaftFiles(to fstest.MapFS, account, stream, snapshot string, entries ...string) {
	assigned := fmt.Sprintf(`{"client":{"acc":%q},"created":"2026-01-02T03:04:05Z","stream":{"name":%q},"group":{"name":"G"}}`, account, stream)
	to["SYS/_js_/_meta_/msgs/1.blk"] = &fstest.MapFile{Data: AppendLogEntry(nil, "_meta_", 1, "\x00"+assigned)}
	to["SYS/_js_/_meta_/peers.idx"] = &fstest.MapFile{Data: []byte{3, 0, 0, 0}}
	file := binary.LittleEndian.AppendUint64(binary.LittleEndian.AppendUint64(nil, 3), 1) // term and index
	file = append(append(file, 0, 0, 0, 0), snapshot...)
	to["SYS/_js_/G/snapshots/snap.3.1"] = &fstest.MapFile{Data: binary.LittleEndian.AppendUint64(file, Checksum("G", file))}
	var log []byte
	for i, work := range entries {
		log = AppendLogEntry(log, "G", uint64(i+2), work)
	}
	to["SYS/_js_/G/msgs/1.blk"] = &fstest.MapFile{Data: log}
}
