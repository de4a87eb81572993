package process_test

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"time"

	"github.com/midge-nats/midge/internal/testkit/harness"
	"github.com/midge-nats/midge/jetstream/api"
)

// server is one slot in a cluster. Its process, name and disk may change during a run; its ports do not.
type server struct {
	slot    string // its first name, which the history and its files keep
	name    string
	domain  *domain
	cluster string
	tags    []string

	dir                   string
	tls                   string // a block of the configuration, or empty
	routeAddr, mqttAddr   string
	gatewayPort, leafPort int
	reloads               int

	process harness.Server // nil while it is down
	frozen  bool

	// Guarded by world.mu.
	url     string // empty while clients are to avoid it
	clients map[*account]*client
}

func (srv *server) storeDir() string { return filepath.Join(srv.dir, "store") }
func (srv *server) logFile() string  { return srv.dir + ".log" }

func (w *world) startServer(srv *server) {
	srv.process = harness.StartBinary(w.t, w.config(srv))
	w.admitClients(srv)
}

func (w *world) admitClients(srv *server) {
	w.mu.Lock()
	defer w.mu.Unlock()
	srv.url = srv.process.URL()
	srv.clients = map[*account]*client{}
	w.lastDisturbance = time.Now()
}

// disconnect closes the clients of a server, and keeps new ones away.
func (w *world) disconnect(srv *server) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, c := range srv.clients {
		c.Conn().Close()
	}
	srv.url = ""
	srv.clients = nil
	w.lastDisturbance = time.Now()
}

// stopServer kills a server, or stops it gracefully.
func (w *world) stopServer(srv *server, kill bool) {
	w.checkProcesses()
	for _, s := range w.streams {
		if !s.memory || !s.mayBeOn(srv) {
			continue
		}
		if s.minReplicas == 1 || s.lostCopy || w.trouble != nil { // no other replica may be current
			s.wiped = true
			w.setLoad(s, false)
		}
		s.lostCopy = true
	}
	if kill {
		harness.Kill(w.t, srv.process)
	} else {
		srv.process.Stop(w.t)
	}
	w.disconnect(srv)
	if text := srv.findPanic(); text != "" {
		w.fail("%s has panicked: %s", srv.name, text)
	}
	srv.process = nil
}

// reload gives a server the present configuration. One that is down reads it when it starts.
func (w *world) reload(srv *server) {
	if srv.process != nil {
		srv.reloads++
		srv.process.Reload(w.t, w.config(srv))
	}
}

func (srv *server) ended() bool {
	select {
	case <-srv.process.Done():
		return true
	default:
		return false
	}
}

// checkProcesses fails if a server has ended by itself.
func (w *world) checkProcesses() {
	for _, srv := range w.servers {
		if srv.process != nil && srv.ended() {
			w.fail("%s has ended: %.300s", srv.name, srv.process.Log())
		}
	}
}

var panicLine = regexp.MustCompile(`(?m)(Panic in |^panic: |^fatal error: |DATA RACE).*`)

// findPanic returns the first line about a panic, recovered or not.
func (srv *server) findPanic() string {
	log, _ := os.ReadFile(srv.logFile())
	if srv.process != nil {
		log = append(log, srv.process.Log()...)
	}
	return string(panicLine.Find(log))
}

// get reads a monitoring page.
func (srv *server) get(page string) (status int, body []byte, err error) {
	res, err := (&http.Client{Timeout: 5 * time.Second}).Get(srv.process.MonitorURL() + "/" + page)
	if err != nil {
		return 0, nil, err
	}
	defer res.Body.Close()
	body, err = io.ReadAll(res.Body)
	return res.StatusCode, body, err
}

func (srv *server) readJsz() (*api.Jsz, error) {
	page := new(api.Jsz)
	_, body, err := srv.get("jsz?streams=true&config=true")
	if err == nil {
		err = json.Unmarshal(body, page)
	}
	if err == nil && page.Meta == nil {
		err = fmt.Errorf("%s shows no meta group", srv.name)
	}
	return page, err
}
