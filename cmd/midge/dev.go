package main

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"net"
	"net/http"
	"os"
	"os/signal"
	"path/filepath"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"github.com/midge-nats/midge/cmd/midge/internal/control"
	"github.com/midge-nats/midge/cmd/midge/internal/devtls"
	"github.com/midge-nats/midge/conf"
	"github.com/midge-nats/midge/internal/base/group"
	"github.com/midge-nats/midge/internal/base/netx"
	"github.com/midge-nats/midge/internal/base/remedy"
	"github.com/midge-nats/midge/internal/devcluster"
	"github.com/midge-nats/midge/internal/devcluster/assets"
)

// devRunner holds the settings for one run of midge dev.
type devRunner struct {
	devAddresses
	configFile, streamsFile, tlsDir string
	seed                            uint64
	readyJSON, exitWithParent       bool
	verbose                         bool
	inImage                         bool // the process runs in midge's container image

	// Set by prepareTLS; nil without --tls.
	tlsFiles  *devtls.Files
	tlsConfig *tls.Config
}

// devReadyLine is the JSON object that midge dev --ready-json prints.
type devReadyLine struct {
	readyLine               // describes the first server
	Servers   []devServer   `json:"servers"`
	Control   string        `json:"control"` // base URL of the control API
	Seed      uint64        `json:"seed"`
	TLS       *devtls.Files `json:"tls,omitempty"`
}

// devServer describes one server in a devReadyLine.
type devServer struct {
	Name string `json:"name"` // the server's name in the control API
	readyLine
}

func (p *program) devCommand() *cobra.Command {
	d := &devRunner{inImage: p.getenv(imageConfigsEnvVar) != ""}
	c := &cobra.Command{
		Use:   "dev [flags]",
		Short: "Run servers for tests, with injected faults and a movable clock",
		Long: `Run one server or a cluster for tests, in one process. The servers have JetStream, the live
page, and a temporary store that is never synced and is removed at the end.

Tests control the servers through an HTTP API, or through the subcommands, which print the
API's JSON. The API has no authentication: never use midge dev for real data.`,
		Example: `  midge dev --servers 3                             # on ports 4222 to 4224
  midge dev --servers 3 -p -1 -m -1 --ready-json    # on free ports, for a test suite
  midge dev fault 'orders.*' drop_reply --count 1   # lose one acknowledgement
  midge dev clock 61m`,
		Args: cobra.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			if !c.Flags().Changed("seed") {
				d.seed = uint64(rand.Uint32()) // small enough to be exact in any JSON parser
			}
			if err := d.fillAddressDefaults(c.Flags(), d.inImage); err != nil {
				return err
			}
			return d.run(p)
		},
	}
	f := c.Flags()
	d.registerAddressFlags(f)
	f.StringVarP(&d.configFile, "config", "c", "", "configuration `file` for each server, with accounts and the like")
	f.StringVar(&d.streamsFile, "streams", "", "JSON `file` with the streams, consumers and buckets to create first")
	f.StringVar(&d.tlsDir, "tls", "", "require TLS, and write the certificates to this `directory`")
	f.Uint64Var(&d.seed, "seed", 0, "`number` that decides which messages a fault with a probability hits (default random)")
	f.BoolVar(&d.readyJSON, "ready-json", false, "print one line of JSON with all addresses when the servers are ready")
	f.BoolVar(&d.exitWithParent, "exit-with-parent", false, "end when the parent process ends")
	f.BoolVar(&d.verbose, "verbose", false, "log the servers' notices, not only their warnings and errors")
	for _, call := range devCalls {
		c.AddCommand(p.controlCallCommand(call))
	}
	return c
}

// startupParent is the PID of the parent process. It is read at startup, because os.Getppid returns a different PID
// once the parent has exited.
var startupParent = os.Getppid()

// run runs the servers until a signal arrives or, with --exit-with-parent, the parent process ends.
func (d *devRunner) run(p *program) (err error) {
	// A write to a closed pipe would otherwise end the process before it has removed its store.
	signal.Ignore(syscall.SIGPIPE)
	ctx, stopSignals := signal.NotifyContext(context.Background(), syscall.SIGINT, syscall.SIGTERM, syscall.SIGHUP)
	defer stopSignals()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var goroutines group.Group // they end with the process
	if d.exitWithParent {
		goroutines.Go("parent", func() {
			waitForParentExit(startupParent)
			cancel()
		})
	}
	config, err := d.buildConfig(p)
	if err != nil {
		return err
	}
	sys, err := devcluster.Start(ctx, config)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, sys.Close()) }()
	ready := devReadyLine{Seed: d.seed, TLS: d.tlsFiles}
	ready.Servers, err = d.exposeOnPublicAddresses(ctx, sys, &goroutines)
	if err != nil {
		return err
	}
	l, err := d.listen(d.controlPort)
	if err != nil {
		return remedy.With(fmt.Errorf("control API: %w", err), "choose another port with --control-port; -1 picks a free one")
	}
	ready.readyLine, ready.Control = ready.Servers[0].readyLine, "http://"+d.publicAddress(l)
	api := &http.Server{
		Handler:           (&control.API{System: sys}).Handler(d.publicHost()),
		BaseContext:       func(net.Listener) context.Context { return ctx },
		ReadHeaderTimeout: 10 * time.Second, MaxHeaderBytes: 16 << 10,
	}
	defer context.AfterFunc(ctx, func() { _ = api.Close() })()
	if err := d.printReady(p, &ready); err != nil {
		return err
	}
	if err := api.Serve(l); !errors.Is(err, http.ErrServerClosed) {
		return fmt.Errorf("control API: %w", err)
	}
	return nil
}

// buildConfig reads the files that the flags name, and returns the description of the servers.
func (d *devRunner) buildConfig(p *program) (c devcluster.Config, err error) {
	c = devcluster.Config{
		Servers: d.servers, ConfigFile: d.configFile, Seed: d.seed,
		Configure: d.configureServer, Prepare: addTelemetryAndLivePage, Logger: newDevLoggers(p.stderr, d.verbose),
	}
	if c.ConfigFile == "" {
		c.ConfigFile, err = mountedConfigFile(filepath.SplitList(p.getenv(imageConfigsEnvVar)))
		if err != nil {
			return c, err
		}
	}
	if c.ConfigFile != "" {
		// Require a regular file, because each server reads it on every start. A pipe can be read only once, so later
		// servers would get an empty configuration and run without authentication.
		if info, err := os.Stat(c.ConfigFile); err == nil && !info.Mode().IsRegular() {
			return c, fmt.Errorf("--config %s is not a regular file", c.ConfigFile)
		}
		if _, err := p.loadServerOptions(flagValues{"config": c.ConfigFile}); err != nil { // prints the file's warnings once
			return c, err
		}
	}
	if d.streamsFile != "" {
		c.Assets, err = assets.ReadFile(d.streamsFile)
		if err != nil {
			return c, err
		}
	}
	return c, d.prepareTLS()
}

func (d *devRunner) prepareTLS() (err error) {
	if d.tlsDir == "" {
		return nil
	}
	keyMode := fs.FileMode(0o600)
	if d.inImage {
		keyMode = 0o644 // the tests on the host run as another user
	}
	hosts := append(netx.ExpandWildcardHost(d.host), "localhost", "127.0.0.1", "::1", d.publicHost())
	d.tlsFiles, d.tlsConfig, err = devtls.EnsureCertificates(d.tlsDir, hosts, keyMode)
	if err != nil {
		return fmt.Errorf("--tls: %w", err)
	}
	return nil
}

// configureServer applies the flags to the options of the server with the given index.
func (d *devRunner) configureServer(index int, o *conf.Options) {
	o.UI, o.IsLocalClient = true, d.isLocalClient
	d.setAddresses(index, o)
	if d.tlsConfig != nil {
		o.TLS, o.TLSConfig = true, d.tlsConfig.Clone()
		if o.TLSVerify || o.TLSMap {
			o.TLSConfig.ClientAuth = tls.RequireAndVerifyClientCert
		}
	}
}

// printReady prints the addresses: as JSON on standard output with --ready-json, and otherwise as text on standard
// error.
func (d *devRunner) printReady(p *program, r *devReadyLine) error {
	if d.readyJSON {
		return json.NewEncoder(&jsonWriter{to: p.stdout}).Encode(r)
	}
	for _, s := range r.Servers {
		fmt.Fprintf(p.stderr, "%-10s %s\n", s.Name, s.Client)
	}
	if r.Monitor != "" {
		fmt.Fprintf(p.stderr, "live page  %s/ui/\n", r.Monitor)
	}
	if r.TLS != nil {
		fmt.Fprintf(p.stderr, "CA         %s\n", r.TLS.CA)
	}
	// Test libraries wait for "Server is ready", so print the same line as an ordinary server.
	fmt.Fprintf(p.stderr, "control    %s\nseed       %d\nServer is ready\n", r.Control, r.Seed)
	return nil
}
