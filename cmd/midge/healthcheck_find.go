package main

import (
	"bufio"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"github.com/midge-nats/midge/conf"
	"github.com/midge-nats/midge/internal/process"
)

// runningServerOptions reconstructs the options of the midge server that runs on this host; there must be exactly one.
// It uses the server's command line and configuration file, and the environment of this process, which in a container
// is the same as the server's. proc is the path of /proc.
//
// The health check needs the options to find the server's ports. Without them it would report a healthy server as
// unhealthy if monitoring is disabled or on a non-default port.
func (p *program) runningServerOptions(proc string) (*conf.Options, error) {
	exe, err := os.Executable()
	if err != nil {
		return nil, fmt.Errorf("own executable: %w", err)
	}
	pids, err := process.FindServers(proc, filepath.Base(exe), os.Getpid(), isCommand)
	if err != nil {
		return nil, fmt.Errorf("list processes: %w", err)
	}
	if len(pids) != 1 {
		return nil, fmt.Errorf("%d servers run here", len(pids))
	}
	dir := filepath.Join(proc, strconv.Itoa(pids[0]))
	cmdline, err := os.ReadFile(filepath.Join(dir, "cmdline"))
	if err != nil {
		return nil, fmt.Errorf("command line of the server: %w", err)
	}
	values, _, err := parseServerArgs(p.trimImageProgramName(strings.Split(strings.TrimSuffix(string(cmdline), "\x00"), "\x00")[1:]))
	if err != nil {
		return nil, fmt.Errorf("command line of the server: %w", err)
	}
	if err := p.addEnvAndImageFlags(values); err != nil {
		return nil, err
	}
	opts := &conf.Options{}
	if file, _ := values.text("config"); file != "" {
		if !filepath.IsAbs(file) {
			file = filepath.Join(dir, "cwd", file)
		}
		opts, _, err = conf.Load(file)
		if err != nil {
			return nil, err
		}
	}
	values.overrideSimpleOptions(opts)
	opts.SetDefaults()
	return opts, nil
}

// localHealthzURL returns the /healthz URL of a local server with the options o. It returns "" if monitoring is
// disabled or uses a random port.
func localHealthzURL(o *conf.Options) string {
	scheme, port := "http", o.HTTPPort
	if o.HTTPSPort > 0 {
		scheme, port = "https", o.HTTPSPort
	}
	if port <= 0 {
		return ""
	}
	host := o.HTTPHost
	if host == "" {
		host = o.Host
	}
	path := strings.Trim(o.HTTPBasePath, "/")
	if path != "" {
		path = "/" + path
	}
	return scheme + "://" + net.JoinHostPort(dialHost(host), strconv.Itoa(port)) + path + "/healthz"
}

// dialHost returns the address to dial in order to reach a local server with the given listen host. A wildcard address
// becomes 127.0.0.1.
func dialHost(host string) string {
	if ip := net.ParseIP(host); host == "" || (ip != nil && ip.IsUnspecified()) {
		return "127.0.0.1"
	}
	return host
}

// checkClientPort connects to the server's client port and checks that the server sends INFO. If the server requires
// TLS, it also completes the handshake. The check needs no credentials.
func checkClientPort(ctx context.Context, o *conf.Options) error {
	addr := net.JoinHostPort(dialHost(o.Host), strconv.Itoa(o.Port))
	conn, err := new(net.Dialer).DialContext(ctx, "tcp", addr)
	if err != nil {
		return err
	}
	defer conn.Close()
	if deadline, ok := ctx.Deadline(); ok {
		if err := conn.SetDeadline(deadline); err != nil {
			return err
		}
	}
	if !o.TLSHandshakeFirst {
		info, err := bufio.NewReader(conn).ReadString('\n')
		if err != nil {
			return fmt.Errorf("no INFO from %s: %w", addr, err)
		}
		if !strings.HasPrefix(info, "INFO ") {
			return fmt.Errorf("%s is no NATS server", addr)
		}
	}
	if o.TLSConfig == nil || o.AllowNonTLS {
		return nil
	}
	return completeTLSHandshake(ctx, conn, o)
}

// completeTLSHandshake completes the TLS handshake, because otherwise the server would log an error for each health
// check. It presents the server's own certificate as the client certificate. A rejection of that certificate counts as
// success, since it also shows that the server is responding.
func completeTLSHandshake(ctx context.Context, conn net.Conn, o *conf.Options) error {
	// The server is on this machine, so the name in its certificate does not matter.
	secure := tls.Client(conn, &tls.Config{InsecureSkipVerify: true, Certificates: o.TLSConfig.Certificates})
	err := secure.HandshakeContext(ctx)
	var op *net.OpError
	if errors.As(err, &op) && op.Op == "remote error" {
		return nil
	}
	if err != nil {
		return fmt.Errorf("TLS handshake: %w", err)
	}
	// Do not close the connection yet, because the server may still be reading the last part of the handshake.
	if err := secure.CloseWrite(); err == nil {
		_, _ = io.Copy(io.Discard, secure) // wait for the server to close the connection; any error is fine
	}
	return nil
}
