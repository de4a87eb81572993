package packet

// This file is on the hot path of message handling.

import "encoding/binary"

// PropertyID identifies an MQTT 5 property.
type PropertyID uint8

// The properties that clients may send, and those that midge sends.
const (
	PayloadFormat       PropertyID = 0x01
	MessageExpiry       PropertyID = 0x02
	ContentType         PropertyID = 0x03
	ResponseTopic       PropertyID = 0x08
	CorrelationData     PropertyID = 0x09
	SubscriptionID      PropertyID = 0x0B
	SessionExpiry       PropertyID = 0x11
	AssignedClientID    PropertyID = 0x12
	AuthMethod          PropertyID = 0x15
	AuthData            PropertyID = 0x16
	RequestProblemInfo  PropertyID = 0x17
	WillDelay           PropertyID = 0x18
	RequestResponseInfo PropertyID = 0x19
	ServerReference     PropertyID = 0x1C
	ReasonString        PropertyID = 0x1F
	ReceiveMaximum      PropertyID = 0x21
	TopicAliasMaximum   PropertyID = 0x22
	TopicAlias          PropertyID = 0x23
	MaximumQoS          PropertyID = 0x24
	RetainAvailable     PropertyID = 0x25
	UserProperty        PropertyID = 0x26
	MaximumPacketSize   PropertyID = 0x27
)

// intSizes has the size in bytes of each property that is an integer of fixed size.
var intSizes = [256]uint8{
	PayloadFormat: 1, RequestProblemInfo: 1, RequestResponseInfo: 1, MaximumQoS: 1, RetainAvailable: 1,
	ReceiveMaximum: 2, TopicAliasMaximum: 2, TopicAlias: 2,
	MessageExpiry: 4, SessionExpiry: 4, WillDelay: 4, MaximumPacketSize: 4,
}

// Bit sets of properties, indexed by PropertyID.
const (
	messageProperties uint64 = 1<<PayloadFormat | 1<<MessageExpiry | 1<<ContentType | 1<<ResponseTopic | 1<<CorrelationData
	connectProperties uint64 = 1<<SessionExpiry | 1<<AuthMethod | 1<<AuthData | 1<<RequestProblemInfo | 1<<RequestResponseInfo |
		1<<ReceiveMaximum | 1<<TopicAliasMaximum | 1<<MaximumPacketSize
	nonZeroProperties uint64 = 1<<SubscriptionID | 1<<ReceiveMaximum | 1<<MaximumPacketSize
)

// Property is one decoded property.
type Property struct {
	ID    PropertyID
	Int   uint32 // the value of an integer
	Name  []byte // the name of a User Property
	Value []byte // the value of a string, of binary data, or of a User Property
}

// Properties is a list of encoded properties, without the length that precedes it in a packet.
type Properties []byte

// All iterates over the properties in order.
func (ps Properties) All(yield func(Property) bool) {
	for r := (reader{rest: ps}); len(r.rest) > 0; {
		if p := r.readProperty(); r.err != nil || !yield(p) {
			return
		}
	}
}

// Find returns the first property with the given ID.
func (ps Properties) Find(id PropertyID) (found Property, ok bool) {
	for p := range ps.All {
		if p.ID == id {
			return p, true
		}
	}
	return found, false
}

// Int returns the value of an integer property, or fallback if the property is absent.
func (ps Properties) Int(id PropertyID, fallback uint32) uint32 {
	if p, ok := ps.Find(id); ok {
		return p.Int
	}
	return fallback
}

// AppendInt appends an integer property.
func (ps Properties) AppendInt(id PropertyID, n uint32) Properties {
	ps = append(ps, byte(id))
	if id == SubscriptionID {
		return binary.AppendUvarint(ps, uint64(n))
	}
	for i := int(intSizes[id]) - 1; i >= 0; i-- {
		ps = append(ps, byte(n>>(8*i)))
	}
	return ps
}

// AppendBytes appends a property whose value is a string or binary data of at most MaxFieldLen bytes.
func (ps Properties) AppendBytes(id PropertyID, value []byte) Properties {
	return appendLengthPrefixed(append(ps, byte(id)), value)
}

// AppendUserProperty appends a User Property. It appends nothing if the name or the value is not a ValidString.
func (ps Properties) AppendUserProperty(name, value []byte) Properties {
	if !ValidString(name) || !ValidString(value) {
		return ps
	}
	return appendLengthPrefixed(ps.AppendBytes(UserProperty, name), value)
}

func (r *reader) readProperty() (p Property) {
	p.ID = PropertyID(r.readInt(1))
	switch {
	case intSizes[p.ID] > 0:
		p.Int = r.readInt(int(intSizes[p.ID]))
	case p.ID == SubscriptionID:
		p.Int = r.readVarint()
	case p.ID == CorrelationData, p.ID == AuthData:
		p.Value = r.readBinary()
	case p.ID == UserProperty:
		p.Name, p.Value = r.readString(), r.readString()
	default:
		p.Value = r.readString()
	}
	return p
}

// readProperties reads and validates a list of properties, if the version has them. User Properties are always
// allowed; the bit set allowed names the others.
func (r *reader) readProperties(v Version, allowed uint64) Properties {
	if v != V5 {
		return nil
	}
	all := r.readBytes(int(r.readVarint()))
	list, seen := reader{rest: all}, uint64(0)
	for len(list.rest) > 0 {
		p := list.readProperty()
		if p.ID == UserProperty {
			continue
		}
		bit := uint64(1) << p.ID
		list.require(allowed&bit != 0 || p.ID != SubscriptionID, ProtocolError, "only SUBSCRIBE may have a Subscription Identifier")
		list.require(allowed&bit != 0, MalformedPacket, "a property is not allowed in this packet")
		list.require(seen&bit == 0, ProtocolError, "a property is repeated")
		list.require((nonZeroProperties&bit == 0 || p.Int != 0) && (intSizes[p.ID] != 1 || p.Int <= 1), ProtocolError, "a property has an invalid value")
		seen |= bit
	}
	if list.err != nil {
		*r = list
	}
	return all
}
