package format

import (
	"encoding/binary"
	"errors"
	"slices"

	"github.com/midge-nats/midge/jetstream/store"
)

// Encoding of one batch's changes, as the leader sends them to the other replicas. In the layout below, a field
// followed by 1 is one byte long, and the other numeric fields are uvarints. The floor is the stream's first sequence.
//
//	version 1 | stream | next sequence | floor | last time | frames: (length of the body, kind 1, flags 1, body)...
//
// The frames are the same as in the log, except that they are not encrypted and have no offset-dependent checksum.
const changesVersion = 1

// ErrInvalidChanges means that a replica cannot apply the encoded changes from its leader: they are malformed or belong
// to another stream.
var ErrInvalidChanges = errors.New("changes are malformed, or of another stream")

// AppendChangesHeader appends the header of encoded changes. The header contains the stream's ID and the stream's state
// after the changes.
func AppendChangesHeader(b []byte, stream uint64, after *Commit) []byte {
	u := binary.AppendUvarint
	return u(u(u(u(append(b, changesVersion), stream), after.Next), after.Floor), uint64(after.Time))
}

// ReadChangesHeader decodes a header written by AppendChangesHeader.
func ReadChangesHeader(v *store.Varints) (stream uint64, after Commit, ok bool) {
	version := v.Byte()
	stream = v.Uint()
	after = Commit{Next: v.Uint(), Floor: v.Uint(), Time: int64(v.Uint())}
	return stream, after, !v.Bad && version == changesVersion
}

// AppendChange appends one frame to encoded changes.
func AppendChange(b []byte, k Kind, flags byte, body []byte) []byte {
	return append(append(binary.AppendUvarint(b, uint64(len(body))), byte(k), flags), body...)
}

// AppendFrameAsChange decrypts the log frame f, which is stored at offset off, and appends it to the encoded changes in
// b. It reports whether the frame could be decoded.
func (c *Codec) AppendFrameAsChange(b []byte, f Frame, off int64) ([]byte, bool) {
	if f.Kind() == KindVoid {
		return AppendChange(b, KindVoid, f[5], f.Body()[:messageFixedBytes]), true // the rest of the body is zeros
	}
	area := unencryptedBytes(f.Kind(), f[5])
	if len(f) < area+checksumBytes {
		return b, false
	}
	if f.Encrypted() {
		f = slices.Clone(f)
	}
	plain, err := c.decryptFrame(f, area, off)
	return AppendChange(b, f.Kind(), f[5]&^flagEncrypted, f[FrameHeaderBytes:area+len(plain)]), err == nil
}

// AppendMessageChange appends a message to encoded changes. The packed argument is the result of CompressRecord for the
// message, or nil.
func AppendMessageChange(b []byte, r *store.Record, packed []byte) []byte {
	return AppendChange(b, KindMessage, messageFlags(r, packed), appendMessageBody(nil, r, packed))
}

// ReadChange decodes the next frame of encoded changes.
func ReadChange(v *store.Varints) (k Kind, flags byte, body []byte, ok bool) {
	n := v.Uint()
	k, flags = Kind(v.Byte()), v.Byte()
	if v.Bad || n > uint64(len(v.Rest)) || n > uint64(k.maxBytes()-FrameOverhead-tagBytes) || flags&^(knownFlags&^flagEncrypted) != 0 {
		return 0, 0, nil, false
	}
	return k, flags, v.Bytes(int(n)), true
}

// HasMessages reports whether the encoded changes add any message.
func HasMessages(changes []byte) bool {
	v := store.Varints{Rest: changes}
	ReadChangesHeader(&v)
	for len(v.Rest) > 0 {
		if k, _, _, ok := ReadChange(&v); !ok || k == KindMessage {
			return ok
		}
	}
	return false
}

// EachMessage calls f for each message that the encoded changes add, including messages that the same changes also
// remove. The callback must not retain the message.
func EachMessage(changes []byte, f func(m *store.Record)) error {
	v := store.Varints{Rest: changes}
	ReadChangesHeader(&v)
	var m store.Record
	var c Codec
	for len(v.Rest) > 0 {
		k, flags, body, ok := ReadChange(&v)
		if !ok {
			return ErrInvalidChanges
		}
		if k != KindMessage {
			continue
		}
		frame := append(append(c.BeginFrame(nil, k, flags), body...), make([]byte, checksumBytes)...)
		if err := c.DecodeMessage(frame, 0, &m); err != nil {
			return err
		}
		f(&m)
	}
	return nil
}
