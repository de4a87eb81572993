package route_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/midge-nats/midge/conf"
)

// After a reload, a peer asks to move an account to a dedicated route. The server responds to the request, and from
// then on sends the account's messages only on the new connection that the peer dials. [route.md 7.5]
func TestAccountIsDedicatedLater(t *testing.T) {
	a := startPooledServer(t, "A", conf.ClusterOpts{PoolSize: 1})
	app := connectAs(t, a, "APP")
	one := joinAsFakeServer(t, a, "X", `"route_pool_size":1`)
	send := func(p *fakeServer, text string) {
		t.Helper()
		if _, err := fmt.Fprint(p, text); err != nil {
			t.Fatal(err)
		}
	}
	send(one, "RS+ APP want\r\nINFO {\"server_id\":\"\",\"route_pool_size\":1,\"route_account\":\"APP\",\"route_acc_add_reqid\":\"id\"}\r\n")
	if info := one.nextInfo(t); info.RouteAccReqID != "id" || info.RouteAccount != "" {
		t.Errorf("response %+v", info)
	}
	two := joinAsFakeServer(t, a, "X", `"route_pool_size":1,"route_account":"APP"`)
	send(two, "RS+ want\r\nPING\r\n")
	for !strings.HasPrefix(two.readLine(t), "PONG") {
	}
	if err := app.Publish("want", []byte("x")); err != nil {
		t.Fatal(err)
	}
	if line := two.readLine(t); line != "RMSG want 1\r\n" {
		t.Errorf("the new connection got %q", line)
	}
	if err := app.Flush(); err != nil {
		t.Fatal(err)
	}
	send(one, "PING\r\n")
	for line := one.readLine(t); !strings.HasPrefix(line, "PONG"); line = one.readLine(t) {
		if strings.Contains(line, "want") {
			t.Errorf("the old connection got %q", line)
		}
	}
}
