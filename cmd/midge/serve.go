package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"time"

	"github.com/coreos/go-systemd/v22/daemon"

	"github.com/midge-nats/midge/cmd/midge/internal/slack"
	"github.com/midge-nats/midge/conf"
	"github.com/midge-nats/midge/internal/base/group"
	"github.com/midge-nats/midge/internal/base/remedy"
	"github.com/midge-nats/midge/internal/monitor/metrics"
	"github.com/midge-nats/midge/server"
	"github.com/midge-nats/midge/server/otel"
)

// version is the nats-server version that midge presents itself as. The -v flag prints it.
const version = server.Version

// testConfig implements -t. It returns exit status 0 if the configuration file and flags would cause no error or
// warning at startup. It does not start a server or open any port. With --test_reload it also checks whether a running
// server could reload the file given by that flag. [C-6] [C-7]
func (p *program) testConfig(values flagValues) int {
	file, _ := values.text("config")
	if file == "" {
		return p.reportError(errors.New("must specify [-c, --config] option to check configuration file syntax"))
	}
	opts, report, err := conf.Load(file)
	if err == nil && len(report.Warnings) > 0 {
		err = &conf.Errors{Problems: report.Warnings}
	}
	if err == nil {
		err = validateStartup(opts, values)
	}
	// A missing system account is reported but does not fail -t, because it passes nats-server's -t and scripts may
	// rely on that.
	wouldStart := err == nil
	if errors.Is(err, conf.ErrNoSystemAccount) {
		fmt.Fprintf(p.stderr, "%s: a start with this file fails: %v\n", p.name, err)
		err = nil
	}
	if err != nil {
		return p.reportConfigError(err)
	}
	// Options that midge ignores are printed but do not fail -t, because nats-server's -t accepts them. midge check, in
	// contrast, fails on them.
	for _, w := range opts.Unused() {
		fmt.Fprintln(p.stderr, w)
	}
	if wouldStart {
		fmt.Fprintf(p.stderr, "%s: configuration file %s is valid (%s)\n", p.name, file, report.Digest)
	}
	if next, ok := values.text("test_reload"); ok {
		return p.testReload(opts, next, values)
	}
	return 0
}

// needsRestartStatus is the exit status of --test_reload if the new file has changes that cannot be applied without a
// restart.
const needsRestartStatus = 3

// testReload checks whether a server that was started with oldOpts could reload the given configuration file, and
// returns the exit status. Like a real reload, it tolerates warnings. [C-17] [C-19]
func (p *program) testReload(oldOpts *conf.Options, file string, values flagValues) int {
	next, _, err := conf.Load(file)
	if err == nil {
		err = validateStartup(next, values)
	}
	if err != nil {
		return p.reportConfigError(err)
	}
	if _, err := conf.Diff(oldOpts, next); err != nil {
		p.reportError(remedy.With(err, "restart the server to apply it"))
		return needsRestartStatus
	}
	fmt.Fprintf(p.stderr, "%s: configuration file %s can be reloaded\n", p.name, file)
	return 0
}

// validateStartup applies the flags to opts and validates the result as server startup does. It returns the error that
// startup would fail with, or nil.
func validateStartup(opts *conf.Options, values flagValues) error {
	if err := values.applyFlagsAndCommandSettings(opts); err != nil {
		return err
	}
	_, err := server.NewServer(opts)
	return err
}

// reportConfigError prints a configuration error and returns the exit status. A list of errors is followed by an empty
// line, as in nats-server. [C-5]
func (p *program) reportConfigError(err error) int {
	status := p.reportError(err)
	var list *conf.Errors
	if errors.As(err, &list) {
		fmt.Fprintln(p.stderr)
	}
	return status
}

// loadServerOptions loads the configuration file, if there is one, and applies the flags and environment variables on
// top of it.
func (p *program) loadServerOptions(values flagValues) (*conf.Options, error) {
	opts := &conf.Options{Logtime: true}
	if file, _ := values.text("config"); file != "" {
		loaded, report, err := conf.Load(file)
		if err != nil {
			return nil, err
		}
		for _, w := range report.Warnings {
			fmt.Fprintln(p.stderr, w)
		}
		opts = loaded
	}
	// The server calls Override again on each reload. If a certificate cannot be read at that point, the reload fails
	// and the old certificates remain in use. [C-17]
	opts.Override = values.applyFlagsAndCommandSettings
	return opts, values.applyFlagsAndCommandSettings(opts)
}

// applyFlagsAndCommandSettings applies the flags to o, and then sets the options that the midge command itself
// requires.
func (v flagValues) applyFlagsAndCommandSettings(o *conf.Options) error {
	err := v.override(o)
	o.NoSigs = true // this command handles signals itself
	if o.JetStream && o.StoreDir == "" {
		// Set the default explicitly, so that an unwritable directory is an error. If StoreDir were empty, the server
		// would fall back to another directory.
		o.StoreDir, o.StoreDirIsDefault = conf.DefaultStoreDir(), true
		if isDev, _ := v.boolean("dev"); isDev {
			o.StoreDir = conf.TemporaryStoreDir()
		}
	}
	return err
}

// serve runs a server until it is stopped, and returns the exit status.
// [C-8] [C-15]
func (p *program) serve(values flagValues) int {
	opts, err := p.loadServerOptions(values)
	if err != nil {
		return p.reportConfigError(err)
	}
	srv, err := server.NewServer(opts)
	if err != nil {
		return p.reportConfigError(err)
	}
	if opts.JetStream {
		slack.IncreaseTimerSlack()
	}
	srv.ConfigureLogger()
	addTelemetryAndLivePage(srv, opts)

	goroutines := new(group.Group)
	stopped := make(chan struct{})
	signals, stopSignals := watchSignals()
	defer stopSignals()
	h := &signalHandler{server: srv, log: srv, group: goroutines}
	goroutines.Go("signals", func() { h.run(signals, stopped) })
	isOverdue := false
	defer func() {
		close(stopped)
		if !isOverdue {
			goroutines.Wait()
		}
	}()

	srv.Start() // a startup error is logged as fatal by Start itself
	if srv.StartError() != nil {
		return 1
	}
	if opts.UI {
		logLivePage(srv, opts)
	}
	h.notifySystemd(daemon.SdNotifyReady)
	if values.isTrue("ready-json") {
		if err := writeReady(p.stdout, srv); err != nil {
			srv.Errorf("%v", err)
		}
	}
	isOverdue = !awaitShutdown(srv, goroutines)
	if isOverdue {
		srv.Warnf("Exiting before the shutdown is complete, because its time is up. The next start takes longer, and loses nothing")
		return 0
	}
	if srv.ShutdownError() != nil { // the server has already logged the error
		return 1
	}
	return 0
}

// stoppingServer is the part of a server that awaitShutdown uses.
type stoppingServer interface {
	WaitForShutdown()
	StopOverdue() <-chan struct{}
}

// awaitShutdown waits until the server has stopped. It returns false if the stop is overdue first. [C-29]
func awaitShutdown(srv stoppingServer, g *group.Group) bool {
	done := make(chan struct{})
	g.Go("await shutdown", func() {
		srv.WaitForShutdown()
		close(done)
	})
	select {
	case <-done:
		return true
	case <-srv.StopOverdue():
		return false
	}
}

// addTelemetryAndLivePage adds OpenTelemetry span export, Prometheus metrics and the web UI to srv. They are kept out
// of package server so that embedding programs need not link them. Call it before srv starts.
func addTelemetryAndLivePage(srv *server.Server, opts *conf.Options) {
	exporter := otel.Enable(srv)
	srv.HandleHTTP("/metrics", metrics.Handler(srv.MonitorSnapshot, srv.FlowTotals, exporterMetrics(exporter)))
	if opts.UI {
		addLivePage(srv, opts)
	}
}

// readyLine is the JSON object that --ready-json prints.
type readyLine struct {
	Ready      bool   `json:"ready"`
	Pid        int    `json:"pid"`
	ServerID   string `json:"server_id"`
	ServerName string `json:"server_name"`
	Version    string `json:"version"`
	Client     string `json:"client,omitempty"`  // client URL, for use on this machine
	Monitor    string `json:"monitor,omitempty"` // monitoring URL, for use on this machine
	server.Ports
}

func newReadyLine(srv *server.Server, clientURL string, ports server.Ports) readyLine {
	r := readyLine{Ready: true, Pid: os.Getpid(), ServerID: srv.ID(), ServerName: srv.Name(), Version: server.Version, Client: clientURL, Ports: ports}
	if len(r.Monitoring) > 0 {
		r.Monitor = r.Monitoring[0]
	}
	return r
}

// writeReady writes the server's addresses to w as one line of JSON. The parent process reads this line to learn that
// the server is ready.
func writeReady(w io.Writer, srv *server.Server) error {
	ports := srv.PortsInfo(time.Second)
	if ports == nil {
		return errors.New("ready line: the server is stopping")
	}
	b, err := json.Marshal(newReadyLine(srv, srv.ClientURL(), *ports))
	if err != nil {
		return fmt.Errorf("ready line: %w", err)
	}
	if _, err := fmt.Fprintln(&jsonWriter{to: w}, string(b)); err != nil {
		return fmt.Errorf("ready line: %w", err)
	}
	return nil
}
