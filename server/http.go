package server

import (
	"bytes"
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log"
	"net"
	"net/http"
	"time"

	"github.com/midge-nats/midge/internal/base/netx"
	"github.com/midge-nats/midge/internal/monitor"
	"github.com/midge-nats/midge/internal/monitor/system"
	"github.com/midge-nats/midge/internal/trace/judge/explain"
)

// httpServer is a running HTTP endpoint, for monitoring or for profiling.
type httpServer struct {
	scheme   string
	host     string
	listener net.Listener
	server   *http.Server
}

// The limits of the monitoring endpoint.
const (
	httpHeaderTimeout  = 5 * time.Second
	httpReadTimeout    = 10 * time.Second // of a whole request; the server reads a body even if the handler does not
	httpIdleTimeout    = 2 * time.Minute
	httpStallTimeout   = 30 * time.Second // of a response that makes no progress; a large page may take any time to build and to send
	httpStopTimeout    = 2 * time.Second
	maxHTTPHeaderBytes = 16 << 10
)

// HandleHTTP adds a page to the monitoring endpoint. It must be called before Start.
func (s *Server) HandleHTTP(path string, h http.Handler) { s.monitor.Handle(path, h) }

// startMonitoring opens the monitoring endpoint, if one is configured.
func (s *Server) startMonitoring(opts *Options) error {
	if err := opts.CheckMonitoring(); err != nil {
		return fmt.Errorf("Can't start monitoring: %w", err)
	}
	scheme, port := "http", opts.HTTPPort
	if opts.HTTPSPort != 0 {
		scheme, port = "https", opts.HTTPSPort
	}
	if port == 0 {
		return nil
	}
	host := opts.HTTPHost
	if host == "" {
		host = opts.Host
	}
	l, err := netx.Listen(netx.JoinHostPort(host, max(port, 0)))
	if err != nil {
		return fmt.Errorf("Can't start monitoring: can't listen to the monitor port: %w", err)
	}
	s.log.Noticef("Starting %s monitor on %s", scheme, netx.JoinHostPort(host, l.Addr().(*net.TCPAddr).Port))
	s.serveMonitoring(l, scheme, host, opts)
	return nil
}

// serveMonitoring serves the monitoring pages on l, until stopMonitoring is called.
func (s *Server) serveMonitoring(l net.Listener, scheme, host string, opts *Options) {
	l = netx.WithProgressTimeout(l, httpStallTimeout)
	if scheme == "https" {
		l = tls.NewListener(l, &tls.Config{MinVersion: tls.VersionTLS12, GetConfigForClient: s.monitoringTLSConfigFunc(opts.TLSConfig)})
	}
	serving, end := context.WithCancel(context.Background())
	srv := &http.Server{
		Handler:           s.monitor.Handler(opts.HTTPBasePath),
		BaseContext:       func(net.Listener) context.Context { return serving },
		ReadHeaderTimeout: httpHeaderTimeout, ReadTimeout: httpReadTimeout, IdleTimeout: httpIdleTimeout,
		MaxHeaderBytes: maxHTTPHeaderBytes,
		ErrorLog:       log.New(debugWriter{s}, "", 0),
	}
	// Cancel the requests' contexts on shutdown, so that handlers that stream events return.
	srv.RegisterOnShutdown(end)
	s.mu.Lock()
	s.http = &httpServer{scheme, host, l, srv}
	s.mu.Unlock()
	s.goroutines.Go("monitor", func() {
		if err := srv.Serve(l); !errors.Is(err, http.ErrServerClosed) {
			s.log.Errorf("Monitoring: %v", err)
		}
	})
}

// debugWriter logs net/http's messages about connections, one line per write.
type debugWriter struct{ server *Server }

// Write implements io.Writer.
func (w debugWriter) Write(line []byte) (int, error) {
	w.server.log.Debugf("Monitoring: %s", bytes.TrimSpace(line))
	return len(line), nil
}

// monitoringTLSConfigFunc returns the GetConfigForClient callback of the HTTPS monitoring endpoint. The callback uses
// the current client TLS configuration, so that a reload can change the certificates. If a reload removes that
// configuration, the callback falls back to startupConfig.
func (s *Server) monitoringTLSConfigFunc(startupConfig *tls.Config) func(*tls.ClientHelloInfo) (*tls.Config, error) {
	return func(hello *tls.ClientHelloInfo) (*tls.Config, error) {
		cfg := cmp.Or(s.getOpts().TLSConfig, startupConfig)
		// With OCSP, the client TLS configuration has a callback of its own, which adds the staples. Call it too.
		if cfg.GetConfigForClient != nil {
			own, err := cfg.GetConfigForClient(hello)
			if err != nil {
				return nil, err
			}
			cfg = cmp.Or(own, cfg)
		}
		cfg = cfg.Clone()
		cfg.ClientAuth = tls.NoClientCert
		return cfg, nil
	}
}

func (s *Server) stopMonitoring(timeout time.Duration) {
	s.mu.Lock()
	endpoints := []*httpServer{s.http, s.profile}
	s.mu.Unlock()
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	for _, h := range endpoints {
		if h == nil {
			continue
		}
		if err := h.server.Shutdown(ctx); err != nil {
			s.log.Debugf("Stop monitoring: %v", err)
		}
	}
}

// httpPort returns the port of the monitoring endpoint, or 0 if there is none or it uses HTTPS.
func (s *Server) httpPort() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.http == nil || s.http.scheme != "http" {
		return 0
	}
	port, _ := addrPort(s.http.listener)
	return port
}

// MonitorHandler returns an HTTP handler for the monitoring pages, for programs that embed the server.
func (s *Server) MonitorHandler() http.Handler { return s.monitor.Handler(s.getOpts().HTTPBasePath) }

// MonitorSnapshot returns the data that the monitoring pages show. It is meant for HTTP handlers in other midge
// packages, such as /metrics. Programs that embed the server should use Varz, Connz and so on.
func (s *Server) MonitorSnapshot() (*monitor.Snapshot, error) { return s.monitor.Snapshot() }

// errNoSurvey means that the server cannot query other servers, because it has no system account.
var errNoSurvey = errors.New("no system account: other servers cannot be asked")

// NewSurvey returns a survey, which requests monitoring pages from all servers and passes each response to the receive
// function. It is meant for HTTP handlers in other midge packages.
func (s *Server) NewSurvey(receive func(page string, body []byte)) (*system.Survey, error) {
	if s.system == nil {
		return nil, errNoSurvey
	}
	return s.system.NewSurvey(receive)
}

// Explain reports what would happen to a message if it were published, without publishing it. It is meant for HTTP
// handlers in other midge packages.
func (s *Server) Explain(q explain.Question) (*explain.Answer, error) {
	if s.system == nil {
		return nil, errNoSurvey
	}
	return s.system.Explain(q)
}

// isReady reports whether the server has finished starting and has not been shut down.
func (s *Server) isReady() bool {
	select {
	case <-s.ready:
		return s.Running()
	default:
		return false
	}
}
