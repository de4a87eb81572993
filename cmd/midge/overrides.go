package main

import (
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/url"
	"strings"
	"time"

	"github.com/midge-nats/midge/conf"
	"github.com/midge-nats/midge/internal/base/textfile"
)

// override applies the flags on top of the options from the configuration file. It runs at startup and at every
// reload. [C-10]
func (v flagValues) override(o *conf.Options) error {
	v.overrideSimpleOptions(o)
	v.overrideLogLevels(o)
	if err := v.overrideCluster(o); err != nil {
		return err
	}
	return v.overrideTLS(o)
}

// devSyncInterval is how often JetStream syncs to disk when the server runs with --dev. A power failure may then lose
// the messages acknowledged since the last sync. nats-server takes the same risk by default. [J-62]
const devSyncInterval = 2 * time.Minute

// isLoopback reports whether a is a TCP address on the loopback interface.
func isLoopback(a net.Addr) bool {
	tcp, ok := a.(*net.TCPAddr)
	return ok && tcp.IP.IsLoopback()
}

// overrideSimpleOptions applies the flags that set one option each.
func (v flagValues) overrideSimpleOptions(o *conf.Options) {
	for name, to := range map[string]*string{
		"addr": &o.Host, "name": &o.ServerName, "pid": &o.PidFile, "client_advertise": &o.ClientAdvertise,
		"ports_file_dir": &o.PortsFileDir, "log": &o.LogFile, "remote_syslog": &o.RemoteSyslog, "store_dir": &o.StoreDir,
		"user": &o.Username, "pass": &o.Password, "auth": &o.Authorization,
		"cluster_name": &o.Cluster.Name, "cluster_advertise": &o.Cluster.Advertise,
	} {
		if s, ok := v.text(name); ok {
			*to = s
		}
	}
	for name, to := range map[string]*int{
		"port": &o.Port, "http_port": &o.HTTPPort, "https_port": &o.HTTPSPort, "max_traced_msg_len": &o.MaxTracedMsgLen,
		"connect_retries": &o.Cluster.ConnectRetries, "profile": &o.ProfPort,
	} {
		if n, ok := v.number(name); ok {
			*to = n
		}
	}
	for name, to := range map[string]*bool{
		"logtime": &o.Logtime, "logtime_utc": &o.LogtimeUTC, "syslog": &o.Syslog, "debug": &o.Debug, "trace": &o.Trace,
		"log-json": &o.LogJSON, "jetstream": &o.JetStream, "no_advertise": &o.Cluster.NoAdvertise,
	} {
		if b, ok := v.boolean(name); ok {
			*to = b
		}
	}
	if b, ok := v.boolean("dev"); ok && b {
		o.JetStream, o.UI = true, true
		o.IsLocalClient = func(nc net.Conn) bool { return isLoopback(nc.RemoteAddr()) }
		if !o.SyncAlways && o.SyncInterval == 0 {
			o.SyncInterval = devSyncInterval
		}
	}
	if n, ok := v.number("log_size_limit"); ok {
		o.LogSizeLimit = int64(n)
	}
}

// overrideLogLevels applies -VV, -DV and -DVV, each of which sets several logging options at once.
func (v flagValues) overrideLogLevels(o *conf.Options) {
	if b, ok := v.boolean("VV"); ok {
		o.Trace, o.TraceVerbose = b, b
	}
	if b, ok := v.boolean("DV"); ok {
		o.Debug, o.Trace = b, b
	}
	if b, ok := v.boolean("DVV"); ok {
		o.Debug = b
		o.Trace = b
		o.TraceVerbose = b
	}
}

// overrideCluster applies -cluster, -cluster_listen and -routes.
func (v flagValues) overrideCluster(o *conf.Options) error {
	for _, name := range []string{"cluster", "cluster_listen"} {
		if s, ok := v.text(name); ok && s != "" {
			if err := o.Cluster.Listen(s); err != nil {
				return fmt.Errorf("--%s: %w", name, err)
			}
		}
	}
	s, ok := v.text("routes")
	if !ok {
		return nil
	}
	routes, err := parseRouteURLs(s)
	if err != nil {
		return err
	}
	o.Routes, o.RoutesStr = routes, s
	if len(routes) > 0 && o.Cluster.Port == 0 {
		return errors.New("solicited routes require cluster capabilities, e.g. --cluster")
	}
	return nil
}

// parseRouteURLs parses the comma-separated URLs of the --routes flag.
func parseRouteURLs(s string) ([]*url.URL, error) {
	var list []*url.URL
	for i, one := range strings.Split(s, ",") {
		one = strings.TrimSpace(one)
		if one == "" {
			continue
		}
		u, err := url.Parse(one)
		if err != nil || u.Host == "" {
			return nil, fmt.Errorf("--routes: number %d of the list is no url, it looks like nats://host:6222", i+1)
		}
		list = append(list, u)
	}
	return list, nil
}

// overrideTLS applies the -tls flags. Enabling TLS requires a certificate, from either the flags or the configuration
// file.
func (v flagValues) overrideTLS(o *conf.Options) error {
	given := false
	for name, to := range map[string]*string{"tlscert": &o.TLSCert, "tlskey": &o.TLSKey, "tlscacert": &o.TLSCaCert} {
		if s, ok := v.text(name); ok {
			*to, given = s, true
		}
	}
	for name, to := range map[string]*bool{"tls": &o.TLS, "tlsverify": &o.TLSVerify} {
		if b, ok := v.boolean(name); ok {
			*to, given = b, given || b
		}
	}
	if b, ok := v.boolean("tls"); ok && !b {
		o.TLSConfig = nil
		o.TLSBlock = nil
		o.TLSCert = ""
		o.TLSKey = ""
		o.TLSCaCert = ""
		o.TLSVerify = false
		o.TLSMap = false
		o.TLSHandshakeFirst = false
		return nil
	}
	if !given {
		return nil
	}
	config, err := buildTLSConfigFromFlags(o)
	if err != nil {
		return err
	}
	o.TLS, o.TLSConfig = true, config
	return nil
}

// buildTLSConfigFromFlags returns the TLS configuration that results from applying the -tls flags to the tls block of
// the configuration file. The block's other settings, such as pinned certificates and min_version, are kept.
func buildTLSConfigFromFlags(o *conf.Options) (config *tls.Config, err error) {
	config = o.TLSConfig.Clone()
	if config == nil {
		config = &tls.Config{MinVersion: tls.VersionTLS12}
	}
	b := o.TLSBlock
	usesBlockFiles := b != nil && b.CertFile == o.TLSCert && b.KeyFile == o.TLSKey
	if !usesBlockFiles || len(config.Certificates) == 0 {
		config.Certificates, err = loadFlagCertificate(o)
		if err != nil {
			return nil, err
		}
	}
	switch {
	case o.TLSVerify:
		config.ClientAuth = tls.RequireAndVerifyClientCert
	case b == nil || !b.VerifyOptional:
		config.ClientAuth = tls.NoClientCert
	}
	if o.TLSCaCert != "" {
		config.ClientCAs, err = readCAFile(o.TLSCaCert)
		if err != nil {
			return nil, err
		}
	}
	return config, nil
}

// loadFlagCertificate loads the certificate and key named by -tlscert and -tlskey. The errors for a missing certificate
// or key have the same text as in nats-server.
func loadFlagCertificate(o *conf.Options) ([]tls.Certificate, error) {
	if o.TLSCert == "" {
		return nil, errors.New("TLS Server certificate must be present and valid")
	}
	if o.TLSKey == "" {
		return nil, errors.New("TLS Server private key must be present and valid")
	}
	cert, err := textfile.LoadKeyPair(o.TLSCert, o.TLSKey)
	if err != nil {
		return nil, fmt.Errorf("error parsing X509 certificate/key pair: %w", err)
	}
	return []tls.Certificate{cert}, nil
}
