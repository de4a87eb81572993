package trace

import (
	"encoding/json"
	"time"
)

// ResponseHeader asks the servers to trace the first response to a traced request too. Its value is how long they wait
// for the response, such as "5s". The first server removes the header. It is a midge extension. [I-40]
const ResponseHeader = "Midge-Trace-Response"

// DeliveredNoResponseTrace is the warning of an egress on which a response has left for a server that cannot trace it.
const DeliveredNoResponseTrace = "Message delivered but remote does not trace responses so the trace ends here"

// Response marks a trace message as being about the response to a traced request, and has the outcome on that server.
// Each response has a tree of its own, whose hop ids start over. [I-40]
type Response struct {
	// ID tells apart the responses to one request.
	ID string `json:"id"`
	// RequestHop is the hop id under which the first server of the response had received the request.
	RequestHop string `json:"request_hop,omitempty"`

	// Responder is set by the first server of the response, unless the response came out of an import or over a link.
	Responder string `json:"responder,omitempty"`
	// ResponderStream is the name of the stream, if Responder is one.
	ResponderStream string `json:"responder_stream,omitempty"`
	// ServiceTime is the time from the request's egress at the first server to the response's ingress there.
	ServiceTime time.Duration `json:"service_time,omitempty"`

	// Received is set if this server has delivered the response to the requester.
	Received bool `json:"received,omitempty"`
	// Drops has the names of the reasons for which this server has dropped the response.
	Drops []string `json:"drops,omitempty"`
	// Detail narrows down a reason in Drops. It is "allow_responses", "import_expired" or empty.
	Detail string `json:"detail,omitempty"`
	// User is the responder's user, and Rule the file and line of its permission, if that has denied the response.
	// Either may be unknown. The requester is told neither across an import, nor by a domain that hides its servers.
	User string `json:"user,omitempty"`
	Rule string `json:"rule,omitempty"`
	// ExpiredAfter or UsedUpAfter is the limit of allow_responses that has denied the response: its expires, or its
	// max. They are hidden like User.
	ExpiredAfter time.Duration `json:"expired_after,omitempty"`
	UsedUpAfter  int           `json:"used_up_after,omitempty"`
	// ServiceError is set for a watch if the response is an error of the service. It is the error's code, or "unknown".
	ServiceError string `json:"service_error,omitempty"`
	// Ends is set if the response went on to where the trace cannot follow it.
	Ends bool `json:"ends,omitempty"`
	// Singleton is set if the response has crossed a service import that passes no further response to the request.
	Singleton bool `json:"singleton,omitempty"`
}

// Responder is what a server knows of a client to which it gives a request, and what may keep that client from
// responding. [I-40]
type Responder struct {
	// MaxPayload is the size in bytes of the largest message that the client may send. It is 0 if there is no limit.
	MaxPayload int64 `json:"max_payload,omitempty"`
	// Pending is the number of bytes that the server had yet to write to the client before the request.
	Pending int64 `json:"pending,omitempty"`
}

// appendJSONField appends the JSON member "responder" with a leading comma, unless r is nil.
func (r *Responder) appendJSONField(dst []byte) []byte {
	if r == nil {
		return dst
	}
	text, _ := json.Marshal(r) // none of its fields can fail
	return append(append(dst, `,"responder":`...), text...)
}

// SetResponse marks the trace as that of a response. The caller may modify *response until the trace message is
// written.
func (r *Recorder) SetResponse(response *Response) { r.response = response }

// SetAwaitsResponse sets [Message.AwaitsResponse].
func (r *Recorder) SetAwaitsResponse(awaits bool) { r.awaitsResponse = awaits }

// SetRequestState is like SetState, for the server's data about the response that the traced message awaits.
func (r *Recorder) SetRequestState(state any) { r.requestState = state }

// RequestState returns the value passed to SetRequestState, or nil.
func (r *Recorder) RequestState() any { return r.requestState }

// Hop returns the hop id under which this server has received the message.
func (r *Recorder) Hop() string { return r.headers.Hop }

// Start returns the time of the ingress.
func (r *Recorder) Start() time.Time { return r.start }

// Failure returns the text passed to Fail, or "".
func (r *Recorder) Failure() string { return r.events[0].errorText }

// appendResponse appends the JSON members "awaits_response" and "response", if they are set.
func (r *Recorder) appendResponse(dst []byte) []byte {
	if r.awaitsResponse {
		dst = append(dst, `,"awaits_response":true`...)
	}
	if r.response != nil {
		text, _ := json.Marshal(r.response) // none of its fields can fail
		dst = append(append(dst, `,"response":`...), text...)
	}
	return dst
}

// memoryBytes returns the approximate number of bytes of memory that r uses. r may be nil.
func (r *Response) memoryBytes() int {
	const structBytes, entryBytes = 192, 16
	if r == nil {
		return 0
	}
	n := structBytes + len(r.ID) + len(r.RequestHop) + len(r.Responder) + len(r.ResponderStream)
	n += len(r.Detail) + len(r.User) + len(r.Rule) + len(r.ServiceError)
	for _, name := range r.Drops {
		n += entryBytes + len(name)
	}
	return n
}
