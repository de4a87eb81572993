package simulation

import (
	"bytes"
	"net"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/nats-io/nats.go"

	"github.com/midge-nats/midge/test/faults/outages"
)

// TestHiddenTimeout loses the first request of a KeyValue.Create with its connection. The call succeeds after the
// request's timeout, which a kill may cost and a planned operation may not.
func TestHiddenTimeout(t *testing.T) {
	m := newMaintenance(0)
	w := simulate(t, m.newPlan(), func(w *world) {
		defer func() {
			w.killAll()
			time.Sleep(time.Minute) // for the library's goroutines that wait for a timeout
		}()
		var losesCreate atomic.Bool
		apps, err := outages.Start(outages.Config{
			Connect: func(_ string, first int) (*nats.Conn, error) {
				d := &lossyDialer{dialer: &dialer{host: w.net.Host(clientIP)}, losesCreate: &losesCreate}
				return nats.Connect(w.machines[first].ip+clientPort, m.logins.app, nats.SetCustomDialer(d))
			},
			Activities: slices.DeleteFunc(slices.Clone(outages.Activities), func(a outages.Activity) bool { return a.Name != "kv-create-update" }),
		})
		if err != nil {
			t.Error(err)
			return
		}
		defer apps.Close()
		for kind, isOK := range map[outages.Kind]bool{outages.Kill: true, outages.Planned: false} {
			w.sleep(time.Second) // each key has been deleted by then
			results, err := apps.Measure(kind, func() error {
				losesCreate.Store(true)
				return nil
			})
			if err != nil || losesCreate.Load() || results[0].OK() != isOK {
				t.Errorf("with a limit of %v, the results are %v, %v; the request was lost: %t", kind.Limit(), results, err, !losesCreate.Load())
			}
		}
	})
	if w.failure != nil {
		t.Error(w.failure)
	}
}

// lossyDialer closes a connection instead of writing the request that creates a key, once for each time that
// losesCreate is set.
type lossyDialer struct {
	*dialer
	losesCreate *atomic.Bool
}

func (d *lossyDialer) Dial(network, addr string) (net.Conn, error) {
	nc, err := d.dialer.Dial(network, addr)
	if err != nil {
		return nil, err
	}
	return &lossyConn{Conn: nc, losesCreate: d.losesCreate}, nil
}

type lossyConn struct {
	net.Conn
	losesCreate *atomic.Bool
}

func (c *lossyConn) Write(b []byte) (int, error) {
	if bytes.Contains(b, []byte("Nats-Expected-Last-Subject-Sequence: 0\r\n")) && c.losesCreate.Swap(false) {
		return len(b), c.Close()
	}
	return c.Conn.Write(b)
}
