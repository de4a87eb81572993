package monitor

import (
	"net/http"
	"slices"

	"github.com/midge-nats/midge/jetstream/api"
)

// HealthStatus is the response of /healthz. [M-5]
type HealthStatus struct {
	Status     string         `json:"status"`
	StatusCode int            `json:"status_code,omitempty"` // only where there is no HTTP status
	Error      string         `json:"error,omitempty"`
	Errors     []HealthzError `json:"errors,omitempty"`
	// Notices are conditions worth knowing that are no errors; with details only.
	Notices []HealthzError `json:"notices,omitempty"`
}

// HealthzError is one problem, for responses with details.
type HealthzError struct {
	Type     string `json:"type"`
	Account  string `json:"account,omitempty"`
	Stream   string `json:"stream,omitempty"`
	Consumer string `json:"consumer,omitempty"`
	Error    string `json:"error"`
}

// HealthzOptions are the parameters of /healthz.
type HealthzOptions struct {
	JSEnabled     bool   `json:"js-enabled,omitempty"` // accepted, without effect
	JSEnabledOnly bool   `json:"js-enabled-only,omitempty"`
	JSServerOnly  bool   `json:"js-server-only,omitempty"`
	JSMetaOnly    bool   `json:"js-meta-only,omitempty"`
	Account       string `json:"account,omitempty"`
	Stream        string `json:"stream,omitempty"`
	Consumer      string `json:"consumer,omitempty"`
	Details       bool   `json:"details,omitempty"`
}

// notAccepting is the problem of a server whose port for clients is closed, in nats-server's words.
var notAccepting = HealthzError{Type: "CONNECTION", Error: "failed to be ready for connections after 1ms: server"}

// Healthz reports whether the server serves, and the HTTP status for it.
func (m *Monitor) Healthz(o HealthzOptions) (*HealthStatus, int) {
	switch {
	case o.Account == "" && (o.Stream != "" || o.Consumer != ""):
		return unhealthy(o, http.StatusBadRequest, "error", HealthzError{Type: "BAD_REQUEST", Error: `"account" must not be empty when checking stream health`})
	case o.Stream == "" && o.Consumer != "":
		return unhealthy(o, http.StatusBadRequest, "error", HealthzError{Type: "BAD_REQUEST", Error: `"stream" must not be empty when checking consumer health`})
	case m.LameDuck != nil && m.LameDuck(): // load balancers must send no more clients here [C-16]
		return unhealthy(o, http.StatusInternalServerError, "error", notAccepting)
	case !m.Ready():
		// JetStream may be the reason, and that is no cause to restart the process.
		if h, code := m.streamHealth(HealthzOptions{Details: o.Details}); code != http.StatusOK {
			if o.JSEnabledOnly {
				return &HealthStatus{Status: "ok"}, http.StatusOK
			}
			return h, code
		}
		return unhealthy(o, http.StatusInternalServerError, "error", notAccepting)
	}
	return m.streamHealth(o)
}

// streamHealth asks the streams. [J-57]
func (m *Monitor) streamHealth(o HealthzOptions) (*HealthStatus, int) {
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

// unhealthy returns the response for a problem: one text, or a list with details.
func unhealthy(o HealthzOptions, code int, status string, e HealthzError) (*HealthStatus, int) {
	if o.Details {
		return &HealthStatus{Status: "error", Errors: []HealthzError{e}}, code
	}
	return &HealthStatus{Status: status, Error: e.Error}, code
}
