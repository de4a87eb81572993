package trace

// linkRule holds the values of Event.Rule and Event.StaysInDomain.
type linkRule struct {
	text          string
	staysInDomain bool
}

// SetLinkRule names the rule that has caused the error of the last egress to the connection cid. If cid is 0, it names
// the rule that may be why the message has found no subscriber, unless the message has an egress. Only a watch, and a
// trace with the [DetailHeader] and the full view, show the rule. [I-1]
func (r *Recorder) SetLinkRule(cid uint64, text string, staysInDomain bool) {
	if r.watch != nil && r.watch != r {
		r.watch.SetLinkRule(cid, text, staysInDomain)
	}
	if text == "" || !r.headers.Detail || r.view != ViewFull {
		return
	}
	rule := &linkRule{text, staysInDomain}
	for i := len(r.events) - 1; i > 0; i-- {
		e := &r.events[i]
		if e.typ != egressEvent {
			continue
		}
		if cid == 0 {
			return
		}
		if e.cid == cid && e.errorText != "" {
			e.rule = rule
			return
		}
	}
	if cid == 0 {
		r.events[0].rule = rule
	}
}

// appendJSONFields appends the rule as members of a JSON object, each with a leading comma. l may be nil.
func (l *linkRule) appendJSONFields(dst []byte) []byte {
	if l == nil {
		return dst
	}
	dst = appendString(append(dst, `,"rule":`...), l.text)
	if l.staysInDomain {
		dst = append(dst, `,"stays_in_domain":true`...)
	}
	return dst
}
