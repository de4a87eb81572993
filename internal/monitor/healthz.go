package monitor

import (
	"net/http"
	"slices"

	"github.com/midge-nats/midge/jetstream/api"
)

// HealthStatus is the response of /healthz. [M-5]
type HealthStatus struct {
	Status     string         `json:"status"`
	StatusCode int            `json:"status_code,omitempty"` // set only in responses that are not sent over HTTP
	Error      string         `json:"error,omitempty"`
	Errors     []HealthzError `json:"errors,omitempty"`
	// Notices are conditions that an operator should know about but that are not errors. They are reported only if
	// the request asks for details.
	Notices []HealthzError `json:"notices,omitempty"`
}

// HealthzError describes one problem in a /healthz response. It is used only if the request asks for details.
type HealthzError struct {
	Type     string `json:"type"`
	Account  string `json:"account,omitempty"`
	Stream   string `json:"stream,omitempty"`
	Consumer string `json:"consumer,omitempty"`
	Error    string `json:"error"`
}

// HealthzOptions are the parameters of /healthz.
type HealthzOptions struct {
	JSEnabled     bool   `json:"js-enabled,omitempty"`      // accepted but ignored
	JSEnabledOnly bool   `json:"js-enabled-only,omitempty"` // skip JetStream's checks, even at startup
	JSServerOnly  bool   `json:"js-server-only,omitempty"`  // skip JetStream's checks once the server is ready
	JSMetaOnly    bool   `json:"js-meta-only,omitempty"`    // ignore problems of individual streams and consumers
	Account       string `json:"account,omitempty"`
	Stream        string `json:"stream,omitempty"`
	Consumer      string `json:"consumer,omitempty"`
	Details       bool   `json:"details,omitempty"` // list every problem and notice

	LeafRemotesConnected bool `json:"leaf-remotes-connected,omitempty"` // fail while a leafnode remote has no connection
	OperatorsValid       bool `json:"operators-valid,omitempty"`        // fail if a trusted operator's JWT has expired
}

// notAcceptingProblem is the problem reported while the server does not accept client connections. The text is the same
// as in nats-server.
var notAcceptingProblem = HealthzError{Type: "CONNECTION", Error: "failed to be ready for connections after 1ms: server"}

// Healthz returns the health of the server and the corresponding HTTP status code.
func (m *Monitor) Healthz(o HealthzOptions) (*HealthStatus, int) {
	switch {
	case o.Account == "" && (o.Stream != "" || o.Consumer != ""):
		return unhealthyResponse(o, http.StatusBadRequest, "error",
			HealthzError{Type: "BAD_REQUEST", Error: `"account" must not be empty when checking stream health`})
	case o.Stream == "" && o.Consumer != "":
		return unhealthyResponse(o, http.StatusBadRequest, "error",
			HealthzError{Type: "BAD_REQUEST", Error: `"stream" must not be empty when checking consumer health`})
	// Report lame duck mode as unhealthy, so that load balancers stop sending clients here. [C-16]
	case m.IsLameDuck != nil && m.IsLameDuck():
		return unhealthyResponse(o, http.StatusInternalServerError, "error", notAcceptingProblem)
	}
	problems := m.checkOnRequest(o)
	if len(problems) > 0 && (!o.Details || !m.IsReady()) {
		return unhealthyResponse(o, http.StatusServiceUnavailable, "unavailable", problems[0])
	}
	if !m.IsReady() {
		// If a JetStream problem keeps the server from being ready, report that problem. A request with js-enabled-only
		// succeeds anyway, because it serves as a liveness probe and the problem is no reason to restart the process.
		if h, code := m.jetStreamHealth(HealthzOptions{Details: o.Details}); code != http.StatusOK {
			if o.JSEnabledOnly {
				return &HealthStatus{Status: "ok"}, http.StatusOK
			}
			return h, code
		}
		return unhealthyResponse(o, http.StatusInternalServerError, "error", notAcceptingProblem)
	}
	h, code := m.jetStreamHealth(o)
	if len(problems) > 0 {
		h.Status, h.Errors = "error", append(problems, h.Errors...)
		code = http.StatusServiceUnavailable
	}
	if o.Details && m.TraceDomainNotices != nil {
		for _, text := range m.TraceDomainNotices() { // [D-13]
			h.Notices = append(h.Notices, HealthzError{Type: "TRACE_DOMAIN", Error: text})
		}
	}
	return h, code
}

// checkOnRequest returns the problems that count only if the request asks for their check.
func (m *Monitor) checkOnRequest(o HealthzOptions) (problems []HealthzError) {
	var errs []error
	if o.OperatorsValid && m.CheckOperators != nil {
		errs = m.CheckOperators()
	}
	if o.LeafRemotesConnected && m.CheckLeafRemotes != nil {
		errs = append(errs, m.CheckLeafRemotes()...)
	}
	for _, err := range errs {
		problems = append(problems, HealthzError{Type: "CONNECTION", Error: err.Error()})
	}
	return problems
}

// jetStreamHealth returns the health of JetStream and the corresponding HTTP status code. [J-57]
func (m *Monitor) jetStreamHealth(o HealthzOptions) (*HealthStatus, int) {
	well := &HealthStatus{Status: "ok"}
	st := m.Streams()
	if st == nil || o.JSEnabledOnly || o.JSServerOnly {
		return well, http.StatusOK
	}
	list := st.Health(o.Account, o.Stream, o.Consumer)
	if o.JSMetaOnly {
		list = slices.DeleteFunc(list, func(a api.HealthProblem) bool { return a.Type != "JETSTREAM" })
	}
	h, code := well, http.StatusOK
	if i := slices.IndexFunc(list, func(a api.HealthProblem) bool { return !a.Notice }); i >= 0 {
		h, code = &HealthStatus{Status: "unavailable", Error: list[i].Text}, http.StatusServiceUnavailable
		if list[i].Missing {
			code = http.StatusNotFound
		}
	}
	if !o.Details {
		return h, code
	}
	if h != well {
		h = &HealthStatus{Status: "error"}
	}
	for _, a := range list {
		e := HealthzError{Type: a.Type, Account: a.Account, Stream: a.Stream, Consumer: a.Consumer, Error: a.Text}
		if a.Notice {
			h.Notices = append(h.Notices, e)
		} else {
			h.Errors = append(h.Errors, e)
		}
	}
	return h, code
}

// unhealthyResponse returns the response for problem e: an entry in Errors if the request asks for details, and only
// the error text otherwise.
func unhealthyResponse(o HealthzOptions, code int, status string, e HealthzError) (*HealthStatus, int) {
	if o.Details {
		return &HealthStatus{Status: "error", Errors: []HealthzError{e}}, code
	}
	return &HealthStatus{Status: status, Error: e.Error}, code
}
