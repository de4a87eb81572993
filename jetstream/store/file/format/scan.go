package format

import "bytes"

// Span is a region of a segment.
type Span struct{ Off, Size int64 }

// End returns the offset after the region.
func (s Span) End() int64 { return s.Off + s.Size }

// Found is a verified frame in a scanned region.
type Found struct {
	Span
	Kind Kind
}

// Scanned is what a region of a segment holds.
type Scanned struct {
	Frames []Found
	// Damage are regions between frames that do not verify, Rest is what
	// follows the last frame, without zeros at its end.
	Damage []Span
	Rest   Span
}

// Scan walks over the frames of a region, which starts at offset base. At bytes that are no valid frame it
// resumes at the next offset where one begins: a damaged record is never taken for the end of the log.
// [J-66]
func (c *Codec) Scan(b []byte, base int64) (out Scanned) {
	used := len(bytes.TrimRight(b, "\x00"))
	for at := 0; at < used; {
		if f := c.Check(b[at:], base+int64(at)); f != nil {
			out.Frames = append(out.Frames, Found{Span{base + int64(at), int64(len(f))}, f.Kind()})
			at += len(f)
			continue
		}
		next := c.resync(b, at+1, base)
		if next < 0 {
			out.Rest = Span{base + int64(at), int64(used - at)}
			break
		}
		out.Damage = append(out.Damage, Span{base + int64(at), int64(next - at)})
		at = next
	}
	return out
}

// resync finds the next offset at or after at where a valid frame begins, or -1. Of random bytes one offset
// in 100,000 looks like the head of a frame, and only those are checksummed.
func (c *Codec) resync(b []byte, at int, base int64) int {
	for ; at+FrameOverhead <= len(b); at++ {
		if b[at+4] == 0 || b[at+4] >= byte(kindEnd) || b[at+3] > maxFrame>>24 {
			continue
		}
		if c.Check(b[at:], base+int64(at)) != nil {
			return at
		}
	}
	return -1
}
