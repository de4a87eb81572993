package access

import (
	"maps"
	"time"
)

// ReplyPermissions tracks the reply subjects to which a user may temporarily publish because it received a message with
// that reply subject. It is not safe for concurrent use.
type ReplyPermissions struct {
	// OnRemove, unless nil, is called for each reply subject that is no longer tracked.
	OnRemove func(reply []byte)

	allowed   map[string]allowedReply // by reply subject
	lastSweep time.Time               // when expired entries were last removed
}

// allowedReply is the remaining permission to respond to one message.
type allowedReply struct {
	request   string    // the subject of the message, if AllowRequest has recorded it
	remaining int       // number of responses still allowed; negative means unlimited
	expires   time.Time // zero if the permission never expires
}

// replySweepThreshold is the number of tracked reply subjects at which Allow starts to remove expired entries.
const replySweepThreshold = 1024

// Allow permits responses to the given reply subject, within the count and time limits in r.
func (a *ReplyPermissions) Allow(reply []byte, r *Responses) { a.AllowRequest(nil, reply, r) }

// AllowRequest is like Allow, and records the request's subject for DeleteFunc.
func (a *ReplyPermissions) AllowRequest(request, reply []byte, r *Responses) {
	both := string(request) + string(reply) // one allocation
	allowed := allowedReply{request: both[:len(request)], remaining: r.Max}
	now := time.Now()
	if r.Expires > 0 {
		allowed.expires = now.Add(r.Expires)
	}
	if a.allowed == nil {
		a.allowed = make(map[string]allowedReply)
	}
	if len(a.allowed) >= replySweepThreshold && now.Sub(a.lastSweep) > time.Second {
		a.lastSweep = now
		for k, v := range a.allowed {
			if !v.expires.IsZero() && now.After(v.expires) {
				a.remove([]byte(k))
			}
		}
	}
	a.allowed[both[len(request):]] = allowed
}

// DeleteFunc ends the permissions for which del returns true. It does not call OnRemove.
func (a *ReplyPermissions) DeleteFunc(del func(request, reply string) bool) {
	maps.DeleteFunc(a.allowed, func(reply string, r allowedReply) bool { return del(r.request, reply) })
}

// Permits reports whether a response to subj is permitted, without counting it.
func (a *ReplyPermissions) Permits(subj []byte) bool {
	r, ok := a.allowed[string(subj)]
	return ok && (r.expires.IsZero() || !time.Now().After(r.expires))
}

// ConsumePermission reports whether a response to subj is permitted and, if so, counts it against the subject's limit.
func (a *ReplyPermissions) ConsumePermission(subj []byte) bool {
	r, ok := a.allowed[string(subj)]
	if !ok {
		return false
	}
	if !r.expires.IsZero() && time.Now().After(r.expires) {
		a.remove(subj)
		return false
	}
	if r.remaining > 0 {
		r.remaining--
		if r.remaining == 0 {
			a.remove(subj)
			return true
		}
		a.allowed[string(subj)] = r
	}
	return true
}

func (a *ReplyPermissions) remove(reply []byte) {
	delete(a.allowed, string(reply))
	if a.OnRemove != nil {
		a.OnRemove(reply)
	}
}
