package server

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/http"

	"github.com/midge-nats/midge/internal/monitor"
	"github.com/midge-nats/midge/jetstream/api"
)

// Programs that embed the server get the monitoring pages in the same types that tools use to decode them. Most of
// these types are aliases of the internal types from which the pages are generated. The rest differ as follows:
//   - Varz and AccountInfo contain decoded JWT claims, whereas the pages embed the JWT's raw JSON.
//   - Routez and RouteInfo use the SubjectPermission type of the options, not that of the protocol.
//   - The JetStream types have different field names from those in jetstream/api, and both APIs are stable.
//   - ConnzOptions uses named types for its enumerated fields.
//   - RoutezOptions and LeafzOptions share one internal type.

// convertViaJSON makes a deep copy of a value by encoding it as JSON and decoding the JSON into the type To. Every
// monitoring page must be copied before it is returned to the caller, because pages point into the options and state of
// the running server.
func convertViaJSON[To any](from any) (*To, error) {
	text, err := json.Marshal(from)
	if err != nil {
		return nil, fmt.Errorf("monitoring: %w", err)
	}
	to := new(To)
	if err := json.Unmarshal(text, to); err != nil {
		return nil, fmt.Errorf("monitoring: %w", err)
	}
	return to, nil
}

// queryMonitoringPage returns a monitoring page as the public type Result. It converts the options o, which may be nil,
// to the type Internal and passes them to the generate function.
func queryMonitoringPage[Result, Options, Internal, Page any](o *Options, generate func(Internal) (Page, error)) (*Result, error) {
	internal := new(Internal)
	if o != nil {
		var err error
		internal, err = convertViaJSON[Internal](o)
		if err != nil {
			return nil, err
		}
	}
	p, err := generate(*internal)
	if err != nil {
		return nil, err
	}
	return convertViaJSON[Result](p)
}

// VarzOptions are the options of Varz. There are none.
type VarzOptions struct{}

// Varz returns the general statistics of the server.
func (s *Server) Varz(*VarzOptions) (*Varz, error) { return convertViaJSON[Varz](s.monitor.Varz()) }

// Connz lists client connections.
func (s *Server) Connz(o *ConnzOptions) (*Connz, error) {
	return queryMonitoringPage[Connz](o, s.monitor.Connz)
}

// errNotLeader is returned by Jsz if the LeaderOnly option is set and this server is not the meta leader.
var errNotLeader = errors.New("this server does not lead")

// Jsz returns the /jsz page: the JetStream usage and, if requested, details of accounts, streams and consumers.
func (s *Server) Jsz(o *JSzOptions) (*JSInfo, error) {
	if o != nil && o.LeaderOnly && !s.JetStreamIsLeader() {
		return nil, errNotLeader
	}
	return queryMonitoringPage[JSInfo](o, func(o api.JszOptions) (*api.Jsz, error) { return s.monitor.Jsz(o), nil })
}

// Subsz describes the subscriptions.
func (s *Server) Subsz(o *SubszOptions) (*Subsz, error) {
	return queryMonitoringPage[Subsz](o, s.monitor.Subsz)
}

// Routez lists the routes.
func (s *Server) Routez(o *RoutezOptions) (*Routez, error) {
	return queryMonitoringPage[Routez](o, func(o monitor.LinkOptions) (*monitor.Routez, error) { return s.monitor.Routez(o), nil })
}

// Gatewayz lists the gateways.
func (s *Server) Gatewayz(o *GatewayzOptions) (*Gatewayz, error) {
	return queryMonitoringPage[Gatewayz](o, func(o monitor.GatewayzOptions) (*monitor.Gatewayz, error) { return s.monitor.Gatewayz(o), nil })
}

// Leafz lists the leafnodes.
func (s *Server) Leafz(o *LeafzOptions) (*Leafz, error) {
	return queryMonitoringPage[Leafz](o, func(o monitor.LinkOptions) (*monitor.Leafz, error) { return s.monitor.Leafz(o), nil })
}

// Accountz lists the accounts, or describes the account that o names.
func (s *Server) Accountz(o *AccountzOptions) (*Accountz, error) {
	account := ""
	if o != nil {
		account = o.Account
	}
	z, err := s.monitor.Accountz(account)
	if err != nil {
		return nil, err
	}
	return convertViaJSON[Accountz](z)
}

// Healthz returns the health of the server, or of the account, stream or consumer that the options name. If Status is
// not "ok", StatusCode is the HTTP status that /healthz would respond with.
func (s *Server) Healthz(o *HealthzOptions) *HealthStatus {
	code := http.StatusOK
	h, err := queryMonitoringPage[HealthStatus](o, func(o monitor.HealthzOptions) (h *monitor.HealthStatus, _ error) {
		h, code = s.monitor.Healthz(o)
		return h, nil
	})
	if err != nil {
		return &HealthStatus{Status: "error", StatusCode: http.StatusInternalServerError, Error: err.Error()}
	}
	if code != http.StatusOK {
		h.StatusCode = code
	}
	return h
}

// HTTPHandler returns the handler of the monitoring pages, or nil if no monitoring port is open.
func (s *Server) HTTPHandler() http.Handler {
	if s.MonitorAddr() == nil {
		return nil
	}
	return s.MonitorHandler()
}
