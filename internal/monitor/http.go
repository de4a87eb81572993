package monitor

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strconv"
	"strings"

	"github.com/midge-nats/midge/internal/core"
	"github.com/midge-nats/midge/internal/trace/record/disclosure"
)

// pageFunc produces one monitoring page. It returns the value to encode as JSON and the HTTP status. A status of 0
// selects the default: 200 on success, and 400 if the error is not nil.
type pageFunc func(q *queryParser) (any, int, error)

// findPage returns the JSON page with the given path, or nil if there is none.
func (m *Monitor) findPage(path string) pageFunc {
	switch path {
	case "/varz":
		return func(*queryParser) (any, int, error) { return m.Varz(), 0, nil }
	case "/connz":
		return func(q *queryParser) (any, int, error) {
			z, err := m.Connz(q.connzOptions())
			return z, 0, q.firstError(err)
		}
	case "/subsz", "/subscriptionsz":
		return m.subszPage
	case "/accountz":
		return m.accountzPage
	case "/accstatz":
		return func(q *queryParser) (any, int, error) { return m.Accstatz(nil, q.bool("unused")), 0, q.firstError(nil) }
	case "/dropz":
		return m.dropzPage
	case "/routez":
		return func(q *queryParser) (any, int, error) { return m.Routez(q.linkOptions()), 0, q.firstError(nil) }
	case "/gatewayz":
		return func(q *queryParser) (any, int, error) { return m.Gatewayz(q.gatewayzOptions()), 0, q.firstError(nil) }
	case "/leafz":
		return func(q *queryParser) (any, int, error) { return m.Leafz(q.linkOptions()), 0, q.firstError(nil) }
	case "/jsz":
		return m.jszPage
	case "/ipqueuesz":
		return func(*queryParser) (any, int, error) { return struct{}{}, 0, nil }
	case "/raftz":
		return m.raftzPage
	case "/healthz":
		return m.healthzPage
	}
	return nil
}

// Handler returns the HTTP handler that serves the monitoring pages under the given base path. [M-2]
func (m *Monitor) Handler(base string) http.Handler {
	base = strings.Trim(base, "/")
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if path, ok := cutBasePath(base, r.URL.Path); ok {
			m.ServePage(path, w, r)
		} else {
			http.NotFound(w, r)
		}
	})
}

// ServePage responds to r with the page that has the given path, such as "/varz", whatever the path of r is.
func (m *Monitor) ServePage(path string, w http.ResponseWriter, r *http.Request) {
	defer m.recoverHandlerPanic(w, r)
	m.mu.Lock()
	further := m.extraPages[path]
	m.mu.Unlock()
	switch p := m.findPage(path); {
	case p != nil:
		m.countRequest(path)
		m.writePage(w, r, p, path)
	case further != nil:
		m.countRequest(path)
		further.ServeHTTP(w, r)
	case path == "/":
		m.countRequest(path)
		m.writeIndex(w)
	default:
		http.NotFound(w, r)
	}
}

// recoverHandlerPanic, when deferred, sends an error response if the handler panics.
func (m *Monitor) recoverHandlerPanic(w http.ResponseWriter, r *http.Request) {
	value := recover()
	if value == nil {
		return
	}
	if err, ok := value.(error); ok && errors.Is(err, http.ErrAbortHandler) {
		// ErrAbortHandler tells net/http to drop the connection, so pass it on.
		panic(value)
	}
	m.Broker.LogPanic("monitoring request", r.URL.Path, value)
	http.Error(w, core.ErrInternal.Error(), http.StatusInternalServerError)
}

// cutBasePath removes the prefix base from path and reports whether path is under base. base must not begin or end with
// a slash. The result begins with a slash.
func cutBasePath(base, path string) (string, bool) {
	rest, ok := strings.CutPrefix(strings.TrimPrefix(path, "/"), base)
	splitsSegment := base != "" && rest != "" && rest[0] != '/'
	if !ok || splitsSegment {
		return "", false
	}
	return "/" + strings.TrimPrefix(rest, "/"), true
}

func (m *Monitor) subszPage(q *queryParser) (any, int, error) {
	z, err := m.Subsz(SubszOptions{
		Subscriptions: q.bool("subs"), Offset: q.int("offset"), Limit: q.int("limit"), Account: q.text("acc"), Test: q.text("test"),
	})
	return z, 0, q.firstError(err)
}

func (m *Monitor) accountzPage(q *queryParser) (any, int, error) {
	z, err := m.Accountz(q.text("acc"))
	return z, 0, q.firstError(err)
}

func (m *Monitor) healthzPage(q *queryParser) (any, int, error) {
	o := HealthzOptions{
		JSEnabled: q.bool("js-enabled"), JSEnabledOnly: q.bool("js-enabled-only"), JSServerOnly: q.bool("js-server-only"),
		JSMetaOnly: q.bool("js-meta-only"), Account: q.text("account"), Stream: q.text("stream"),
		Consumer: q.text("consumer"), Details: q.bool("details"),
		LeafRemotesConnected: q.bool("leaf-remotes-connected"), OperatorsValid: q.bool("operators-valid"),
	}
	if q.err != nil {
		return nil, 0, q.err
	}
	h, code := m.Healthz(o)
	return h, code, nil
}

// writePage calls p and writes its result to w as JSON, which is indented except for /healthz. An error from p is
// written as plain text.
func (m *Monitor) writePage(w http.ResponseWriter, r *http.Request, p pageFunc, path string) {
	q := &queryParser{values: r.URL.Query(), showsRecords: path == "/dropz" && m.showsRecords(r)}
	body, code, err := p(q)
	if err != nil {
		w.WriteHeader(cmp.Or(code, http.StatusBadRequest))
		fmt.Fprint(w, err)
		return
	}
	var text []byte
	if path == "/healthz" {
		text, err = json.Marshal(body)
	} else {
		text, err = json.MarshalIndent(body, "", "  ")
	}
	if err != nil {
		http.Error(w, err.Error(), http.StatusInternalServerError)
		return
	}
	w.Header().Set("Content-Type", "application/json")
	if q.showsRecords {
		w.Header().Set("Cross-Origin-Resource-Policy", "same-origin")
		w.Header().Set("X-Content-Type-Options", "nosniff")
		w.Header().Set("Cache-Control", "no-store")
	} else {
		w.Header().Set("Access-Control-Allow-Origin", "*")
	}
	if code != 0 {
		w.WriteHeader(code)
	}
	w.Write(text) //nolint:errcheck // the requester has gone
}

// showsRecords reports whether the response to r may have records of messages.
func (m *Monitor) showsRecords(r *http.Request) bool {
	o := m.Options()
	port := disclosure.MonitoringPort{Host: cmp.Or(o.HTTPHost, o.Host), HasLivePage: o.UI}
	return port.ShowsRecords(disclosure.HTTPRequest{Host: r.Host, Header: r.Header, TLS: r.TLS})
}

// queryParser parses the parameters of a URL query and records the first parse error.
type queryParser struct {
	values map[string][]string
	err    error

	showsRecords bool // the page may have records of messages, and not only counts
}

// firstError returns the first error from parsing the parameters. If there was none, it returns its argument.
func (q *queryParser) firstError(err error) error {
	if q.err != nil {
		return q.err
	}
	return err
}

// text returns the first value of the named parameter, or "" if it is absent.
func (q *queryParser) text(name string) string {
	if v := q.values[name]; len(v) > 0 {
		return v[0]
	}
	return ""
}

// recordError records err as the error from parsing the named parameter, unless err is nil or an error is already
// recorded.
func (q *queryParser) recordError(kind, name string, err error) {
	if err != nil && q.err == nil {
		q.err = fmt.Errorf("Error decoding %s for '%s': %w", kind, name, err)
	}
}

func (q *queryParser) bool(name string) bool {
	s := q.text(name)
	if s == "" {
		return false
	}
	v, err := strconv.ParseBool(s)
	q.recordError("boolean", name, err)
	return v
}

func (q *queryParser) int(name string) int {
	s := q.text(name)
	if s == "" {
		return 0
	}
	v, err := strconv.Atoi(s)
	q.recordError("int", name, err)
	return v
}

func (q *queryParser) uint64(name string) uint64 {
	s := q.text(name)
	if s == "" {
		return 0
	}
	v, err := strconv.ParseUint(s, 10, 64)
	q.recordError("uint64", name, err)
	return v
}

// linkOptions reads the parameters of /routez and /leafz.
func (q *queryParser) linkOptions() LinkOptions {
	subs, detail := q.subsOption()
	return LinkOptions{Account: q.text("acc"), Subs: subs, SubsDetail: detail}
}

// subsOption parses the "subs" parameter, which requests either a plain list of subscriptions or a detailed one.
func (q *queryParser) subsOption() (list, detail bool) {
	if strings.EqualFold(q.text("subs"), "detail") {
		return false, true
	}
	return q.bool("subs"), false
}

// gatewayzOptions reads the parameters of /gatewayz.
func (q *queryParser) gatewayzOptions() GatewayzOptions {
	o := q.linkOptions()
	return GatewayzOptions{
		Name: q.text("gw_name"), Accounts: q.bool("accs"), AccountName: q.text("acc_name"), AccountSubscriptions: o.Subs,
		AccountSubscriptionsDetail: o.SubsDetail,
	}
}

// connzOptions reads the parameters of /connz.
func (q *queryParser) connzOptions() ConnzOptions {
	o := ConnzOptions{
		Sort: q.text("sort"), Auth: q.bool("auth"), Offset: q.int("offset"), Limit: q.int("limit"), CID: q.uint64("cid"),
		MQTTClient: q.text("mqtt_client"), User: q.text("user"), Account: q.text("acc"),
	}
	o.Subs, o.SubsDetail = q.subsOption()
	switch s := q.text("state"); strings.ToLower(s) {
	case "", "open":
	case "closed":
		o.State = StateClosed
	case "any", "all":
		o.State = StateAll
	default:
		if q.err == nil {
			q.err = fmt.Errorf("Error decoding state for %s", s)
		}
	}
	return o
}
