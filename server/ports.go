package server

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"time"

	"github.com/midge-nats/midge/internal/base/atomicfile"
	"github.com/midge-nats/midge/internal/base/netx"
)

// Ports lists the URLs of a server's listeners by protocol. The ports file contains this struct as JSON. [C-13]
type Ports struct {
	Nats       []string `json:"nats,omitempty"` // the listener for clients
	Monitoring []string `json:"monitoring,omitempty"`
	Cluster    []string `json:"cluster,omitempty"`
	Profile    []string `json:"profile,omitempty"` // the pprof listener
	WebSocket  []string `json:"websocket,omitempty"`
	LeafNodes  []string `json:"leafnodes,omitempty"`
	MQTT       []string `json:"mqtt,omitempty"`
}

// PortsInfo waits up to maxWait for the server to become ready, and returns the URLs of its listeners. It returns nil
// if the server is not ready in time.
func (s *Server) PortsInfo(maxWait time.Duration) *Ports {
	if !s.ReadyForConnections(maxWait) {
		return nil
	}
	p := s.openPorts()
	return &p
}

// openPorts returns the URLs of the listeners that are open.
func (s *Server) openPorts() Ports {
	opts := s.getOpts()
	s.mu.Lock()
	defer s.mu.Unlock()
	var p Ports
	scheme := "nats"
	if opts.TLSConfig != nil {
		scheme = "tls"
	}
	p.Nats = listenURLs(scheme, opts.Host, s.clientListener)
	p.Cluster = listenURLs("nats", opts.Cluster.Host, s.clusterListener())
	p.LeafNodes = listenURLs("nats", opts.LeafNode.Host, s.leafListener())
	if s.webSocket != nil {
		p.WebSocket = listenURLs(webSocketScheme(opts), opts.Websocket.Host, s.webSocket.listener)
	}
	if s.mqtt != nil {
		p.MQTT = listenURLs(mqttScheme(opts), opts.MQTT.Host, s.mqtt.listener)
	}
	if s.http != nil {
		p.Monitoring = listenURLs(s.http.scheme, s.http.host, s.http.listener)
	}
	if s.profile != nil {
		p.Profile = listenURLs(s.profile.scheme, s.profile.host, s.profile.listener)
	}
	return p
}

// listenURLs returns the URLs of a listener. A wildcard host is expanded to all addresses of the machine.
func listenURLs(scheme, host string, l net.Listener) []string {
	port, ok := addrPort(l)
	if !ok {
		return nil
	}
	hosts := []string{host}
	if netx.IsWildcard(host) {
		hosts = netx.ExpandWildcardHost(host)
	}
	var urls []string
	for _, h := range hosts {
		urls = append(urls, scheme+"://"+netx.JoinHostPort(h, port))
	}
	return urls
}

// portsFile returns the name of this process's ports file in a directory.
func portsFile(dir string) string {
	return filepath.Join(dir, fmt.Sprintf("%s_%s.ports", filepath.Base(os.Args[0]), pid()))
}

// writePortsFile writes the ports file under a temporary name and then renames it, so that readers never see a
// partial file. It overwrites an existing file of the same name only if that file is a ports file.
func (s *Server) writePortsFile(opts *Options) error {
	if opts.PortsFileDir == "" {
		return nil
	}
	text, err := json.Marshal(s.openPorts())
	if err != nil {
		return fmt.Errorf("ports file: %w", err)
	}
	name := portsFile(opts.PortsFileDir)
	if old, err := os.ReadFile(name); err == nil && !isPortsFile(old) {
		return fmt.Errorf("ports file: %s exists and is not a ports file: move it away", name)
	}
	err = atomicfile.Replace(name, filepath.Base(name)+".*.tmp", 0o644, func(w io.Writer) error {
		_, err := w.Write(text)
		return err
	})
	if err != nil {
		return fmt.Errorf("ports file: %w", err)
	}
	s.portsFileContent.Store(&text)
	return nil
}

// isPortsFile reports whether text is the content of a ports file.
func isPortsFile(text []byte) bool {
	d := json.NewDecoder(bytes.NewReader(text))
	d.DisallowUnknownFields()
	return len(text) == 0 || d.Decode(new(Ports)) == nil
}

// removePortsFile removes the ports file, unless another process has overwritten it. That can happen because the file
// is named after the process id, and processes in different containers often have the same id.
func (s *Server) removePortsFile(dir string) {
	written := s.portsFileContent.Load()
	if dir == "" || written == nil {
		return
	}
	name := portsFile(dir)
	text, err := os.ReadFile(name)
	if err == nil && bytes.Equal(text, *written) {
		err = os.Remove(name)
	}
	if err != nil && !os.IsNotExist(err) {
		s.log.Errorf("Remove ports file: %v", err)
	}
}

func pid() string { return strconv.Itoa(os.Getpid()) }
