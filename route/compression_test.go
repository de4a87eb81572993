package route_test

import (
	"bufio"
	"bytes"
	"encoding/json"
	"fmt"
	"net"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/klauspost/compress/s2"
	"github.com/midge-nats/midge/conf"
	"github.com/midge-nats/midge/internal/testkit/harness"
	"github.com/midge-nats/midge/server"
)

// routeCompressionModes returns the set of compression modes with which s sends on its routes.
func routeCompressionModes(t *testing.T, s *server.Server) map[string]bool {
	t.Helper()
	w := httptest.NewRecorder()
	s.MonitorHandler().ServeHTTP(w, httptest.NewRequest("GET", "/routez", nil))
	var z struct {
		Routes []struct {
			Compression string `json:"compression"`
		} `json:"routes"`
	}
	if err := json.Unmarshal(w.Body.Bytes(), &z); err != nil {
		t.Fatal(err)
	}
	used := make(map[string]bool)
	for _, r := range z.Routes {
		used[r.Compression] = true
	}
	return used
}

// Two servers negotiate whether to compress, and each has its own compression mode for sending. Messages of all sizes
// arrive unchanged.
func TestCompressedRoutes(t *testing.T) {
	for _, c := range []struct{ a, b, sendsA, sendsB string }{
		{"", "", "off", "off"},
		{"s2_fast", "", "s2_fast", "s2_fast"},
		{"s2_better", "s2_best", "s2_better", "s2_best"},
		{"s2_fast", "off", "off", "off"},
		{"s2_auto", "accept", "s2_uncompressed", "s2_fast"},
		{"not supported", "s2_fast", "not supported", "not supported"},
	} {
		t.Run(c.a+" "+c.b, func(t *testing.T) {
			a := startPooledServer(t, "A", conf.ClusterOpts{Compression: c.a})
			b := startPooledServer(t, "B", conf.ClusterOpts{Compression: c.b}, a.ClusterAddr().String())
			awaitRouteAccounts(t, a, "", "", "", "$SYS")
			awaitRouteAccounts(t, b, "", "", "", "$SYS")
			if m := routeCompressionModes(t, a); len(m) != 1 || !m[c.sendsA] {
				t.Errorf("A sends %v, want %s", m, c.sendsA)
			}
			if m := routeCompressionModes(t, b); len(m) != 1 || !m[c.sendsB] {
				t.Errorf("B sends %v, want %s", m, c.sendsB)
			}
			checkDeliveryInAllAccounts(t, a, b)
			na, nb := connectAs(t, a, "APP"), connectAs(t, b, "APP")
			sub, err := nb.SubscribeSync("large")
			if err != nil {
				t.Fatal(err)
			}
			harness.AwaitDelivery(t, na, nb, "probe")
			for size := 1; size <= 1_000_000; size *= 10 {
				payload := bytes.Repeat([]byte{byte('a' + len(fmt.Sprint(size)))}, size)
				if err := na.Publish("large", payload); err != nil {
					t.Fatal(err)
				}
				if m, err := sub.NextMsg(10 * time.Second); err != nil || !bytes.Equal(m.Data, payload) {
					t.Fatalf("%d bytes did not come as they were sent: %v", size, err)
				}
			}
		})
	}
}

// When a peer requests compression, the server sends its INFO again, compressed. The server takes the connection's pool
// slot or dedicated account from the peer's second INFO. A peer that requests an unsupported mode gets an error.
func TestCompressionNegotiationOnTheWire(t *testing.T) {
	a := startPooledServer(t, "A", conf.ClusterOpts{})
	dial := func(mode string) (net.Conn, *bufio.Reader) {
		nc, err := net.Dial("tcp", a.ClusterAddr().String())
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { nc.Close() })
		if err := nc.SetDeadline(time.Now().Add(10 * time.Second)); err != nil {
			t.Fatal(err)
		}
		clear := bufio.NewReader(nc)
		line, err := clear.ReadString('\n')
		if err != nil || !strings.Contains(line, `"compression":"accept"`) || !strings.Contains(line, `"route_pool_size":3`) {
			t.Fatalf("the first line is %q, %v", line, err)
		}
		fmt.Fprintf(nc,
			"CONNECT {\"name\":\"X\",\"cluster\":\"C\"}\r\nINFO {\"server_id\":\"X\",\"server_name\":\"X\",\"cluster\":\"C\","+
				"\"route_pool_size\":3,\"compression\":%q}\r\n", mode)
		return nc, clear
	}
	nc, clear := dial("zip")
	if line, err := clear.ReadString('\n'); line != "-ERR 'unsupported route compression mode \"zip\"'\r\n" {
		t.Errorf("another mode got the response %q, %v", line, err)
	}
	nc.Close()
	nc, clear = dial("s2_better")
	packed := bufio.NewReader(s2.NewReader(clear))
	if line, err := packed.ReadString('\n'); err != nil || !strings.Contains(line, `"compression":"s2_better"`) {
		t.Fatalf("the first compressed line is %q, %v", line, err)
	}
	w := s2.NewWriter(nc)
	fmt.Fprintf(w,
		"INFO {\"server_id\":\"X\",\"server_name\":\"X\",\"cluster\":\"C\",\"route_pool_size\":3,\"route_account\":\"$SYS\","+
			"\"compression\":\"s2_better\"}\r\nPING\r\n")
	if err := w.Flush(); err != nil {
		t.Fatal(err)
	}
	for {
		line, err := packed.ReadString('\n')
		if err != nil {
			t.Fatal(err)
		}
		if line == "PONG\r\n" {
			break
		}
	}
	awaitRouteAccounts(t, a, "$SYS")
}
