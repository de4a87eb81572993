package server

import (
	"errors"
	"fmt"
	"net/http"
	"net/http/pprof"
	"os"
	"runtime"

	"github.com/midge-nats/midge/internal/base/netx"
)

// startProfiling opens the port for go tool pprof, if one is configured. [C-9: prof_port]
func (s *Server) startProfiling(opts *Options) error {
	if opts.ProfBlockRate != 0 {
		runtime.SetBlockProfileRate(opts.ProfBlockRate)
	}
	if opts.ProfPort == 0 {
		return nil
	}
	l, err := netx.Listen(netx.JoinHostPort(opts.Host, max(opts.ProfPort, 0)))
	if err != nil {
		return fmt.Errorf("error starting profiling: %w", err)
	}
	mux := http.NewServeMux()
	mux.HandleFunc("/debug/pprof/", pprof.Index)
	mux.HandleFunc("/debug/pprof/cmdline", serveProgramName)
	mux.HandleFunc("/debug/pprof/profile", pprof.Profile)
	mux.HandleFunc("/debug/pprof/symbol", pprof.Symbol)
	mux.HandleFunc("/debug/pprof/trace", pprof.Trace)
	// There is no write timeout, because a profile runs for as long as the request specifies.
	srv := &http.Server{Handler: mux, ReadHeaderTimeout: httpHeaderTimeout, ReadTimeout: httpReadTimeout, MaxHeaderBytes: maxHTTPHeaderBytes}
	s.mu.Lock()
	s.profile = &httpServer{"http", opts.Host, l, srv}
	s.mu.Unlock()
	port, _ := addrPort(l)
	s.log.Noticef("profiling port: %d", port)
	s.goroutines.Go("profiling", func() {
		if err := srv.Serve(l); !errors.Is(err, http.ErrServerClosed) {
			s.log.Errorf("Profiling: %v", err)
		}
	})
	return nil
}

// serveProgramName serves only the program's name. It replaces pprof.Cmdline, which would reveal secret arguments
// such as --pass.
func serveProgramName(w http.ResponseWriter, _ *http.Request) {
	w.Header().Set("Content-Type", "text/plain; charset=utf-8")
	fmt.Fprint(w, os.Args[0])
}
