package main

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"time"
)

// topology starts the servers of a workload, and chooses the servers for publishers and subscribers.
type topology func(*benchEnv) error

// syncInterval is a sync_interval setting. The defaults of midge and nats-server differ in durability, so both get the
// same explicit setting.
type syncInterval string

const (
	syncPeriodically syncInterval = `sync_interval: "2m"` // the default of nats-server
	syncAlways       syncInterval = "sync_interval: always"
	syncDefault      syncInterval = ""
)

func oneServer(e *benchEnv) error { return e.addSingleServer("") }

func (e *benchEnv) addSingleServer(config string) (err error) {
	e.entryServer, err = e.addServer("A", config)
	e.exitServer = e.entryServer
	return err
}

func oneJetStreamServer(sync syncInterval) topology {
	return func(e *benchEnv) error { return e.addSingleServer(e.jetStreamConfig("A", sync)) }
}

func (e *benchEnv) jetStreamConfig(server string, sync syncInterval, settings ...string) string {
	if sync == syncPeriodically && !e.binary.hasSyncInterval() {
		sync = syncDefault
	}
	return fmt.Sprintf("jetstream {\nstore_dir: %q\n%s\n}", filepath.Join(e.dir, server), strings.Join(append(settings, string(sync)), "\n"))
}

// jetStreamCluster is a cluster of three servers with JetStream.
func jetStreamCluster(sync syncInterval) topology {
	return func(e *benchEnv) error {
		return e.addCluster(func(_ int, name string) string { return e.jetStreamConfig(name, sync) })
	}
}

// addCluster starts a cluster of three servers. configOf returns the rest of a server's configuration, which must
// enable JetStream.
func (e *benchEnv) addCluster(configOf func(i int, name string) string, clusterSettings ...string) error {
	addrs, err := freeAddrs(6)
	if err != nil {
		return err
	}
	routes, monitors := addrs[:3], addrs[3:]
	for i, name := range []string{"A", "B", "C"} {
		config := fmt.Sprintf("http: %s\ncluster { name: C, listen: %s, routes: [nats://%s]\n%s }\n%s",
			monitors[i], routes[i], strings.Join(routes, ", nats://"), strings.Join(clusterSettings, "\n"), configOf(i, name))
		e.exitServer, err = e.addServer(name, config)
		if err != nil {
			return err
		}
		e.exitServer.monitorAddr = monitors[i]
	}
	e.entryServer = e.servers[0]
	return e.awaitMetaLeader()
}

// twoLinkedServers returns a topology of two linked servers with the configurations in and out. Publishers connect to
// the first server and subscribers to the second, which starts first. In the configurations, $IN and $OUT stand for the
// link addresses of the two servers.
func twoLinkedServers(in, out string) topology {
	return func(e *benchEnv) error {
		addrs, err := freeAddrs(2)
		if err != nil {
			return err
		}
		fill := strings.NewReplacer("$IN", addrs[0], "$OUT", addrs[1]).Replace
		e.exitServer, err = e.addServer("B", fill(out))
		if err != nil {
			return err
		}
		e.entryServer, err = e.addServer("A", fill(in))
		return err
	}
}

// twoRoutedServers returns a cluster of two servers, which both have the given configuration.
func twoRoutedServers(config string) topology {
	return twoLinkedServers(
		"cluster { name: C, listen: $IN, routes: [nats://$OUT] }\n"+config,
		"cluster { name: C, listen: $OUT }\n"+config)
}

const bothGateways = "gateways: [{name: GA, url: nats://$IN}, {name: GB, url: nats://$OUT}]"

var (
	route    = twoRoutedServers("")
	gateway  = twoLinkedServers("gateway { name: GA, listen: $IN, "+bothGateways+" }", "gateway { name: GB, listen: $OUT, "+bothGateways+" }")
	leafnode = twoLinkedServers("leafnodes { remotes: [{url: nats://$OUT}] }", "leafnodes { listen: $OUT }")
)

// tlsAndWebSocketServer is one server that offers TLS beside plain connections, and WebSocket.
func tlsAndWebSocketServer(e *benchEnv) error {
	addrs, err := freeAddrs(1)
	if err != nil {
		return err
	}
	if err := writeCertificate(e.certificateFile()); err != nil {
		return err
	}
	e.webSocketAddr = addrs[0]
	return e.addSingleServer(fmt.Sprintf("tls { cert_file: %[1]q, key_file: %[1]q }\nallow_non_tls: true\nwebsocket { listen: %s, no_tls: true }",
		e.certificateFile(), e.webSocketAddr))
}

func (e *benchEnv) certificateFile() string { return filepath.Join(e.dir, "server.pem") }

// writeCertificate writes a self-signed certificate for the loopback address, and its key.
func writeCertificate(file string) error {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return err
	}
	template := &x509.Certificate{NotAfter: time.Now().Add(time.Hour), IPAddresses: []net.IP{{127, 0, 0, 1}}}
	certificate, err := x509.CreateCertificate(rand.Reader, template, template, &key.PublicKey, key)
	if err != nil {
		return err
	}
	private, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		return err
	}
	text := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: certificate})
	text = append(text, pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: private})...)
	return os.WriteFile(file, text, 0o600)
}
