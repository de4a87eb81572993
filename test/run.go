package test

import (
	"fmt"
	"time"

	"github.com/midge-nats/midge/internal/base/group"
	"github.com/midge-nats/midge/server"
)

// DefaultTestOptions configure a server on 127.0.0.1:4222 that does not log. Copy them, modify the copy, and pass a
// pointer to the copy to RunServer.
var DefaultTestOptions = server.Options{
	Host:                  "127.0.0.1",
	Port:                  4222,
	NoLog:                 true,
	NoSigs:                true,
	MaxControlLine:        4096,
	DisableShortFirstPing: true,
	Cluster:               server.ClusterOpts{Name: "test"}, // only reported to clients; without a port there are no routes
}

// startTimeout is how long a server may take to become ready.
const startTimeout = 10 * time.Second

// RunDefaultServer runs a server with the default options, at the address of nats.DefaultURL.
func RunDefaultServer() *server.Server { return RunServer(nil) }

// RunRandClientPortServer runs a server with the default options on a free port.
func RunRandClientPortServer() *server.Server {
	opts := DefaultTestOptions
	opts.Port = server.RANDOM_PORT
	return RunServer(&opts)
}

// RunServer starts a server and waits until it is ready. It panics if the options are invalid, or the server is not
// ready within 10 seconds. If opts is nil, the defaults apply.
func RunServer(opts *server.Options) *server.Server { return RunServerCallback(opts, nil) }

// RunServerCallback is like RunServer. If callback is not nil, it is called with the server before the server starts.
func RunServerCallback(opts *server.Options, callback func(*server.Server)) *server.Server {
	if opts == nil {
		defaults := DefaultTestOptions
		opts = &defaults
	}
	s, err := server.NewServer(opts)
	if err != nil {
		panic(fmt.Errorf("test server: %w", err))
	}
	s.ConfigureLogger()
	if callback != nil {
		callback(s)
	}
	// Start on another goroutine, so that the timeout also applies if opening many streams makes Start slow.
	new(group.Group).Go("start", s.Start)
	if !s.ReadyForConnections(startTimeout) {
		if err := s.StartError(); err != nil {
			panic(fmt.Errorf("test server: %w", err))
		}
		panic(fmt.Errorf("test server: not ready within %v", startTimeout))
	}
	return s
}

// LoadConfig reads a configuration file for a test. It disables signal handling, and disables logging unless the file
// configures a log file or syslog. It panics if the file is unreadable or invalid.
func LoadConfig(file string) *server.Options {
	opts, err := server.ProcessConfigFile(file)
	if err != nil {
		panic(fmt.Errorf("test server: %w", err))
	}
	opts.NoSigs = true
	opts.NoLog = opts.LogFile == "" && !opts.Syslog && opts.RemoteSyslog == ""
	return opts
}

// RunServerWithConfig is RunServer with the options of a configuration file, which it also returns.
func RunServerWithConfig(file string) (*server.Server, *server.Options) {
	return RunServerWithConfigOverrides(file, nil, nil)
}

// RunServerWithConfigOverrides is like RunServerWithConfig. The function options may modify the options that were
// read from the file, and callback is called with the server before the server starts. Either may be nil.
func RunServerWithConfigOverrides(file string, options func(*server.Options), callback func(*server.Server)) (*server.Server, *server.Options) {
	opts := LoadConfig(file)
	if options != nil {
		options(opts)
	}
	return RunServerCallback(opts, callback), opts
}
