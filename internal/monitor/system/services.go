package system

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"os"
	"runtime"
	"strings"

	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/internal/monitor"
	"github.com/midge-nats/midge/internal/trace/record/watch"
	"github.com/midge-nats/midge/jetstream/api"
	"github.com/midge-nats/midge/protocol"
	"github.com/midge-nats/midge/trace"
)

// request is a request to a service of the system account. Its fields are copies, because the publisher keeps ownership
// of the message.
type request struct {
	subject        string
	reply          string
	acceptEncoding string
	payload        []byte
	account        *core.Account // the requester's account
	conn           *core.Conn    // the connection that has brought the request to this server, or nil
	// isRelayed is set if another server has imported the request into the system account. conn is then a link of that
	// account, which has nothing to do with the requester.
	isRelayed bool
}

// handler serves a system request and returns the data for the response, or nil if the response has no data.
type handler func(r *request) (any, error)

// errNoResponse is returned by a handler to suppress the response, for example because the request is meant for
// another server.
var errNoResponse = fmt.Errorf("not asked")

// serveRequests subscribes a handler to a subject in an account. The handler's result is normally wrapped in an
// object with the keys "server" and "data". If bare is true, the result is sent unwrapped.
func (s *System) serveRequests(acc *core.Account, subject string, bare bool, a handler) error {
	sub, err := acc.AddHandler(subject, "", func(p *core.Publisher, _ *core.Subscription, m *core.Msg) bool {
		if len(m.Reply) == 0 {
			return true
		}
		r := &request{
			subject: string(m.Subject), reply: string(m.Reply), payload: bytes.Clone(m.Payload()),
			acceptEncoding: string(protocol.HeaderValue(m.Header(), trace.AcceptEncodingHeader)), account: acc, conn: p.Conn(),
		}
		r.isRelayed = m.From.IsLink() && !m.IsImported() && protocol.HasIdentity(m.Header(), protocol.RequestInfoHeader)
		s.jobs.Push(func(p *core.Publisher) { s.sendResponse(p, r, bare, a) })
		return true
	})
	if err != nil {
		return fmt.Errorf("system service %q: %w", subject, err)
	}
	s.trackSubscription(acc, sub)
	return nil
}

// sendResponse runs a handler and sends its result or its error. [M-16] [M-21]
func (s *System) sendResponse(p *core.Publisher, r *request, bare bool, handle handler) {
	if !s.matchesServerFilter(r) {
		return
	}
	var data any
	var err error
	if failed := p.RunWithRecovery("system request", r.subject, func() { data, err = handle(r) }); failed != nil {
		err = failed
	}
	switch {
	case errors.Is(err, errNoResponse):
		return
	case err != nil:
		code := http.StatusInternalServerError
		if _, theirs := errors.AsType[malformedRequestError](err); theirs {
			code = http.StatusBadRequest
		}
		e := envelope{"server": s.serverInfoJSON(), "error": map[string]any{"code": code, "description": err.Error()}}
		if !bare && code != http.StatusBadRequest {
			e["data"] = nil
		}
		data = e
	case !bare:
		data = envelope{"server": s.serverInfoJSON(), "data": data}
	}
	s.send(p, r.account, r.reply, r.acceptEncoding, nil, data)
}

// serverFilter selects the servers that are to respond. [M-7]
type serverFilter struct {
	Name    string   `json:"server_name"`
	Cluster string   `json:"cluster"`
	Host    string   `json:"host"`
	Domain  string   `json:"domain"`
	Tags    []string `json:"tags"`
	Exact   bool     `json:"exact_match"` // Name, Cluster and Host must match in full, not as substrings
}

// matchesServerFilter reports whether the server filter in the request's payload selects this server. It returns true
// for an invalid payload, so that the handler can report the error.
func (s *System) matchesServerFilter(r *request) bool {
	var f serverFilter
	if len(r.payload) == 0 || json.Unmarshal(r.payload, &f) != nil {
		return true
	}
	block := s.broker.TraceServerInfo()
	if block == nil {
		return true
	}
	fits := func(have, want string) bool {
		if f.Exact {
			return want == "" || have == want
		}
		return strings.Contains(have, want)
	}
	fitsNames := fits(block.Name, f.Name) && fits(block.Cluster, f.Cluster) && fits(block.Host, f.Host)
	fitsDomain := f.Domain == "" || f.Domain == block.Domain
	if !fitsNames || !fitsDomain {
		return false
	}
	for _, t := range f.Tags {
		found := false
		for _, have := range block.Tags {
			found = found || strings.EqualFold(have, t)
		}
		if !found {
			return false
		}
	}
	return true
}

// malformedRequestError is the error for a request with invalid JSON or options. [M-21]
type malformedRequestError struct{ error }

// decodeOptions decodes the request's JSON payload into options of type T. An empty payload yields the zero value.
func decodeOptions[T any](r *request) (o T, err error) {
	if len(bytes.TrimSpace(r.payload)) == 0 {
		return o, nil
	}
	if err := json.Unmarshal(r.payload, &o); err != nil {
		return o, malformedRequestError{err}
	}
	return o, nil
}

// withDecodedOptions returns a handler that decodes the request's options and passes them to the page function.
func withDecodedOptions[T any](page func(o T) (any, error)) handler {
	return func(r *request) (any, error) {
		o, err := decodeOptions[T](r)
		if err != nil {
			return nil, err
		}
		return page(o)
	}
}

// startServices subscribes to the subjects of all services.
func (s *System) startServices() error {
	for page, a := range s.pageHandlers() {
		bare := page == "IDZ" || page == "STATSZ"
		for _, to := range []string{"PING", s.id} {
			if err := s.serveRequests(s.account, "$SYS.REQ.SERVER."+to+"."+page, bare, a); err != nil {
				return err
			}
		}
	}
	for subject, a := range s.accountHandlers() {
		if err := s.serveRequests(s.account, subject, strings.HasSuffix(subject, ".CONNS"), a); err != nil {
			return err
		}
	}
	for _, subject := range []string{userInfoSubject, "$SYS.REQ.USER.*.INFO"} {
		if err := s.serveRequests(s.account, subject, false, s.userInfo); err != nil {
			return err
		}
	}
	ping := withDecodedOptions(func(struct{}) (any, error) { return s.statszMsg(), nil })
	if err := s.serveRequests(s.account, "$SYS.REQ.SERVER.PING", true, ping); err != nil {
		return err
	}
	for name, a := range s.commandHandlers() {
		if err := s.serveRequests(s.account, "$SYS.REQ.SERVER."+s.id+"."+name, true, a); err != nil {
			return err
		}
	}
	if err := s.subscribe(watch.RequestSubject(s.id), s.handleWatchRequest); err != nil {
		return err
	}
	if err := s.subscribeRemoteLatency(); err != nil {
		return err
	}
	return s.serveSubscriberCounts()
}

// pageHandlers returns the handlers for the monitoring pages, keyed by the last token of the request subject. [M-6]
func (s *System) pageHandlers() map[string]handler {
	m := s.monitor
	none := struct{}{}
	return map[string]handler{
		"IDZ": func(*request) (any, error) {
			b := s.broker.TraceServerInfo()
			return map[string]string{"name": b.Name, "host": b.Host, "id": b.ID}, nil
		},
		"STATSZ":    withDecodedOptions(func(struct{}) (any, error) { return s.statszMsg(), nil }),
		"VARZ":      withDecodedOptions(func(struct{}) (any, error) { return m.Varz(), nil }),
		"SUBSZ":     withDecodedOptions(func(o monitor.SubszOptions) (any, error) { return m.Subsz(o) }),
		"CONNZ":     withDecodedOptions(func(o monitor.ConnzOptions) (any, error) { return m.Connz(o) }),
		"ROUTEZ":    withDecodedOptions(func(o monitor.LinkOptions) (any, error) { return m.Routez(o), nil }),
		"GATEWAYZ":  withDecodedOptions(func(o monitor.GatewayzOptions) (any, error) { return m.Gatewayz(o), nil }),
		"INTERESTZ": withDecodedOptions(func(struct{}) (any, error) { return m.Interestz(), nil }),
		"DROPZ":     s.newDropzHandler(),
		"LEAFZ":     withDecodedOptions(func(o monitor.LinkOptions) (any, error) { return m.Leafz(o), nil }),
		"JSZ": withDecodedOptions(func(o api.JszOptions) (any, error) {
			p := m.Jsz(o)
			if o.LeaderOnly && !p.Leads(s.broker.TraceServerInfo().Name) {
				return nil, errNoResponse
			}
			return p, nil
		}),
		"IPQUEUESZ": withDecodedOptions(func(struct{}) (any, error) { return none, nil }), // midge has no such queues [M-17]
		"RAFTZ":     withDecodedOptions(func(o api.RaftzOptions) (any, error) { return m.Raftz(o), nil }),
		"EXPVARZ":   withDecodedOptions(func(struct{}) (any, error) { return expvars(), nil }),
		"PROFILEZ":  s.profilez,
		"ACCOUNTZ":  withDecodedOptions(func(o struct{ Account string }) (any, error) { return m.Accountz(o.Account) }),
		"EXPLAIN":   s.serveExplain,
		"HEALTHZ": withDecodedOptions(func(o monitor.HealthzOptions) (any, error) {
			h, code := m.Healthz(o)
			h.StatusCode = code
			return h, nil
		}),
	}
}

// expvars returns the standard variables of package expvar: "cmdline" and "memstats".
func expvars() any {
	var mem runtime.MemStats
	runtime.ReadMemStats(&mem)
	return map[string]any{"cmdline": os.Args[:1], "memstats": &mem}
}

// accountHandlers returns the handlers for the requests under $SYS.REQ.ACCOUNT, keyed by subject. A request concerns
// one account or all accounts. [M-11]
func (s *System) accountHandlers() map[string]handler {
	m := s.monitor
	const prefix = "$SYS.REQ.ACCOUNT."
	return map[string]handler{
		prefix + "*.CONNZ": func(r *request) (any, error) {
			o, err := decodeOptions[monitor.ConnzOptions](r)
			if err != nil {
				return nil, err
			}
			if acc, _ := cutAccount(r.subject, prefix); acc != "PING" {
				o.Account = acc
			}
			return m.Connz(o)
		},
		prefix + "*.SUBSZ": func(r *request) (any, error) {
			o, err := decodeOptions[monitor.SubszOptions](r)
			if err != nil {
				return nil, err
			}
			o.Account, _ = cutAccount(r.subject, prefix)
			o.Subscriptions = true
			return m.Subsz(o)
		},
		prefix + "*.LEAFZ": func(r *request) (any, error) {
			o, err := decodeOptions[monitor.LinkOptions](r)
			if err != nil {
				return nil, err
			}
			o.Account, _ = cutAccount(r.subject, prefix)
			return m.Leafz(o), nil
		},
		prefix + "*.JSZ": func(r *request) (any, error) {
			o, err := decodeOptions[api.JszOptions](r)
			if err != nil {
				return nil, err
			}
			acc, _ := cutAccount(r.subject, prefix)
			return m.AccountJsz(acc, o)
		},
		prefix + "*.INFO": func(r *request) (any, error) {
			acc, _ := cutAccount(r.subject, prefix)
			return m.AccountDetail(acc)
		},
		prefix + "*.STATZ": func(r *request) (any, error) {
			o, err := decodeOptions[struct {
				Accounts []string `json:"accounts"`
				Unused   bool     `json:"include_unused"`
			}](r)
			if err != nil {
				return nil, err
			}
			if acc, _ := cutAccount(r.subject, prefix); acc != "PING" {
				o.Accounts = []string{acc}
			}
			return m.Accstatz(o.Accounts, o.Unused), nil
		},
		prefix + "*.CONNS": func(r *request) (any, error) {
			name, _ := cutAccount(r.subject, prefix)
			acc := s.broker.LookupAccount(name)
			if acc == nil {
				return nil, errNoResponse
			}
			s.connCountsMu.Lock() // so that an event with later counts has a higher sequence
			defer s.connCountsMu.Unlock()
			return s.connsEvent(monitor.AccountStatOf(acc)), nil
		},
	}
}

// ServiceImports returns the services that acc implicitly imports from the system account. They let a client request
// information about its own account and user. [A-20] [M-12] [M-13]
func (s *System) ServiceImports(acc *core.Account) ([]*core.ServiceImport, error) {
	if acc == s.account {
		return nil, nil
	}
	own := "$SYS.REQ.ACCOUNT." + acc.Name()
	var list []*core.ServiceImport
	for _, im := range []struct {
		local, remote string
		share         bool
	}{
		{"$SYS.REQ.ACCOUNT.PING.CONNZ", own + ".CONNZ", false},
		{"$SYS.REQ.SERVER.PING.CONNZ", own + ".CONNZ", false},
		{"$SYS.REQ.ACCOUNT.PING.STATZ", own + ".STATZ", false},
		{userInfoSubject, userInfoSubjectOf(acc), true},
	} {
		x, err := core.NewServiceImport(s.account, im.remote, im.local, im.share, systemExport)
		if err != nil {
			return nil, fmt.Errorf("import of %q for account %q: %w", im.remote, acc.Name(), err)
		}
		list = append(list, x)
	}
	return list, nil
}

// systemExport is the export of the system account's services. It allows multiple responses to one request, because
// every server may respond.
var systemExport = &core.Export{Subject: "$SYS.REQ.>", IsService: true, Response: core.ResponseStream}

// userInfoSubject is the subject on which a client requests information about its own user.
const userInfoSubject = "$SYS.REQ.USER.INFO"
