package format

import (
	"encoding/binary"
	"hash/crc32"
)

// Layout of a metadata file, little endian. The data is the configuration of a stream or consumer, in an encoding
// that the engine chooses.
//
//	0        8         10         14          22
//	+--------+---------+----------+-----------+------+----------+
//	| magic  | version | length   | generation| data | checksum |
//	+--------+---------+----------+-----------+------+----------+
//	  8        2         4          8           length 4
const (
	MetaHeaderBytes = 22                              // bytes before the data
	MetaOverhead    = MetaHeaderBytes + checksumBytes // bytes other than the data
)

// MetaMagic is the magic number at the start of a metadata file.
var MetaMagic = [8]byte{'M', 'I', 'D', 'G', 'E', 'M', 'E', 'T'}

// EncodeMeta returns the contents of a metadata file with the given generation and data.
func EncodeMeta(generation uint64, data []byte) []byte {
	return AppendMeta(make([]byte, 0, MetaOverhead+len(data)), generation, data)
}

// AppendMeta is EncodeMeta into the empty buffer b.
func AppendMeta(b []byte, generation uint64, data []byte) []byte {
	b = append(b, MetaMagic[:]...)
	b = binary.LittleEndian.AppendUint16(b, version1)
	b = binary.LittleEndian.AppendUint32(b, uint32(len(data)))
	b = append(binary.LittleEndian.AppendUint64(b, generation), data...)
	return binary.LittleEndian.AppendUint32(b, crc32.Checksum(b, castagnoli))
}

// CutMeta splits b, which begins with a result of EncodeMeta, at the end of that. It verifies nothing.
func CutMeta(b []byte) (first, rest []byte) {
	if len(b) < MetaOverhead {
		return b, nil
	}
	end := min(uint64(binary.LittleEndian.Uint32(b[10:]))+MetaOverhead, uint64(len(b)))
	return b[:end], b[end:]
}

// DecodeMeta decodes a file written by EncodeMeta. The result ok is false if the file fails verification.
func DecodeMeta(b []byte) (generation uint64, data []byte, ok bool) {
	end := len(b) - checksumBytes
	if end < MetaHeaderBytes || [8]byte(b[:8]) != MetaMagic {
		return 0, nil, false
	}
	version := binary.LittleEndian.Uint16(b[8:])
	length := int(binary.LittleEndian.Uint32(b[10:]))
	checksum := binary.LittleEndian.Uint32(b[end:])
	if version != version1 || length != end-MetaHeaderBytes || checksum != crc32.Checksum(b[:end], castagnoli) {
		return 0, nil, false
	}
	return binary.LittleEndian.Uint64(b[14:]), b[MetaHeaderBytes:end], true
}
