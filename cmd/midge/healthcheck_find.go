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

// runningOptions returns the options of the only running server of this program: from
// its command line, its configuration file, and this process's environment, which is
// the same in a container. proc is /proc.
//
// Without these options, a server with no monitoring port, or an unusual one, would appear to be unhealthy.
func (p *program) runningOptions(proc string) (*conf.Options, error) {
	exe, err := os.Executable()
	if err != nil {
		return nil, fmt.Errorf("own executable: %w", err)
	}
	pids, err := process.Servers(proc, filepath.Base(exe), os.Getpid(), isCommand)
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
	values, _, err := serverArgs(p.imageArgs(strings.Split(strings.TrimSuffix(string(cmdline), "\x00"), "\x00")[1:]))
	if err != nil {
		return nil, fmt.Errorf("command line of the server: %w", err)
	}
	if err := p.completeFlags(values); err != nil {
		return nil, err
	}
	opts := &conf.Options{}
	if file, _ := values.text("config"); file != "" {
		if !filepath.IsAbs(file) {
			file = filepath.Join(dir, "cwd", file)
		}
		if opts, _, err = conf.Load(file); err != nil {
			return nil, err
		}
	}
	values.overrideValues(opts)
	opts.SetDefaults()
	return opts, nil
}

// ownURL returns the URL of /healthz of a server on this host, "" if monitoring is off or the server chooses
// its port.
func ownURL(o *conf.Options) string {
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
	return scheme + "://" + net.JoinHostPort(reachable(host), strconv.Itoa(port)) + path + "/healthz"
}

// reachable returns the host to dial for one that a server listens on.
func reachable(host string) string {
	if ip := net.ParseIP(host); host == "" || ip != nil && ip.IsUnspecified() {
		return "127.0.0.1"
	}
	return host
}

// greeted returns nil if a server greets clients with INFO, and completes the TLS
// handshake if it requires one. That needs no credentials.
func greeted(ctx context.Context, o *conf.Options) error {
	addr := net.JoinHostPort(reachable(o.Host), strconv.Itoa(o.Port))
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
	return shakeHands(ctx, conn, o)
}

// shakeHands completes the TLS handshake: otherwise the server would log an error for
// each check. It uses the server's own certificate as that of the client; if the server
// refuses it, that also shows that it serves.
func shakeHands(ctx context.Context, conn net.Conn, o *conf.Options) error {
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
	// The server may still be reading the last part of the handshake.
	if err := secure.CloseWrite(); err == nil {
		_, _ = io.Copy(io.Discard, secure) // until it closes, for whatever reason
	}
	return nil
}
