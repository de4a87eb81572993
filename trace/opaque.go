package trace

import (
	"strings"
	"time"
)

// SetView sets how much this message's trace may reveal about the servers of the tracing domain. [D-1]
func (r *Recorder) SetView(v View) { r.view = v }

// View returns the value passed to SetView, or ViewFull.
func (r *Recorder) View() View { return r.view }

// Opaque returns a new Recorder for the single trace message that an opaque domain publishes. r must be the recorder of
// the server at which the message entered the domain. The new Recorder holds only the ingress event, without the
// details that the domain hides. Use AddOpaqueEgress to add the egress events. [D-6] [D-7]
func (r *Recorder) Opaque() *Recorder {
	in := event{typ: ingressEvent, connKind: r.ingress.Kind, subject: r.ingress.Subject, errorText: r.events[0].errorText}
	// Hide a client's name: the client may be a service inside the domain that has copied the trace headers from an
	// outsider's request.
	if in.connKind != Client {
		in.name = r.ingress.Name
	}
	// Report the subject as it was published. The denied subject could reveal a mapping or an import inside the domain.
	if strings.HasPrefix(in.errorText, publishDeniedPrefix) {
		in.errorText = PublishDenied(in.subject)
	}
	return &Recorder{headers: r.headers, ingress: r.ingress, size: r.size, start: r.start, events: []event{in}, awaitsResponse: r.awaitsResponse}
}

// AddOpaqueEgress adds an egress event from any server of the domain to a Recorder that Opaque returned. The event's
// time comes from that server's clock, so it is clamped to the period between the ingress and now. [D-7] [D-8]
func (r *Recorder) AddOpaqueEgress(e Egress, at time.Time) {
	if e.Kind.isLink() {
		r.hops++
	}
	since := min(max(at.Sub(r.start), 0), time.Since(r.start))
	r.events = append(r.events, event{typ: egressEvent, connKind: e.Kind, name: e.Name, hop: e.Hop, errorText: e.Error, sinceIngress: since})
}

// Opaque returns the server description to use in the named opaque domain's trace message, for a message that entered
// the domain at s. It reveals only the name and version of s. [D-6]
func (s *Server) Opaque(domain string) *Server {
	return &Server{Name: s.Name, Cluster: domain, Version: s.Version, opaque: true}
}
