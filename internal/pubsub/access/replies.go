package access

import "time"

// Replies are the permissions to respond to received messages. The caller synchronizes
// access.
type Replies struct {
	allowed map[string]allowedReply // by reply subject
	swept   time.Time               // when expired ones were last removed
}

// allowedReply is the remaining permission to respond to one message.
type allowedReply struct {
	left    int       // publishes; negative means any number
	expires time.Time // zero for never
}

// maxReplies is the number of permissions above which expired ones are removed.
const maxReplies = 1024

// Allow permits responses to a reply subject, as r says.
func (a *Replies) Allow(reply []byte, r *Responses) {
	allowed := allowedReply{left: r.Max}
	now := time.Now()
	if r.Expires > 0 {
		allowed.expires = now.Add(r.Expires)
	}
	if a.allowed == nil {
		a.allowed = make(map[string]allowedReply)
	}
	if len(a.allowed) >= maxReplies && now.Sub(a.swept) > time.Second {
		a.swept = now
		for k, v := range a.allowed {
			if !v.expires.IsZero() && now.After(v.expires) {
				delete(a.allowed, k)
			}
		}
	}
	a.allowed[string(reply)] = allowed
}

// Use uses up one response to a subject, and reports whether it was permitted.
func (a *Replies) Use(subj []byte) bool {
	r, ok := a.allowed[string(subj)]
	if !ok {
		return false
	}
	if !r.expires.IsZero() && time.Now().After(r.expires) {
		delete(a.allowed, string(subj))
		return false
	}
	if r.left > 0 {
		r.left--
		if r.left == 0 {
			delete(a.allowed, string(subj))
			return true
		}
		a.allowed[string(subj)] = r
	}
	return true
}
