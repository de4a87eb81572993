package packet

// This file is on the hot path of message handling.

// Connect is a CONNECT packet.
type Connect struct {
	Version        Version
	IsBridge       bool   // the client is another broker
	CleanStart     bool   // called Clean Session before MQTT 5
	KeepAlive      uint16 // seconds
	Properties     Properties
	ClientID       []byte
	Will           *Publish // nil if there is none
	User, Password []byte   // nil if absent
}

// The flags of a CONNECT.
const (
	connectReserved   = 0x01
	connectCleanStart = 0x02
	connectWill       = 0x04
	connectWillQoS    = 0x18
	connectWillRetain = 0x20
	connectPassword   = 0x40
	connectUser       = 0x80
)

// levelBridge is the bit of the protocol level with which Mosquitto and other brokers announce a bridge, before MQTT 5.
const levelBridge = 0x80

// ParseConnect parses the body of a CONNECT. Even on error, Version is set if the client named a supported one.
func ParseConnect(body []byte) (c Connect, err *Error) {
	r := reader{rest: body}
	name, v := string(r.readBinary()), Version(r.readInt(1))
	isBridge := v == levelBridge|V31 || v == levelBridge|V311
	if isBridge {
		v &^= levelBridge
	}
	r.require(name == "MQTT" || name == "MQIsdp", MalformedPacket, "the protocol name is not MQTT")
	isSupported := (name == "MQTT" && (v == V311 || v == V5)) || (name == "MQIsdp" && v == V31)
	r.require(isSupported, UnsupportedVersion, "unsupported protocol level")
	if r.err != nil {
		return c, r.err
	}
	flags := byte(r.readInt(1))
	r.require(flags&connectReserved == 0 && flags&connectWillQoS != connectWillQoS, MalformedPacket, "invalid connect flags")
	r.require(flags&connectWill != 0 || flags&(connectWillQoS|connectWillRetain) == 0, MalformedPacket, "will flags without a will")
	r.require(v == V5 || flags&connectUser != 0 || flags&connectPassword == 0, MalformedPacket, "a password without a user name")
	c = Connect{Version: v, IsBridge: isBridge, CleanStart: flags&connectCleanStart != 0, KeepAlive: uint16(r.readInt(2))}
	c.Properties = r.readProperties(v, connectProperties)
	_, hasMethod := c.Properties.Find(AuthMethod)
	_, hasData := c.Properties.Find(AuthData)
	r.require(hasMethod || !hasData, ProtocolError, "Authentication Data without an Authentication Method")
	c.ClientID = r.readBinary()
	r.require(ValidString(c.ClientID), InvalidClientID, "the client ID has NUL or invalid UTF-8")
	if flags&connectWill != 0 {
		c.Will = &Publish{QoS: flags & connectWillQoS >> 3, Retain: flags&connectWillRetain != 0}
		c.Will.Properties = r.readProperties(v, messageProperties|1<<WillDelay)
		c.Will.Topic, c.Will.Payload = r.readString(), r.readBinary()
	}
	if flags&connectUser != 0 {
		c.User = r.readString()
		r.require(len(c.User) > 0, BadCredentials, "the user name is empty")
	}
	if flags&connectPassword != 0 {
		c.Password = r.readBinary()
	}
	return c, r.finish()
}

// Publish is a PUBLISH packet, or the will in a CONNECT.
type Publish struct {
	Topic       []byte
	Properties  Properties
	Payload     []byte
	ID          uint16 // 0 for QoS 0
	QoS         byte
	Retain, Dup bool
}

// Parse fills in p from a PUBLISH frame.
func (p *Publish) Parse(v Version, f *Frame) *Error {
	r := reader{rest: f.Body}
	p.ID = 0
	p.QoS = f.Flags >> 1 & 3
	p.Retain = f.Flags&FlagRetain != 0
	p.Dup = f.Flags&FlagDup != 0
	p.Topic = r.readString()
	if p.QoS > 0 {
		p.ID = r.readPacketID()
	}
	p.Properties = r.readProperties(v, messageProperties|1<<TopicAlias)
	p.Payload = r.rest
	return r.err
}

// ParseAck parses the body of a PUBACK, PUBREC, PUBREL or PUBCOMP.
func ParseAck(v Version, body []byte) (id uint16, code Code, err *Error) {
	r := reader{rest: body}
	id = r.readPacketID()
	code, _ = r.readReason(v, 0)
	return id, code, r.finish()
}

// ParseDisconnect parses the body of a DISCONNECT.
func ParseDisconnect(v Version, body []byte) (Code, Properties, *Error) {
	r := reader{rest: body}
	code, props := r.readReason(v, 1<<SessionExpiry|1<<ServerReference)
	return code, props, r.finish()
}

// readReason reads the optional reason code and properties that end some MQTT 5 packets.
func (r *reader) readReason(v Version, allowed uint64) (code Code, props Properties) {
	if v == V5 && len(r.rest) > 0 {
		code = Code(r.readInt(1))
	}
	if len(r.rest) > 0 {
		props = r.readProperties(v, allowed|1<<ReasonString)
	}
	return code, props
}

// Subscribe is a SUBSCRIBE or UNSUBSCRIBE packet.
type Subscribe struct {
	ID             uint16
	SubscriptionID uint32 // 0 if there is none
	Filters        []Filter
}

// Filter is a topic filter with its subscription options.
type Filter struct {
	Text                       []byte
	QoS                        byte
	NoLocal, RetainAsPublished bool
	RetainHandling             byte // send retained messages: 0 always, 1 for a new subscription, 2 never
}

// ParseSubscribe parses a SUBSCRIBE or UNSUBSCRIBE frame.
func ParseSubscribe(v Version, f *Frame) (s Subscribe, err *Error) {
	r, allowed := reader{rest: f.Body}, uint64(0)
	if f.Type == SUBSCRIBE {
		allowed = 1 << SubscriptionID
	}
	s.ID = r.readPacketID()
	s.SubscriptionID = r.readProperties(v, allowed).Int(SubscriptionID, 0)
	r.require(len(r.rest) > 0, ProtocolError, "the packet has no topic filter")
	for len(r.rest) > 0 {
		x := Filter{Text: r.readString()}
		r.require(len(x.Text) > 0, ProtocolError, "a topic filter is empty")
		if f.Type == SUBSCRIBE {
			o := byte(r.readInt(1))
			x.QoS = o & 3
			x.NoLocal = o&4 != 0
			x.RetainAsPublished = o&8 != 0
			x.RetainHandling = o >> 4 & 3
			r.require(o <= 3 || (v == V5 && o < 0x40), MalformedPacket, "reserved subscription options are set")
			r.require(x.QoS < 3 && x.RetainHandling < 3, ProtocolError, "invalid subscription options")
		}
		s.Filters = append(s.Filters, x)
	}
	return s, r.err
}
