package trace

// NotDeliveredInjectedFault is the error of an ingress or egress at which a test server discarded the message on
// purpose. It is a midge extension.
const NotDeliveredInjectedFault = "Not delivered because of an injected fault"

// SetFault records the name of a fault that a test server has injected into the message. See [Event.Fault].
func (r *Recorder) SetFault(name string) {
	r.fault = name
	if r.watch != nil {
		r.watch.fault = name
	}
}

// Subject returns the message's subject as received, before any mapping.
func (r *Recorder) Subject() string { return r.ingress.Subject }

// ReceiverEvents returns the successful egresses to clients and all JetStream events.
func (r *Recorder) ReceiverEvents() (list []Event) {
	for i := range r.events {
		e := &r.events[i]
		reachedClient := e.typ == egressEvent && e.connKind == Client && e.errorText == ""
		if reachedClient || e.typ == jetStreamEvent {
			list = append(list, e.toEvent(r.start))
		}
	}
	return list
}
