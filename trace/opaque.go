package trace

import (
	"strings"
	"time"
)

// SetView sets the view that the tracing domain has decided on for the message. [D-1]
func (r *Recorder) SetView(v View) { r.view = v }

// View returns the value passed to SetView, or ViewFull.
func (r *Recorder) View() View { return r.view }

// Opaque returns a new Recorder for the one trace message of an opaque domain, whose entry server recorded r. It holds
// only what an outsider may know of the ingress; AddOpaqueEgress adds the rest. [D-6] [D-7]
func (r *Recorder) Opaque() *Recorder {
	in := event{typ: ingressEvent, connKind: r.ingress.Kind, subject: r.ingress.Subject, errorText: r.events[0].errorText}
	// A client may be a service inside the domain that has copied the headers of an outsider's request.
	if in.connKind != Client {
		in.name = r.ingress.Name
	}
	// The denied subject may be the result of a mapping or an import.
	if strings.HasPrefix(in.errorText, publishDeniedPrefix) {
		in.errorText = PublishDenied(in.subject)
	}
	return &Recorder{headers: r.headers, ingress: r.ingress, size: r.size, start: r.start, events: []event{in}}
}

// AddOpaqueEgress adds an egress of any server of the domain to a Recorder that Opaque returned. The time is corrected
// if it is before the ingress or in the future, because it comes from that server's clock. [D-7] [D-8]
func (r *Recorder) AddOpaqueEgress(e Egress, at time.Time) {
	if e.Kind.isLink() {
		r.hops++
	}
	since := min(max(at.Sub(r.start), 0), time.Since(r.start))
	r.events = append(r.events, event{typ: egressEvent, connKind: e.Kind, name: e.Name, hop: e.Hop, errorText: e.Error, sinceIngress: since})
}

// Opaque returns the description of s as the entry server of the named opaque domain. [D-6]
func (s *Server) Opaque(domain string) *Server {
	return &Server{Name: s.Name, Cluster: domain, Version: s.Version, opaque: true}
}
