package format

import "bytes"

// Span is a region of a segment.
type Span struct{ Off, Size int64 }

// End returns the offset after the region.
func (s Span) End() int64 { return s.Off + s.Size }

// ScannedFrame is the location and kind of a valid frame that Scan has found.
type ScannedFrame struct {
	Span
	Kind Kind
}

// ScanResult is the result of scanning a region of a segment: its valid frames and its invalid parts.
type ScanResult struct {
	Frames []ScannedFrame
	// Damage lists the invalid regions that are followed by a valid frame. Rest is the region after the last valid
	// frame, excluding trailing zeros.
	Damage []Span
	Rest   Span
}

// Scan finds the frames in b, a region of a segment that starts at offset base. When it meets bytes that are not a
// valid frame, it resumes at the next valid frame, so a damaged record is never mistaken for the end of the log.
// [J-66]
func (c *Codec) Scan(b []byte, base int64) (out ScanResult) {
	used := len(bytes.TrimRight(b, "\x00"))
	for at := 0; at < used; {
		if f := c.VerifyFrame(b[at:], base+int64(at)); f != nil {
			out.Frames = append(out.Frames, ScannedFrame{Span{base + int64(at), int64(len(f))}, f.Kind()})
			at += len(f)
			continue
		}
		next := c.findNextFrame(b, at+1, base)
		if next < 0 {
			out.Rest = Span{base + int64(at), int64(used - at)}
			break
		}
		out.Damage = append(out.Damage, Span{base + int64(at), int64(next - at)})
		at = next
	}
	return out
}

// findNextFrame returns the index in b of the next valid frame, searching from b[start], or -1 if there is none. The
// search is cheap: in random data only one offset in 100,000 looks like a frame header, and only those offsets are
// checksummed.
func (c *Codec) findNextFrame(b []byte, start int, base int64) int {
	for ; start+FrameOverhead <= len(b); start++ {
		if b[start+4] == 0 || b[start+4] >= byte(kindEnd) || b[start+3] > MaxStateBytes>>24 {
			continue
		}
		if c.VerifyFrame(b[start:], base+int64(start)) != nil {
			return start
		}
	}
	return -1
}
