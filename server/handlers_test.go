package server_test

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/midge-nats/midge/server"
)

// callHandler calls a handler with a path that is no monitoring page.
func callHandler(h http.HandlerFunc, query string) (status int, body string) {
	w := httptest.NewRecorder()
	h(w, httptest.NewRequest(http.MethodGet, "/of/the/program?"+query, nil))
	return w.Code, w.Body.String()
}

// Each handler serves its page under any path, and without a monitoring port. [E-9]
func TestPageHandlers(t *testing.T) {
	s := newUnstartedServer(t, server.Options{JetStream: true, StoreDir: t.TempDir(), HTTPBasePath: "/nats"})
	s.Start()
	pages := []struct {
		path        string
		handler     http.HandlerFunc
		query, want string
	}{
		{server.RootPath, s.HandleRoot, "", `<a href="varz">`},
		{server.VarzPath, s.HandleVarz, "", `"max_payload"`},
		{server.ConnzPath, s.HandleConnz, "limit=7", `"limit": 7`},
		{server.RoutezPath, s.HandleRoutez, "", `"num_routes"`},
		{server.GatewayzPath, s.HandleGatewayz, "", `"outbound_gateways"`},
		{server.LeafzPath, s.HandleLeafz, "", `"leafnodes"`},
		{server.SubszPath, s.HandleSubsz, "", `"num_subscriptions"`},
		{server.AccountzPath, s.HandleAccountz, "", `"system_account"`},
		{server.AccountStatzPath, s.HandleAccountStatz, "unused=1", `"account_statz"`},
		{server.JszPath, s.HandleJsz, "", `"store_dir"`},
		{server.HealthzPath, s.HandleHealthz, "", `{"status":"ok"}`},
		{server.IPQueuesPath, s.HandleIPQueuesz, "", `{}`},
		{server.DropzPath, s.HandleDropz, "", `"server_id"`},
	}
	for _, p := range pages {
		if status, body := callHandler(p.handler, p.query); status != http.StatusOK || !strings.Contains(body, p.want) {
			t.Errorf("%s: %d %s", p.path, status, body)
		}
		if n := must[*server.Varz](t)(s.Varz(nil)).HTTPReqStats[p.path]; n != 1 {
			t.Errorf("%s is counted %d times", p.path, n)
		}
	}
	if status, body := callHandler(s.HandleConnz, "limit=many"); status != http.StatusBadRequest {
		t.Errorf("an invalid parameter: %d %s", status, body)
	}
	if status, body := callHandler(s.HandleRaftz, ""); status != http.StatusNotFound || !strings.Contains(body, "No Raft nodes") {
		t.Errorf("/raftz without a cluster: %d %s", status, body)
	}
	if _, body := callHandler(s.HandleStacksz, ""); !strings.Contains(body, "TestPageHandlers") {
		t.Errorf("the stacks are %s", body)
	}
}

// A program may poll HandleHealthz from before Start until after Shutdown. The other pages do not fail then either.
// [E-9]
func TestPageHandlersOfServerThatIsNotRunning(t *testing.T) {
	s := newUnstartedServer(t, server.Options{JetStream: true, StoreDir: t.TempDir()})
	check := func(when string) {
		t.Helper()
		if status, body := callHandler(s.HandleHealthz, ""); status == http.StatusOK || !strings.Contains(body, `"error"`) {
			t.Errorf("/healthz %s: %d %s", when, status, body)
		}
		for i, h := range []http.HandlerFunc{
			s.HandleRoot, s.HandleVarz, s.HandleConnz, s.HandleRoutez, s.HandleGatewayz, s.HandleLeafz, s.HandleSubsz,
			s.HandleAccountz, s.HandleAccountStatz, s.HandleJsz, s.HandleRaftz, s.HandleDropz,
		} {
			if status, body := callHandler(h, ""); status == http.StatusInternalServerError {
				t.Errorf("page %d %s: %s", i, when, body)
			}
		}
	}
	check("before Start")
	s.Start()
	s.Shutdown()
	check("after Shutdown")
}
