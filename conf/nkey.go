package conf

import (
	"encoding/base32"
	"encoding/binary"

	"github.com/midge-nats/midge/internal/base/pqkey"
)

// The prefix bytes that identify the type of a public nkey, and the length of a decoded nkey, which consists of a
// prefix, the key and a checksum.
const (
	prefixUser     = 20 << 3
	prefixAccount  = 0
	prefixOperator = 14 << 3
	prefixCurve    = 23 << 3 // X
	decodedKeyLen  = 1 + 32 + 2
)

// validUserKey reports whether key is a well-formed public user nkey, which begins with U.
func validUserKey(key string) bool { return validKey(key, prefixUser) }

// validAccountKey reports whether key is a well-formed public account nkey, which begins with A.
func validAccountKey(key string) bool { return validKey(key, prefixAccount) }

// validOperatorKey reports whether key is a well-formed public operator nkey, which begins with O.
func validOperatorKey(key string) bool { return validKey(key, prefixOperator) }

func validKey(key string, prefix byte) bool {
	raw, err := base32.StdEncoding.WithPadding(base32.NoPadding).DecodeString(key)
	if err != nil || len(raw) != decodedKeyLen || raw[0] != prefix {
		return false
	}
	body, sum := raw[:decodedKeyLen-2], raw[decodedKeyLen-2:]
	return crc16(body) == binary.LittleEndian.Uint16(sum)
}

// refusePostQuantumKeys reports each post-quantum key or seed in n, whichever option has it.
func (d *decoder) refusePostQuantumKeys(n *node) {
	switch v := n.Value.(type) {
	case string:
		if pqkey.Is(v) {
			d.failOnError(n.Pos, pqkey.ErrUnsupported)
		}
	case []*node:
		for _, element := range v {
			d.refusePostQuantumKeys(element)
		}
	case *tree:
		for _, f := range v.Fields {
			if pqkey.Is(f.Key) {
				d.failOnError(f.Pos, pqkey.ErrUnsupported)
			}
			d.refusePostQuantumKeys(f.Node)
		}
	}
}

// crc16 returns the checksum that nkeys use: CRC-16 with polynomial 0x1021 and initial value 0.
func crc16(b []byte) uint16 {
	var crc uint16
	for _, c := range b {
		crc ^= uint16(c) << 8
		for range 8 {
			if crc&0x8000 != 0 {
				crc = crc<<1 ^ 0x1021
			} else {
				crc <<= 1
			}
		}
	}
	return crc
}
