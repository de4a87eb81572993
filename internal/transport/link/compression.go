package link

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/midge-nats/midge/protocol"
)

// The compression modes that two servers negotiate. [route.md 8]
const (
	NotSupported = "not supported"
	Off          = "off"
	Accept       = "accept" // use the other server's mode
	Auto         = "s2_auto"
	Uncompressed = "s2_uncompressed" // S2 framing without compression; the lowest level of Auto
	Fast         = "s2_fast"
	Better       = "s2_better"
	Best         = "s2_best"
)

// Compression is the compression configured for one kind of link.
type Compression struct {
	Mode string
	// RTTThresholds holds the thresholds of mode Auto: the highest round-trip times at which it uses the levels
	// Uncompressed, Fast and Better, in that order. A zero entry skips its level. If the slice is empty,
	// defaultRTTThresholds applies.
	RTTThresholds []time.Duration
}

// Equal reports whether c and o have the same mode and thresholds.
func (c Compression) Equal(o Compression) bool {
	return c.Mode == o.Mode && slices.Equal(c.RTTThresholds, o.RTTThresholds)
}

var defaultRTTThresholds = []time.Duration{10 * time.Millisecond, 50 * time.Millisecond, 100 * time.Millisecond}

// Negotiate returns the compression mode to use for sending to another server, given the mode that the other server
// announced. Both servers reach the same decision on whether to compress at all.
func (c Compression) Negotiate(theirs string) (mode string, err error) {
	switch {
	case theirs == "", theirs == NotSupported:
		return NotSupported, nil
	case c.Mode == Off, c.Mode == NotSupported, theirs == Off:
		return Off, nil
	case theirs == Accept && c.Mode == Accept:
		return Off, nil
	case theirs == Accept:
		return c.Mode, nil
	case theirs != Auto && theirs != Uncompressed && theirs != Fast && theirs != Better && theirs != Best:
		return "", &protocol.Error{
			Text: fmt.Sprintf("unsupported route compression mode %q", theirs), Close: true, Reason: protocol.ProtocolViolation,
		}
	case c.Mode != Accept:
		return c.Mode, nil
	case theirs == Auto:
		return Fast, nil
	}
	return theirs, nil
}

// IsCompressedMode reports whether a mode returned by Negotiate uses the S2 format.
func IsCompressedMode(mode string) bool { return strings.HasPrefix(mode, "s2_") }

// levelForRTT returns the compression level that mode Auto uses for the given round-trip time.
func (c Compression) levelForRTT(rtt time.Duration) string {
	limits := c.RTTThresholds
	if len(limits) == 0 {
		limits = defaultRTTThresholds
	}
	levels := [...]string{Uncompressed, Fast, Better, Best}
	for i, most := range limits {
		if i < len(levels)-1 && most > 0 && rtt <= most {
			return levels[i]
		}
	}
	return levels[min(len(limits), len(levels)-1)]
}
