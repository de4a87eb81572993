package watch

import (
	"cmp"
	"slices"
	"strconv"
	"time"

	"github.com/midge-nats/midge/internal/trace/record/drops"
	"github.com/midge-nats/midge/trace"
	"github.com/midge-nats/midge/trace/link"
)

// Outcome is what became of the response to a request. [I-40] [I-41]
type Outcome string

// The outcomes.
const (
	Delivered    Outcome = "delivered"     // the requester was given the response
	Dropped      Outcome = "dropped"       // the response was lost on its way
	NoResponders Outcome = "no_responders" // the request reached nobody
	Unanswered   Outcome = "unanswered"    // no response came in time
	Unknown      Outcome = "unknown"       // a watch could not follow the request or the response
)

// The values of Response.Detail.
const (
	DetailAllowResponses = "allow_responses"
	DetailImportExpired  = "import_expired"
	DetailStreamImport   = "stream_import"
	DetailUnderWay       = "under_way"
	DetailLeftWatch      = "left_watch"
	DetailNotFollowed    = "not_followed"
	DetailNoReport       = "no_report"
	DetailLimit          = "limit"
)

// The values of Response.Requester.
const (
	RequesterNotSubscribed = "not_subscribed"
	RequesterDenied        = "subscribe_denied"
)

// Response is the verdict on the response to a request. midge trace --request and watches both use it. [I-1]
type Response struct {
	Outcome Outcome `json:"outcome"`
	// Reason is the name of the drops.Reason for which the response was dropped, or for which the request reached
	// nobody.
	Reason string `json:"reason,omitempty"`
	// Detail narrows down Reason, or says why the outcome is unknown.
	Detail string `json:"detail,omitempty"`
	// ServiceError is set if the response that was delivered is an error of the service; see FindServiceError.
	ServiceError string `json:"service_error,omitempty"`
	// Responder names who has responded or, without a response, who got the request first. It is empty if that is
	// unknown.
	Responder string `json:"responder,omitempty"`
	// ResponderStream, User, Rule, ExpiredAfter and UsedUpAfter are those of trace.Response.
	ResponderStream string        `json:"responder_stream,omitempty"`
	User            string        `json:"user,omitempty"`
	Rule            string        `json:"rule,omitempty"`
	ExpiredAfter    time.Duration `json:"expired_after,omitempty"`
	UsedUpAfter     int           `json:"used_up_after,omitempty"`
	// LinkRule is the rule of a route or leafnode connection that has denied the response. See AddCause.
	LinkRule string `json:"link_rule,omitempty"`
	// ServiceTime is the time from the request's delivery to the responder until its server had the response. Without a
	// Responder, it is measured at the import or link from which the response was first seen to come.
	ServiceTime time.Duration `json:"service_time,omitempty"`
	// Timeout is how long the response was awaited. It is set if the outcome is Unanswered.
	Timeout time.Duration `json:"timeout,omitempty"`
	// Reply is the reply subject of a watched request that is Unanswered, or whose response has found no interest.
	Reply string `json:"reply,omitempty"`
	// Requester is set if a watched response has found no interest, and the requester is a client that is still
	// connected and has no subscription for the reply subject.
	Requester string `json:"requester,omitempty"`
	// Stray is the drop of a message on Reply that no server took for the response, as in another account. The command
	// that watches looks it up.
	Stray *drops.Item `json:"stray,omitempty"`
}

// AddCause adds what only the traces tell of a dropped response: LinkRule, or DetailStreamImport. r and root may be
// nil.
func (r *Response) AddCause(root *link.Node) {
	if r == nil || root == nil || r.Outcome != Dropped {
		return
	}
	switch {
	case r.Reason == drops.PublishDenied.String(), r.Reason == drops.SubscriptionDenied.String():
		r.setLinkRule(root)
	case r.HasFoundNoInterest() && r.Requester == "" && isFromStreamImporter(root):
		r.Detail = DetailStreamImport
	}
}

// isFromStreamImporter reports whether a response is from a client that got the request through a stream import.
func isFromStreamImporter(root *link.Node) (is bool) {
	root.Walk(func(n *link.Node) {
		for _, first := range n.Responses {
			for i := range n.Message.Events {
				e := &n.Message.Events[i]
				is = is || (e.Type == trace.EgressType && e.CID == first.Message.Ingress().CID && FindStreamImporter(n, e) != "")
			}
		}
	})
	return is
}

// FindStreamImporter returns the account into which a stream import has taken a message on its way to the egress e of
// the server n, or "" if none has.
func FindStreamImporter(n *link.Node, e *trace.Event) string {
	for ; n != nil && e != nil; n, e = n.Parent, n.Via {
		// An egress names its account if that is another than the ingress's. A watch has no event for an import to a
		// leafnode.
		isService := func(x trace.Event) bool { return x.Type == trace.ServiceImportType && x.Account == e.Account }
		if e.Account != "" && !slices.ContainsFunc(n.Message.Events, isService) {
			return e.Account
		}
	}
	return ""
}

func (r *Response) setLinkRule(root *link.Node) {
	root.WalkWithResponses(func(n *link.Node) {
		if part := n.Message.Response; part != nil && slices.Contains(part.Drops, r.Reason) {
			for i := range n.Message.Events {
				r.LinkRule = cmp.Or(r.LinkRule, n.Message.Events[i].Rule)
			}
		}
	})
}

// SummarizeResponse returns the verdict on a response, given what each server on its way did with it.
func SummarizeResponse(parts []*trace.Response) *Response {
	r := &Response{Outcome: Dropped}
	var received, ends bool
	for _, part := range parts {
		if part.Responder != "" || r.ServiceTime == 0 {
			r.Responder, r.ServiceTime = cmp.Or(part.Responder, r.Responder), part.ServiceTime
		}
		r.ResponderStream = cmp.Or(r.ResponderStream, part.ResponderStream)
		r.User, r.Rule = cmp.Or(r.User, part.User), cmp.Or(r.Rule, part.Rule)
		r.ExpiredAfter, r.UsedUpAfter = cmp.Or(r.ExpiredAfter, part.ExpiredAfter), cmp.Or(r.UsedUpAfter, part.UsedUpAfter)
		r.ServiceError = cmp.Or(r.ServiceError, part.ServiceError)
		received, ends = received || part.Received, ends || part.Ends
		r.Reason, r.Detail = ChooseReason(r.Reason, part.Drops...), cmp.Or(r.Detail, part.Detail)
	}
	if !received {
		r.ServiceError = ""
	}
	switch {
	case received:
		r.Outcome = Delivered
		r.Reason = ""
		r.Detail = ""
	case ends:
		r.Outcome = Unknown
		r.Reason = ""
		r.Detail = DetailLeftWatch
	default:
		r.Reason = cmp.Or(r.Reason, drops.NoInterest.String())
	}
	return r
}

// ChooseReason returns the first of the drop reasons that is not empty, but prefers any other to no_interest.
func ChooseReason(chosen string, more ...string) string {
	for _, name := range more {
		if chosen == "" || chosen == drops.NoInterest.String() {
			chosen = cmp.Or(name, chosen)
		}
	}
	return chosen
}

// HasFailed reports whether the requester is known to have got an error of the service, or no response in time. r may
// be nil.
func (r *Response) HasFailed() bool {
	return r != nil && (r.ServiceError != "" || (r.Outcome != Delivered && r.Outcome != Unknown))
}

// The headers with which a service reports an error. [ADR-32]
const (
	ServiceErrorHeader     = "Nats-Service-Error"
	ServiceErrorCodeHeader = "Nats-Service-Error-Code"
)

// UnknownErrorCode stands for the code of a service's error if that is missing, hidden, or no number.
const UnknownErrorCode = "unknown"

// FindServiceError returns the code of the error that the values of these two headers report, or "" if both are empty.
// It returns no other text of the service, which may be private.
func FindServiceError(description, code string) string {
	if description == "" && code == "" {
		return ""
	}
	if n, err := strconv.ParseUint(code, 10, 32); err == nil {
		return strconv.FormatUint(n, 10)
	}
	return UnknownErrorCode
}

// HasFoundNoInterest reports whether the response was dropped because a server knew no subscriber of the reply subject.
func (r *Response) HasFoundNoInterest() bool {
	return r.Outcome == Dropped && r.Reason == drops.NoInterest.String() && r.Detail == ""
}
