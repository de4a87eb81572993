package proxy

import (
	"slices"
	"time"
)

// call is a request that its proxy has not closed yet.
type call struct {
	Request
	client    Client
	lane      *lane
	id        ID
	arrivedAt time.Time

	view View // the stream that the attempts are for

	// The latest attempt.
	try       uint64
	server    string // where it went; "" once it has been refused or abandoned
	run       uint64 // of that server
	sentFor   View   // the view that it was first sent with
	sentAt    time.Time
	wasResent bool // the same attempt was sent more than once
	mayBeLost bool // it must be sent again

	abandoned  []abandonedAttempt
	mayHaveRun bool // an attempt was interrupted
}

// abandonedAttempt is an attempt whose effect may still be under way.
type abandonedAttempt struct {
	try  uint64
	run  uint64 // of the server that it went to
	view View
}

// isPending reports whether the latest attempt is waiting for its result.
func (c *call) isPending() bool { return c.server != "" }

// mayRepeat reports whether an attempt before the pending one may have taken effect, or may still do so.
func (c *call) mayRepeat() bool { return c.Kind != Read && (c.mayHaveRun || len(c.abandoned) > 0) }

// abandon stops waiting for the pending attempt, if there is one.
func (c *call) abandon() {
	if c.isPending() {
		c.abandoned, c.server = append(c.abandoned, abandonedAttempt{c.try, c.run, c.sentFor}), ""
	}
}

// endPending handles a result of the pending attempt that does not end the request.
func (c *call) endPending(r *Result) {
	switch {
	case r.Outcome == undelivered && c.wasResent:
		c.abandon()
	case r.Outcome == Interrupted, r.FromRun != c.run && c.wasResent:
		c.mayHaveRun = true
	}
	c.server = ""
}

// endAbandoned handles the late result of an abandoned attempt.
func (c *call) endAbandoned(r *Result) {
	i := slices.IndexFunc(c.abandoned, func(a abandonedAttempt) bool { return a.try == r.Try })
	isWithheld := r.Outcome == Unavailable && len(r.Body) == 0 // the executor does not know the outcome either
	if i < 0 || r.Outcome == undelivered || isWithheld {
		return
	}
	c.mayHaveRun = c.mayHaveRun || r.Outcome != Refused || r.FromRun != c.abandoned[i].run
	c.abandoned = slices.Delete(c.abandoned, i, i+1)
}

// mustStaySilent reports whether an abandoned attempt may still take effect. The client must then get no error. It
// would go on, and the attempt could hit a consumer or message that it creates afterwards.
func (c *call) mustStaySilent() bool { return slices.ContainsFunc(c.abandoned, c.mayTakeEffect) }

// mayTakeEffect reports whether an abandoned attempt would change something if it arrived. No record makes a create or
// a delete void. Only a change of the stream's assignment does.
func (c *call) mayTakeEffect(a abandonedAttempt) bool {
	switch c.Kind {
	case Change:
		return true
	case Create:
		return a.view.IsPlaced() && a.view.HasSameStream(&c.view)
	case Delete:
		return a.view.IsLive && a.view.HasSameStream(&c.view)
	default:
		return false
	}
}

// isInDoubt reports whether any attempt so far may have taken effect, or may still do so.
func (c *call) isInDoubt() bool { return c.mayRepeat() || c.isPending() }

// adopt makes further attempts use the view v, and reports whether that is safe.
func (c *call) adopt(v *View, waited time.Duration) bool {
	if !c.mayAdopt(v, waited) {
		return false
	}
	if c.Kind != Create && !v.HasSameStream(&c.view) {
		c.abandon()
	}
	c.view = *v
	return true
}

func (c *call) mayAdopt(v *View, waited time.Duration) bool {
	// A fresh request has merely met an outdated view. The client of an old one may have moved on, and made the new
	// stream.
	isFresh := waited < maxAdoptionWait
	switch {
	case c.Kind == Read:
		return true
	case v.HasSameStream(&c.view):
		// The log of another Raft group does not know what earlier attempts have done.
		return c.Kind != Change || v.Group == c.view.Group || !c.isInDoubt()
	case c.Kind == Create && (v.IsLive || v.IsWithdrawn):
		// Creating a stream that exists changes nothing. But no stream may have come and gone in between, which an
		// earlier attempt could have created.
		return v.StreamID == c.view.StreamID || v.follows(&c.view) || !c.isInDoubt()
	case c.Kind == Create:
		return isFresh && !c.isInDoubt()
	case c.Kind == Delete && v.DeletedBy == c.id.String():
		// Even an attempt whose view has no stream deletes one that its executor has just created.
		return false
	case c.view.IsLive && c.isInDoubt() && !c.isDeletedByOther(v):
		return false
	}
	return isFresh || !v.IsLive
}

// isDeletedByOther reports whether c is a delete request, and v shows that another request has deleted its stream.
func (c *call) isDeletedByOther(v *View) bool {
	deleted := v.StreamID
	if v.IsLive {
		deleted = v.PreviousID
	}
	return c.Kind == Delete && deleted == c.view.StreamID && v.DeletedBy != c.id.String()
}

// mayGoTo reports whether an attempt may go to the given run of a server. A stream without a Raft group records its
// requests only in memory. After a restart, its server could execute one twice.
func (c *call) mayGoTo(run uint64) bool {
	hasNoLog := c.Kind == Change && c.view.IsLive && c.view.Group == ""
	return !hasNoLog || run == c.run || !c.isInDoubt()
}
