package server

import (
	"net/http"
	"runtime/pprof"
)

// The paths of the monitoring pages. They have the same names as in nats-server.
const (
	RootPath         = "/"
	VarzPath         = "/varz"
	ConnzPath        = "/connz"
	RoutezPath       = "/routez"
	GatewayzPath     = "/gatewayz"
	LeafzPath        = "/leafz"
	SubszPath        = "/subsz"
	AccountzPath     = "/accountz"
	AccountStatzPath = "/accstatz"
	JszPath          = "/jsz"
	HealthzPath      = "/healthz"
	IPQueuesPath     = "/ipqueuesz"
	RaftzPath        = "/raftz"
	DropzPath        = "/dropz"
	StackszPath      = "/stacksz" // not served by the monitoring endpoint; see HandleStacksz
)

// Each of these methods serves one monitoring page, with the request's query as its parameters. They ignore the
// request's path, and need no monitoring port. [E-9]

// HandleRoot serves the index of the monitoring pages.
func (s *Server) HandleRoot(w http.ResponseWriter, r *http.Request) {
	s.monitor.ServePage(RootPath, w, r)
}

// HandleVarz serves /varz.
func (s *Server) HandleVarz(w http.ResponseWriter, r *http.Request) {
	s.monitor.ServePage(VarzPath, w, r)
}

// HandleConnz serves /connz.
func (s *Server) HandleConnz(w http.ResponseWriter, r *http.Request) {
	s.monitor.ServePage(ConnzPath, w, r)
}

// HandleRoutez serves /routez.
func (s *Server) HandleRoutez(w http.ResponseWriter, r *http.Request) {
	s.monitor.ServePage(RoutezPath, w, r)
}

// HandleGatewayz serves /gatewayz.
func (s *Server) HandleGatewayz(w http.ResponseWriter, r *http.Request) {
	s.monitor.ServePage(GatewayzPath, w, r)
}

// HandleLeafz serves /leafz.
func (s *Server) HandleLeafz(w http.ResponseWriter, r *http.Request) {
	s.monitor.ServePage(LeafzPath, w, r)
}

// HandleSubsz serves /subsz.
func (s *Server) HandleSubsz(w http.ResponseWriter, r *http.Request) {
	s.monitor.ServePage(SubszPath, w, r)
}

// HandleAccountz serves /accountz.
func (s *Server) HandleAccountz(w http.ResponseWriter, r *http.Request) {
	s.monitor.ServePage(AccountzPath, w, r)
}

// HandleAccountStatz serves /accstatz.
func (s *Server) HandleAccountStatz(w http.ResponseWriter, r *http.Request) {
	s.monitor.ServePage(AccountStatzPath, w, r)
}

// HandleJsz serves /jsz.
func (s *Server) HandleJsz(w http.ResponseWriter, r *http.Request) {
	s.monitor.ServePage(JszPath, w, r)
}

// HandleHealthz serves /healthz.
func (s *Server) HandleHealthz(w http.ResponseWriter, r *http.Request) {
	s.monitor.ServePage(HealthzPath, w, r)
}

// HandleIPQueuesz serves /ipqueuesz.
func (s *Server) HandleIPQueuesz(w http.ResponseWriter, r *http.Request) {
	s.monitor.ServePage(IPQueuesPath, w, r)
}

// HandleRaftz serves /raftz.
func (s *Server) HandleRaftz(w http.ResponseWriter, r *http.Request) {
	s.monitor.ServePage(RaftzPath, w, r)
}

// HandleDropz serves /dropz.
func (s *Server) HandleDropz(w http.ResponseWriter, r *http.Request) {
	s.monitor.ServePage(DropzPath, w, r)
}

// HandleStacksz writes the stacks of all goroutines of the process as text. The monitoring endpoint has no such page.
func (s *Server) HandleStacksz(w http.ResponseWriter, _ *http.Request) {
	w.Header().Set("Content-Type", "text/plain; charset=utf-8")
	const likePanic = 2                                 // the format in which the runtime prints stacks
	_ = pprof.Lookup("goroutine").WriteTo(w, likePanic) // fails only if the requester has gone
}
