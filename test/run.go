package test

import (
	"fmt"
	"time"

	"github.com/midge-nats/midge/internal/base/group"
	"github.com/midge-nats/midge/server"
)

// DefaultTestOptions are those of a quiet server at 127.0.0.1:4222. Copy them, change the
// copy, and give its address to RunServer.
var DefaultTestOptions = server.Options{
	Host:                  "127.0.0.1",
	Port:                  4222,
	NoLog:                 true,
	NoSigs:                true,
	MaxControlLine:        4096,
	DisableShortFirstPing: true,
	Cluster:               server.ClusterOpts{Name: "test"}, // clients are told; there are no routes without a port
}

// startTimeout is how long a server may take to become ready.
const startTimeout = 10 * time.Second

// RunDefaultServer runs a server where nats.DefaultURL points.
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

// RunServerCallback is RunServer; callback, if there is one, gets the server before it
// starts.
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
	new(group.Group).Go("start", s.Start) // opening many streams may take longer than the timeout
	if !s.ReadyForConnections(startTimeout) {
		if err := s.StartError(); err != nil {
			panic(fmt.Errorf("test server: %w", err))
		}
		panic(fmt.Errorf("test server: not ready within %v", startTimeout))
	}
	return s
}

// LoadConfig reads a configuration file for a test: the server takes no signals, and logs
// only where the file says so. It panics if the file cannot be used.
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

// RunServerWithConfigOverrides is RunServerWithConfig; options, unless it is nil, may change what the file says, and
// callback gets the server before it starts.
func RunServerWithConfigOverrides(file string, options func(*server.Options), callback func(*server.Server)) (*server.Server, *server.Options) {
	opts := LoadConfig(file)
	if options != nil {
		options(opts)
	}
	return RunServerCallback(opts, callback), opts
}
