package harness

import (
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/midge-nats/midge/conf"
)

// Connect connects a client that is closed when the test ends. Asynchronous errors are ignored.
func Connect(t testing.TB, srv Server, options ...nats.Option) *nats.Conn {
	t.Helper()
	return ConnectTo(t, srv.URL(), options...)
}

// ConnectTo is like Connect, but takes a URL, such as that of a WebSocket listener.
func ConnectTo(t testing.TB, url string, options ...nats.Option) *nats.Conn {
	t.Helper()
	nc, err := DialTo(url, options...)
	if err != nil {
		t.Fatalf("connect: %v", err)
	}
	t.Cleanup(nc.Close)
	return nc
}

// Dial is nats.Connect with the tests' timeout. The client library writes CONNECT and PING separately, and on a busy
// host the server's first PING may then arrive before the PONG. The client library treats that as an error, so Dial
// retries. So it does if the host is too busy to send CONNECT within the authentication timeout.
func Dial(srv Server, options ...nats.Option) (*nats.Conn, error) {
	return DialTo(srv.URL(), options...)
}

// DialTo is like Dial, but takes a URL, such as that of a WebSocket listener.
func DialTo(url string, options ...nats.Option) (*nats.Conn, error) {
	defaults := []nats.Option{
		nats.Timeout(timeout),
		nats.MaxReconnects(0),
		nats.SyncQueueLen(16 << 10), // the default of half a million takes 4 MB per subscription
		nats.ErrorHandler(func(*nats.Conn, *nats.Subscription, error) {}),
	}
	if simulation.Load() != nil {
		defaults = append(defaults, nats.SetCustomDialer(clientDialer{}))
	}
	options = append(defaults, options...)
	for again := 0; ; again++ {
		began := time.Now()
		nc, err := nats.Connect(url, options...)
		if err == nil || again == 5 || !isLateHandshake(err, time.Since(began)) {
			return nc, err
		}
	}
}

// isLateHandshake reports whether a connection has failed because one of the server's timers fired during the
// handshake.
func isLateHandshake(err error, took time.Duration) bool {
	hasTimedOut := errors.Is(err, syscall.EPIPE) || strings.Contains(strings.ToLower(err.Error()), "authentication timeout")
	return (hasTimedOut && took.Seconds() >= conf.DefaultAuthTimeout) || strings.Contains(err.Error(), "expected 'PONG', got 'PING'")
}

// Subscribe creates a synchronous subscription and waits until the server has registered it.
func Subscribe(t testing.TB, nc *nats.Conn, subject string) *nats.Subscription {
	t.Helper()
	sub, err := nc.SubscribeSync(subject)
	if err != nil {
		t.Fatalf("subscribe %q: %v", subject, err)
	}
	Flush(t, nc)
	return sub
}

// QueueSubscribe is Subscribe as a member of a queue group.
func QueueSubscribe(t testing.TB, nc *nats.Conn, subject, queue string) *nats.Subscription {
	t.Helper()
	sub, err := nc.QueueSubscribeSync(subject, queue)
	if err != nil {
		t.Fatalf("subscribe %q for queue %q: %v", subject, queue, err)
	}
	Flush(t, nc)
	return sub
}

// Flush makes a PING round trip. Afterwards the server has processed the client's input, and the client has received
// its pending messages.
func Flush(t testing.TB, nc *nats.Conn) {
	t.Helper()
	if err := nc.FlushTimeout(timeout); err != nil {
		t.Fatalf("flush: %v", err)
	}
}

// Publish publishes and waits until the server has processed it.
func Publish(t testing.TB, nc *nats.Conn, subject, data string) {
	t.Helper()
	if err := nc.Publish(subject, []byte(data)); err != nil {
		t.Fatalf("publish %q: %v", subject, err)
	}
	Flush(t, nc)
}

// PublishMsg is Publish for a message with headers or a reply subject.
func PublishMsg(t testing.TB, nc *nats.Conn, m *nats.Msg) {
	t.Helper()
	if err := nc.PublishMsg(m); err != nil {
		t.Fatalf("publish %q: %v", m.Subject, err)
	}
	Flush(t, nc)
}

// Next waits for the next message.
func Next(t testing.TB, sub *nats.Subscription) *nats.Msg {
	t.Helper()
	m, err := sub.NextMsg(timeout)
	if err != nil {
		t.Fatalf("next message on %q: %v", sub.Subject, err)
	}
	return m
}

// Expect waits for the next message and checks its subject and data.
func Expect(t testing.TB, sub *nats.Subscription, subject, data string) *nats.Msg {
	t.Helper()
	m := Next(t, sub)
	if m.Subject != subject || string(m.Data) != data {
		t.Fatalf("subscription %q got %q on %q, want %q on %q", sub.Subject, m.Data, m.Subject, data, subject)
	}
	return m
}

// AwaitDelivery publishes from one client until another receives a message, which shows that the interest has reached
// every server between them.
func AwaitDelivery(t testing.TB, from, to *nats.Conn, subject string) {
	t.Helper()
	sub := Subscribe(t, to, subject)
	defer func() {
		if err := sub.Unsubscribe(); err != nil {
			t.Errorf("unsubscribe %q: %v", subject, err)
		}
	}()
	WaitUntil(t, "a message on "+subject+" arrives", func() bool {
		Publish(t, from, subject, "x")
		_, err := sub.NextMsg(resendInterval)
		return err == nil
	})
}

// resendInterval is how long to wait for a message before sending it once more.
const resendInterval = 50 * time.Millisecond

// ExpectNothing checks that no message is pending or in flight. Publishers must have been flushed, so that their
// messages are queued for nc ahead of the PONG that this function waits for.
func ExpectNothing(t testing.TB, nc *nats.Conn, sub *nats.Subscription) {
	t.Helper()
	Flush(t, nc)
	if n, _, err := sub.Pending(); err != nil || n != 0 {
		m, nextErr := sub.NextMsg(timeout)
		if nextErr != nil {
			t.Fatalf("subscription %q: %d messages pending, want none (%v, %v)", sub.Subject, n, err, nextErr)
		}
		t.Fatalf("subscription %q got %q on %q, want nothing", sub.Subject, m.Data, m.Subject)
	}
}

// Respond responds to each request with the result of respond, until the test ends.
func Respond(t testing.TB, nc *nats.Conn, subject string, respond func(m *nats.Msg) []byte) {
	t.Helper()
	_, err := nc.Subscribe(subject, func(m *nats.Msg) {
		if err := m.Respond(respond(m)); err != nil {
			t.Errorf("respond on %q: %v", subject, err)
		}
	})
	if err != nil {
		t.Fatalf("subscribe %q: %v", subject, err)
	}
	Flush(t, nc)
}

// Request sends a request and waits for its response.
func Request(t testing.TB, nc *nats.Conn, subject, data string) *nats.Msg {
	t.Helper()
	m, err := nc.Request(subject, []byte(data), timeout)
	if err != nil {
		t.Fatalf("request %q: %v", subject, err)
	}
	return m
}

// RequestJSON is like Request, but decodes the JSON response into the last argument.
func RequestJSON(t testing.TB, nc *nats.Conn, subject, data string, into any) {
	t.Helper()
	m := Request(t, nc, subject, data)
	if err := json.Unmarshal(m.Data, into); err != nil {
		t.Fatalf("request %q: %v in %s", subject, err, m.Data)
	}
}

// Get reads a monitoring page and returns its status and body.
func Get(t testing.TB, srv Server, path string) (int, []byte) {
	t.Helper()
	if e, ok := srv.(*embedded); ok && simulation.Load() != nil {
		page := httptest.NewRecorder()
		e.srv.MonitorHandler().ServeHTTP(page, httptest.NewRequestWithContext(t.Context(), http.MethodGet, "http://localhost"+path, nil))
		return page.Code, page.Body.Bytes()
	}
	resp, err := http.Get(srv.MonitorURL() + path)
	if err != nil {
		t.Fatalf("get %s: %v", path, err)
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	if err != nil {
		t.Fatalf("get %s: %v", path, err)
	}
	return resp.StatusCode, body
}

// GetJSON fetches a monitoring page and decodes its JSON. It fails the test if the page is unavailable.
func GetJSON(t testing.TB, srv Server, path string, into any) {
	t.Helper()
	status, body := Get(t, srv, path)
	if status != http.StatusOK {
		t.Fatalf("get %s: status %d, %s", path, status, body)
	}
	if err := json.Unmarshal(body, into); err != nil {
		t.Fatalf("get %s: %v in %s", path, err, body)
	}
}

// ConnInfo is a connection as /connz shows it.
type ConnInfo struct {
	CID           uint64   `json:"cid"`
	Port          int      `json:"port"`
	Name          string   `json:"name"`
	Lang          string   `json:"lang"`
	Version       string   `json:"version"`
	Account       string   `json:"account"`
	User          string   `json:"authorized_user"`
	Reason        string   `json:"reason"`
	Stop          string   `json:"stop"`
	RTT           string   `json:"rtt"`
	Pending       int64    `json:"pending_bytes"`
	InMsgs        int64    `json:"in_msgs"`
	OutMsgs       int64    `json:"out_msgs"`
	InBytes       int64    `json:"in_bytes"`
	OutBytes      int64    `json:"out_bytes"`
	Subscriptions int      `json:"subscriptions"`
	SubsList      []string `json:"subscriptions_list"`
	TLSVersion    string   `json:"tls_version"`
}

// Connz reads /connz with a URL query.
func Connz(t testing.TB, srv Server, query string) []ConnInfo {
	t.Helper()
	var page struct {
		Connections []ConnInfo `json:"connections"`
	}
	GetJSON(t, srv, "/connz?"+query, &page)
	return page.Connections
}

// AwaitCloseReason waits until /connz lists a connection as closed, and returns the close reason. The connection is
// identified by name, or by cid if name is empty. [P-29]
func AwaitCloseReason(t testing.TB, srv Server, name string, cid uint64) string {
	t.Helper()
	var reason string
	WaitUntil(t, "the connection is listed as closed", func() bool {
		for _, c := range Connz(t, srv, "state=closed&limit=20000") {
			if (name != "" && c.Name == name) || (name == "" && c.CID == cid) {
				reason = c.Reason
				return true
			}
		}
		return false
	})
	return reason
}
