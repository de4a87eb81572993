package control

import (
	"context"
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/midge-nats/midge/internal/devcluster"
)

func newHandler(t testing.TB) http.Handler {
	sys, err := devcluster.Start(t.Context(), devcluster.Config{})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { sys.Close() })
	return (&API{sys}).Handler("broker.example")
}

// newRequest parses "METHOD PATH BODY".
func newRequest(line string) *http.Request {
	method, rest, _ := strings.Cut(line, " ")
	path, body, _ := strings.Cut(rest, " ")
	return httptest.NewRequest(method, "http://127.0.0.1"+path, strings.NewReader(body))
}

func serve(h http.Handler, r *http.Request) *httptest.ResponseRecorder {
	w := httptest.NewRecorder()
	h.ServeHTTP(w, r)
	return w
}

// A wrong call gets 400 and the reason.
func TestWrongCalls(t *testing.T) {
	h := newHandler(t)
	for line, reason := range map[string]string{
		`POST /faults`:    "must be one of",
		`POST /faults {`:  "unexpected EOF",
		`POST /faults []`: "JSON object",
		`POST /faults {"subject":"a","action":"explode"}`:            "must be one of",
		`POST /faults {"subject":"a","action":"drop","cuont":1}`:     "cuont",
		`POST /faults {"count":"1"}`:                                 `string for "count"`,
		`POST /faults {"subject":"a","action":"drop"}{}`:             "text follows",
		`POST /faults ` + strings.Repeat(" ", maxBodyBytes+1):        "larger than",
		`POST /faults {"subject":"a","action":"drop","count":0}`:     "count must be",
		`POST /faults {"subject":"a","action":"drop","account":"X"}`: "no account",
		`POST /clients/disconnect {"client":"a","account":"X"}`:      "no account",
		`GET /messages?account=X`:                                    "no account",
		`DELETE /faults/7`:                                           "no fault",
		`DELETE /faults?id=1`:                                        "no query parameter",
		`DELETE /faults {"id":1}`:                                    "no body",
		`POST /servers/s9/kill`:                                      "the servers are s1",
		`POST /servers/s1/explode`:                                   "unknown call",
		`GET /reset`:                                                 "unknown call",
		`POST /clients/disconnect {}`:                                "client is missing",
		`POST /streams/NONE/step-down`:                               "no stream",
		`POST /clock {"advance":"soon"}`:                             "duration",
		`POST /clock {"advance":"-1s"}`:                              "advance",
		`GET /messages?wait=2`:                                       "duration",
		`GET /messages?count=x`:                                      "number",
		`GET /messages?subject=a..b`:                                 "not valid",
		`GET /messages?subject=a&subject=b`:                          "more than once",
	} {
		w := serve(h, newRequest(line))
		var got ErrorResponse
		json.Unmarshal(w.Body.Bytes(), &got)
		if w.Code != http.StatusBadRequest || !strings.Contains(got.Error, reason) {
			t.Errorf("%.70s: %d %s; want 400 and %q", line, w.Code, w.Body, reason)
		}
	}
}

// Programs may make calls, whatever content type they send. Web pages may not, not even through DNS rebinding.
func TestWebPagesAreRefused(t *testing.T) {
	h := newHandler(t)
	for header, allowed := range map[string]bool{
		"Content-Type: application/x-www-form-urlencoded": true,
		"Host: localhost:1234":                            true,
		"Host: [::1]:1234":                                true,
		"Host: midge:8220":                                true,
		"Host: host.docker.internal:8220":                 true,
		"Host: broker.example":                            true,
		"Sec-Fetch-Mode: cors":                            true, // as Node's fetch sends it
		"Sec-Fetch-Site: none":                            true,
		"Host: other.example:8220":                        false,
		"Origin: https://other.example":                   false,
		"Origin: http://127.0.0.1:3000":                   false,
		"Origin: null":                                    false,
		"Sec-Fetch-Site: cross-site":                      false,
		"Sec-Fetch-Site: same-site":                       false,
	} {
		for _, line := range []string{`POST /faults {"subject":"a","action":"drop"}`, "GET /messages"} {
			r := newRequest(line)
			if name, value, _ := strings.Cut(header, ": "); name == "Host" {
				r.Host = value
			} else {
				r.Header.Set(name, value)
			}
			if w := serve(h, r); (allowed && w.Code != http.StatusOK) || (!allowed && w.Code != http.StatusForbidden) {
				t.Errorf("%s with %s: %d %s", line, header, w.Code, w.Body)
			}
		}
		if faults := serve(h, newRequest("GET /faults")).Body.String(); strings.Contains(faults, "drop") != allowed {
			t.Errorf("faults after a call with %s: %s", header, faults)
		}
		serve(h, newRequest("DELETE /faults"))
	}
}

// Any body and any query get a JSON response.
func FuzzCalls(f *testing.F) {
	h := newHandler(f)
	f.Add(`{"subject":"a.*","action":"delay","delay":"1s"}`, "subject=a.>&count=1")
	f.Fuzz(func(t *testing.T, body, query string) {
		ctx, cancel := context.WithCancel(t.Context())
		cancel() // so that the query does not wait
		messages := newRequest("GET /messages").WithContext(ctx)
		messages.URL.RawQuery = query
		for _, r := range []*http.Request{
			messages, newRequest("POST /faults " + body), newRequest("POST /clients/disconnect " + body), newRequest("DELETE /faults"),
		} {
			if w := serve(h, r); !json.Valid(w.Body.Bytes()) {
				t.Errorf("%s: %d %q", r.URL, w.Code, w.Body)
			}
		}
	})
}
