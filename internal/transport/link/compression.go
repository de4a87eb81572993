package link

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/midge-nats/midge/protocol"
)

// The compression modes that two servers exchange. [route.md 8]
const (
	NotSupported = "not supported"
	Off          = "off"
	Accept       = "accept" // use the other server's mode
	Auto         = "s2_auto"
	Uncompressed = "s2_uncompressed" // framed only: a level of Auto
	Fast         = "s2_fast"
	Better       = "s2_better"
	Best         = "s2_best"
)

// Compression is the configured compression of one kind of links.
type Compression struct {
	Mode string
	// RTT holds the round-trip times up to which Auto uses no, fast and better compression; a zero skips a
	// level. Empty selects the default.
	RTT []time.Duration
}

// Same reports whether two configurations are equal.
func (c Compression) Same(o Compression) bool { return c.Mode == o.Mode && slices.Equal(c.RTT, o.RTT) }

var defaultRTT = []time.Duration{10 * time.Millisecond, 50 * time.Millisecond, 100 * time.Millisecond}

// Choose returns the mode in which this server sends to another one, whose mode is theirs.
// Both servers come to the same decision on whether to compress at all.
func (c Compression) Choose(theirs string) (mode string, err error) {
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

// Compresses reports whether a chosen mode compresses.
func Compresses(mode string) bool { return strings.HasPrefix(mode, "s2_") }

// level returns how Auto sends over a link with a round trip.
func (c Compression) level(rtt time.Duration) string {
	limits := c.RTT
	if len(limits) == 0 {
		limits = defaultRTT
	}
	levels := [...]string{Uncompressed, Fast, Better, Best}
	for i, most := range limits {
		if i < len(levels)-1 && most > 0 && rtt <= most {
			return levels[i]
		}
	}
	return levels[min(len(limits), len(levels)-1)]
}
