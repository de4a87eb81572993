// Package samples builds small stores in the on-disk format of nats-server, for tests.
package samples

import (
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"path"
	"testing/fstest"

	"github.com/minio/highwayhash"
)

// Flag bits in the sequence field of a record.
const (
	Erased    = 1 << 63
	Tombstone = 1 << 62
)

// Checksum returns nats-server's checksum of data, keyed with the digest of name.
func Checksum(name string, data []byte) uint64 {
	key := sha256.Sum256([]byte(name))
	return highwayhash.Sum64(data, key[:])
}

// AppendRecord appends a message record to b, the contents of a block file. The block argument is the name from which
// the checksum key is derived: the stream's name, a hyphen and the block's number.
func AppendRecord(b []byte, block string, seq uint64, at int64, subject, header, payload string) []byte {
	start := len(b)
	length := uint32(30 + len(subject) + len(payload))
	if header != "" {
		length = (length + 4 + uint32(len(header))) | 1<<31
	}
	b = binary.LittleEndian.AppendUint32(b, length)
	b = binary.LittleEndian.AppendUint64(b, seq)
	b = binary.LittleEndian.AppendUint64(b, uint64(at))
	sealed := append(append([]byte{}, b[start+4:]...), subject+header+payload...)
	b = binary.LittleEndian.AppendUint16(b, uint16(len(subject)))
	b = append(b, subject...)
	if header != "" {
		b = append(binary.LittleEndian.AppendUint32(b, uint32(len(header))), header...)
	}
	return binary.LittleEndian.AppendUint64(append(b, payload...), Checksum(block, sealed))
}

// AddStream adds a stream to fsys, which represents a server's directory of accounts. config is the stream's
// configuration as JSON, and must include its name. The blocks are numbered from 1.
func AddStream(fsys fstest.MapFS, account, name, config string, blocks ...[]byte) {
	dir := path.Join(account, "streams", name)
	addMeta(fsys, dir, name, config)
	for i, b := range blocks {
		fsys[path.Join(dir, "msgs", fmt.Sprint(i+1)+".blk")] = &fstest.MapFile{Data: b}
	}
}

// AddConsumer adds a consumer to a stream. state is the content of the consumer's state file, o.dat.
func AddConsumer(to fstest.MapFS, account, stream, name, config string, state []byte) {
	dir := path.Join(account, "streams", stream, "obs", name)
	addMeta(to, dir, stream+"/"+name, config)
	to[path.Join(dir, "o.dat")] = &fstest.MapFile{Data: state}
}

func addMeta(to fstest.MapFS, dir, name, config string) {
	to[path.Join(dir, "meta.inf")] = &fstest.MapFile{Data: []byte(config)}
	to[path.Join(dir, "meta.sum")] = &fstest.MapFile{Data: fmt.Appendf(nil, "%x", binary.LittleEndian.AppendUint64(nil, Checksum(name, []byte(config))))}
}
