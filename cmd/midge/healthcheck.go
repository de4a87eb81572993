package main

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/midge-nats/midge/conf"
	"github.com/midge-nats/midge/internal/base/remedy"
)

// healthcheck holds the settings for one run of midge healthcheck. [M-1]
type healthcheck struct {
	connect connectFlags
	url     string // URL of the health endpoint; if empty, it is built from port
	port    int    // monitoring port on this host
	timeout time.Duration

	procDir     string // path of /proc, used to find the server's process
	localServer bool   // the server is on this host, so its TLS certificate is not verified
}

func (p *program) healthcheckCommand() *cobra.Command {
	h := &healthcheck{procDir: "/proc"}
	c := &cobra.Command{
		Use:   "healthcheck",
		Short: "Check the health of a server, for containers",
		Long: `Check the health of a server: exit status 0 if it is healthy, 1 if not.

Without options it finds the server that runs on this machine, or in this container.
It requests /healthz if monitoring is on, and otherwise checks that the server greets
clients. With --server or --context it connects as a client and sends a PING.
NATS_URL and NATS_CONTEXT count only if no server is found here.`,
		Example: `  midge healthcheck                                   # the server that runs here
  midge healthcheck -m 8080
  midge healthcheck --url 'http://10.0.0.5:8222/healthz?js-enabled-only=true'
  midge healthcheck --server nats://127.0.0.1:4222    # a client's PING

  HEALTHCHECK CMD ["midge", "healthcheck"]            # in a Dockerfile`,
		Args: cobra.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			ctx, cancel := context.WithTimeout(context.Background(), h.timeout)
			defer cancel()
			switch {
			case c.Flags().Changed("server") || c.Flags().Changed("context"):
				return h.ping(ctx, p.stdout)
			case c.Flags().Changed("url") || c.Flags().Changed("http_port"):
				if !c.Flags().Changed("tlscacert") && !c.Flags().Changed("tlsca") {
					h.connect.tlsCA = "" // NATS_CA is for the client port
				}
				return h.checkHealthz(ctx, p.stdout)
			}
			return h.checkLocalServer(ctx, p)
		},
	}
	h.connect.register(c.Flags(), p.getenv)
	port := 8222 // the conventional NATS monitoring port
	if n, err := strconv.Atoi(p.getenv("MIDGE_HTTP_PORT")); err == nil {
		port = n
	}
	c.Flags().IntVarP(&h.port, "http_port", "m", port, "monitoring `port` on this machine ($MIDGE_HTTP_PORT)")
	c.Flags().StringVar(&h.url, "url", "", "monitoring `url`, with /healthz unless it has another path")
	c.Flags().DurationVar(&h.timeout, "timeout", 2*time.Second, "give up after this time")
	return c
}

// checkLocalServer locates the server that runs on this host and checks its health. If the server's options cannot be
// determined, it uses the server that an environment variable names, or else the default ports.
//
// If nothing listens on the monitoring port, checkLocalServer checks instead that the client port sends INFO. A healthy
// server can be in that state, if the monitoring port was added to its configuration file after it started.
func (h *healthcheck) checkLocalServer(ctx context.Context, p *program) error {
	o, err := p.runningServerOptions(h.procDir)
	if err != nil {
		// Ignore the nats CLI's selected context. It may point to another server, which would pass the check even if
		// the local server is down.
		if h.connect.server != "" || h.connect.context != "" {
			fmt.Fprintln(p.stderr, "checking the server that the environment names")
			return h.ping(ctx, p.stdout)
		}
		o = &conf.Options{HTTPPort: h.port}
		o.SetDefaults()
	}
	h.url = localHealthzURL(o)
	if h.url != "" {
		h.localServer = true
		err := h.checkHealthz(ctx, p.stdout)
		var dial *net.OpError
		if !errors.As(err, &dial) || dial.Op != "dial" {
			return err
		}
	}
	if err := checkClientPort(ctx, o); err != nil {
		return remedy.With(fmt.Errorf("unhealthy: %w", err), "is a server running here? Use --url or --server for another place")
	}
	fmt.Fprintln(p.stdout, "ok")
	return nil
}

// checkHealthz sends a GET request to the health endpoint, and returns an error unless the status is 200.
func (h *healthcheck) checkHealthz(ctx context.Context, out io.Writer) error {
	target, err := h.healthzURL()
	if err != nil {
		return err
	}
	client, err := h.newHTTPClient()
	if err != nil {
		return err
	}
	defer client.CloseIdleConnections()
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, target, nil)
	if err != nil {
		return fmt.Errorf("url %q: %w", target, err)
	}
	resp, err := client.Do(req)
	if _, ok := errors.AsType[*tls.CertificateVerificationError](err); ok {
		return remedy.With(fmt.Errorf("unhealthy: %w", err), unknownAuthorityAdvice)
	}
	if err != nil {
		return remedy.With(fmt.Errorf("unhealthy: %w", err), "is monitoring on? the server needs -m %d or http_port in its configuration", h.port)
	}
	defer resp.Body.Close()
	const bodyLimit = 4096 // a /healthz response is a single line
	body, err := io.ReadAll(io.LimitReader(resp.Body, bodyLimit))
	if err != nil {
		return fmt.Errorf("unhealthy: read response from %q: %w", target, err)
	}
	if resp.StatusCode != http.StatusOK {
		return fmt.Errorf("unhealthy: %q responded with %s: %s", target, resp.Status, collapseWhitespace(string(body)))
	}
	fmt.Fprintln(out, "ok")
	return nil
}

// healthzURL returns the URL of the health endpoint.
func (h *healthcheck) healthzURL() (string, error) {
	if h.url == "" {
		return fmt.Sprintf("http://127.0.0.1:%d/healthz", h.port), nil
	}
	s := h.url
	if !strings.Contains(s, "://") {
		s = "http://" + s
	}
	u, err := url.Parse(s)
	isHTTP := err == nil && (u.Scheme == "http" || u.Scheme == "https")
	if !isHTTP || u.Host == "" {
		return "", remedy.With(fmt.Errorf("invalid url %q", h.url), "it looks like http://127.0.0.1:8222/healthz")
	}
	if strings.Trim(u.Path, "/") == "" {
		u.Path = "/healthz"
	}
	return u.String(), nil
}

func (h *healthcheck) newHTTPClient() (*http.Client, error) {
	config := &tls.Config{MinVersion: tls.VersionTLS12, InsecureSkipVerify: h.localServer}
	if h.connect.tlsCA != "" {
		roots, err := readCAFile(h.connect.tlsCA)
		if err != nil {
			return nil, err
		}
		config.RootCAs = roots
	}
	return &http.Client{Transport: &http.Transport{TLSClientConfig: config}}, nil
}

// ping connects as a client and sends a PING.
func (h *healthcheck) ping(ctx context.Context, out io.Writer) error {
	nc, err := h.connect.connect("midge healthcheck", h.timeout)
	if err != nil {
		return fmt.Errorf("unhealthy: %w", err)
	}
	defer nc.Close()
	if err := nc.FlushWithContext(ctx); err != nil {
		if errors.Is(err, context.DeadlineExceeded) {
			err = fmt.Errorf("no PONG within %v", h.timeout)
		}
		return fmt.Errorf("unhealthy: %q: %w", withoutPassword(h.connect.server), err)
	}
	fmt.Fprintln(out, "ok")
	return nil
}
