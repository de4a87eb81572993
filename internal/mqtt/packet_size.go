package mqtt

// This file keeps CONNACK, SUBACK and UNSUBACK within the client's Maximum Packet Size.

import "github.com/midge-nats/midge/internal/mqtt/packet"

// The sizes of a CONNACK and of its parts, in bytes.
const (
	emptyConnackBytes    = 5
	restrictionsBytes    = 2 + 2 + 5 // Maximum QoS, Retain Available and Session Expiry Interval
	assignedIDOverhead   = 3
	assignedClientIDSize = 22
)

var (
	errConnackTooLarge = packet.NewError(packet.TooLarge, "CONNACK would exceed the Maximum Packet Size")
	errSubackTooLarge  = packet.NewError(packet.TooLarge, "too many filters for the Maximum Packet Size")
)

// checkConnackSize returns an error unless the properties that a CONNACK cannot leave out are sure to fit. The
// acknowledgements of publishes and DISCONNECT then fit too.
func (c *Conn) checkConnackSize(assignsID bool) *packet.Error {
	size := emptyConnackBytes + restrictionsBytes
	if assignsID {
		size += assignedIDOverhead + assignedClientIDSize
	}
	if size > c.maxPacketSize {
		return errConnackTooLarge
	}
	return nil
}

// appendConnackLimits appends to props as many of the server's limits as fit into the CONNACK.
func (c *Conn) appendConnackLimits(props packet.Properties) packet.Properties {
	for _, limit := range []packet.Property{
		{ID: packet.ReceiveMaximum, Int: receiveMaximum},
		{ID: packet.TopicAliasMaximum, Int: topicAliasMaximum},
		{ID: packet.MaximumPacketSize, Int: uint32(c.maxInputSize())},
	} {
		if longer := props.AppendInt(limit.ID, limit.Int); emptyConnackBytes+len(longer) <= c.maxPacketSize {
			props = longer
		}
	}
	return props
}

// checkSubackSize returns an error if the client could not be sent the response to a SUBSCRIBE or UNSUBSCRIBE.
func (c *Conn) checkSubackSize(s *packet.Subscribe) *packet.Error {
	if len(packet.AppendSuback(nil, c.version, packet.SUBACK, s.ID, make([]packet.Code, len(s.Filters)), nil)) > c.maxPacketSize {
		return errSubackTooLarge
	}
	return nil
}
