package drops

// LateAckDetail is the detail of a record that takes back an earlier one of MaxDeliveries, Expired or StreamLimits. It
// stands for no dropped message. Other servers and stored histories have this text too, so it must not change. [I-21]
const LateAckDetail = "its acknowledgement came after that, so it is not lost"

// IsLateAck reports whether x says that a given-up or removed message was acknowledged after all.
func (x *Record) IsLateAck() bool { return x.Detail == LateAckDetail }
