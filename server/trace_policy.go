package server

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/trace"
)

// traceDomain returns the name of the tracing domain that this server announces, or "" if it announces none. [D-13]
func (s *Server) traceDomain() string {
	t := &s.getOpts().MsgTrace
	if t.View == trace.ViewFull {
		return t.Domain
	}
	return cmp.Or(t.Domain, s.ClusterName(), s.Name())
}

// applyTracePolicy applies the current trace options, and announces a changed domain to the other servers. [D-14]
func (s *Server) applyTracePolicy() {
	t := &s.getOpts().MsgTrace
	s.broker.SetTracePolicy(core.TracePolicy{
		Domain: s.traceDomain(), View: t.View, Insiders: slices.Clone(t.Insiders), Redact: slices.Clone(t.Redact),
	})
	if s.routes != nil {
		s.routes.AnnounceTraceDomain()
	}
	if s.gateways != nil {
		s.gateways.AnnounceTraceDomain()
	}
}

// traceDomainNotices returns a notice for each server of the cluster that is outside this server's tracing domain. The
// domain cannot hide such a server from traces. [D-13]
func (s *Server) traceDomainNotices() (notices []string) {
	if s.routes == nil {
		return nil
	}
	own := s.traceDomain()
	for _, c := range s.routes.Peers() {
		var why string
		switch peer := c.TracePeer(); {
		case !peer.Watches && (own != "" || s.anyAccountRestrictsTraces()):
			why = "it does not support tracing domains, so traces show it"
		case peer.Domain == own:
			continue
		case peer.Domain == "":
			why = "it announces no domain"
		default:
			why = fmt.Sprintf("it announces the domain %.256q", peer.Domain)
		}
		where := fmt.Sprintf("the tracing domain %q", own)
		if own == "" {
			where = "this server's unnamed tracing domain"
		}
		notices = append(notices, fmt.Sprintf("Server %q of this cluster is outside %s: %s", c.Info().ServerName, where, why))
	}
	return notices
}

// anyAccountRestrictsTraces reports whether the traces of any account are restricted.
func (s *Server) anyAccountRestrictsTraces() bool {
	for acc := range s.broker.Accounts() {
		if acc.DefaultTraceView() != trace.ViewFull {
			return true
		}
	}
	return false
}

// logTraceDomainNotices logs the notices that are new since its last call.
func (s *Server) logTraceDomainNotices() {
	notices := s.traceDomainNotices()
	logged := s.loggedTraceNotices.Swap(&notices)
	for _, n := range notices {
		if logged == nil || !slices.Contains(*logged, n) {
			s.log.Warnf("%s", n)
		}
	}
}
