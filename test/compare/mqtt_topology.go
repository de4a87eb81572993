package main

import (
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"time"
)

// mosquittoName is Mosquitto's name in the results.
const mosquittoName = "mosquitto"

// mosquittoConfig takes the port, the host and a directory. Mosquitto keeps sessions and messages in memory, and saves
// them only every half hour. Its queues get no limit, because it drops the messages beyond one. The user counts only if
// root starts it.
const mosquittoConfig = `listener %s %s
allow_anonymous true
set_tcp_nodelay true
max_inflight_messages 1024
max_queued_messages 0
persistence true
persistence_location %s/
connection_messages false
user root
`

// findMosquitto looks for Mosquitto on the path, and where Debian installs it.
func findMosquitto() (serverBinary, error) {
	path, err := exec.LookPath(mosquittoName)
	if err != nil {
		path, err = exec.LookPath("/usr/sbin/" + mosquittoName)
		if err != nil {
			return serverBinary{}, errors.New("it is not installed")
		}
	}
	help, err := exec.Command(path, "-h").Output() // some versions exit with an error after their help
	version := regexp.MustCompile(`mosquitto version (\S+)`).FindSubmatch(help)
	if version == nil {
		return serverBinary{}, errors.Join(fmt.Errorf("%s does not print its version", path), err)
	}
	return serverBinary{mosquittoName, path, "Mosquitto " + string(version[1])}, nil
}

func (e *benchEnv) addMosquitto(addr string) error {
	s := &server{name: "A", mqttAddr: addr, binary: e.binary.path, basePath: filepath.Join(e.dir, "A")}
	host, port, _ := strings.Cut(addr, ":")
	if err := os.WriteFile(s.basePath+".conf", fmt.Appendf(nil, mosquittoConfig, port, host, e.dir), 0o600); err != nil {
		return err
	}
	e.servers = []*server{s}
	e.entryServer = s
	e.exitServer = s
	return s.start(e.ctx)
}

// oneMQTTServer is one server with MQTT and JetStream, or Mosquitto.
func oneMQTTServer(sync syncInterval) topology {
	return func(e *benchEnv) error {
		addrs, err := freeAddrs(1)
		if err != nil {
			return err
		}
		if e.binary.name == mosquittoName {
			err = e.addMosquitto(addrs[0])
		} else {
			err = e.addSingleServer(e.mqttConfig("A", addrs[0], sync))
		}
		if err != nil {
			return err
		}
		return e.awaitMQTT(addrs)
	}
}

// mqttCluster is a cluster of three servers with MQTT and JetStream.
func mqttCluster(sync syncInterval) topology {
	return func(e *benchEnv) error {
		addrs, err := freeAddrs(3)
		if err != nil {
			return err
		}
		if err := e.addCluster(func(i int, name string) string { return e.mqttConfig(name, addrs[i], sync) }); err != nil {
			return err
		}
		return e.awaitMQTT(addrs)
	}
}

// mqttConfig returns the configuration of MQTT and JetStream. By default, nats-server stops at 1,000 subscriptions of
// QoS 1, and refuses a device for which JetStream needs more than 5 s. That must show as latency, and not fail the
// round.
func (e *benchEnv) mqttConfig(server, addr string, sync syncInterval) string {
	var limits []string
	timeout := ""
	if e.binary.hasSyncInterval() {
		limits = []string{"limits { default_max_consumers: 10000000 }"}
		timeout = fmt.Sprintf(", js_api_timeout: %q", stallTimeout)
	}
	return fmt.Sprintf("mqtt { listen: %s%s }\n%s", addr, timeout, e.jetStreamConfig(server, sync, limits...))
}

// awaitMQTT gives the servers their MQTT addresses, and waits until each has stored a session. The streams then exist.
func (e *benchEnv) awaitMQTT(addrs []string) error {
	e.closers = append(e.closers, e.closeDevices)
	for i, s := range e.servers {
		s.mqttAddr = addrs[i]
		if err := retry(e.ctx, 20*time.Millisecond, func() error {
			_, err := e.connectSubscriber(s, "first-"+s.name, persistentSession, "first", 1)
			return err
		}); err != nil {
			return err
		}
	}
	return nil
}

// checkListening returns an error unless the server accepts connections.
func (s *server) checkListening() error {
	var c net.Conn
	var err error
	if s.addr == "" { // Mosquitto
		c, err = net.DialTimeout("tcp", s.mqttAddr, stallTimeout)
	} else {
		c, err = dial(s.addr, connectLine)
	}
	if err != nil {
		return err
	}
	return c.Close()
}
