package main

import (
	"errors"
	"fmt"
	"strconv"
	"strings"
)

// flagKind is the type of a server flag's value. Only a boolFlag may be given without a value. [C-11]
type flagKind int

const (
	boolFlag flagKind = iota
	intFlag
	textFlag
)

// serverFlag describes one command-line flag of the server. The table serverFlags is the only list of these flags:
// parsing, help, the man page, shell completion and the environment variables are all derived from it.
type serverFlag struct {
	names        []string // without dashes; the first name is the canonical one
	kind         flagKind
	arg          string // placeholder for the value in the help text
	help         string
	defaultValue string // default value as the help text shows it; not used in parsing
	// isAction marks a flag that does something other than run a server, such as --version. Such a flag has no
	// environment variable.
	isAction bool
}

// flagGroup is a set of server flags that the help text lists under one heading.
type flagGroup struct {
	title string
	flags []serverFlag
}

var serverFlags = []flagGroup{
	{"Server Options", []serverFlag{
		{names: []string{"addr", "a", "net"}, kind: textFlag, arg: "host", help: "Bind to host address", defaultValue: "0.0.0.0"},
		{names: []string{"port", "p"}, kind: intFlag, arg: "port", help: "Use port for clients, -1 for a random one", defaultValue: "4222"},
		{names: []string{"name", "n", "server_name"}, kind: textFlag, arg: "name", help: "Server name", defaultValue: "auto"},
		{names: []string{"pid", "P"}, kind: textFlag, arg: "file", help: "File to store the process id in"},
		{names: []string{"http_port", "m"}, kind: intFlag, arg: "port", help: "Use port for http monitoring and /metrics"},
		{names: []string{"https_port", "ms"}, kind: intFlag, arg: "port", help: "Use port for https monitoring"},
		{names: []string{"config", "c"}, kind: textFlag, arg: "file", help: "Configuration file"},
		{names: []string{"t"}, kind: boolFlag, help: "Test whether a server would start with the configuration, and exit (see also: check)", isAction: true},
		{names: []string{"test_reload"}, kind: textFlag, arg: "file", isAction: true,
			help: "With -t, test whether a server that runs with the file of -c could reload this one instead; exit status 3 if it needs a restart"},
		{names: []string{"signal", "sl"}, kind: textFlag, arg: "signal[=pid]", isAction: true,
			help: "Send ldm, stop, quit, term, reopen or reload to a running server; pid is a process id, a pid file, or either with a * at its end"},
		{names: []string{"wait"}, kind: boolFlag, isAction: true,
			help: "With --signal reload, wait for the result; exit status 1 if the server refuses the configuration. Needs the server's user and TMPDIR"},
		{names: []string{"client_advertise"}, kind: textFlag, arg: "address", help: "Client address to advertise to other servers"},
		{names: []string{"ports_file_dir"}, kind: textFlag, arg: "dir", help: "Write <executable>_<pid>.ports with the ports in use to this directory"},
		{names: []string{"ready-json"}, kind: boolFlag, help: "Print one line of JSON with all addresses to stdout once the server is ready"},
	}},
	{"Logging Options", []serverFlag{
		{names: []string{"log", "l"}, kind: textFlag, arg: "file", help: "File to redirect log output to"},
		{names: []string{"log-json"}, kind: boolFlag, help: "Log one object of JSON per line"},
		{names: []string{"logtime", "T"}, kind: boolFlag, help: "Timestamp log entries", defaultValue: "true"},
		{names: []string{"logtime_utc"}, kind: boolFlag, help: "Timestamps in UTC instead of local time"},
		{names: []string{"syslog", "s"}, kind: boolFlag, help: "Log to syslog"},
		{names: []string{"remote_syslog", "r"}, kind: textFlag, arg: "addr", help: "Syslog server address (udp://localhost:514)"},
		{names: []string{"debug", "D"}, kind: boolFlag, help: "Enable debugging output"},
		{names: []string{"trace", "V"}, kind: boolFlag, help: "Log the raw protocol"},
		{names: []string{"VV"}, kind: boolFlag, help: "Log the raw protocol, system account as well"},
		{names: []string{"DV"}, kind: boolFlag, help: "Debug and trace"},
		{names: []string{"DVV"}, kind: boolFlag, help: "Debug and trace, system account as well"},
		{names: []string{"log_size_limit"}, kind: intFlag, arg: "bytes", help: "Rotate the log file at this size"},
		{names: []string{"max_traced_msg_len"}, kind: intFlag, arg: "bytes", help: "Show no more of a traced message", defaultValue: "unlimited"},
	}},
	{"JetStream Options", []serverFlag{
		{names: []string{"jetstream", "js"}, kind: boolFlag, help: "Enable JetStream functionality"},
		{
			names: []string{"dev"}, kind: boolFlag,
			help: "JetStream for development: synced every 2m, fast on any disk; watches and explain need no user on loopback; " +
				"with -m also the live page at /ui/",
		},
		{names: []string{"store_dir", "sd"}, kind: textFlag, arg: "dir", help: "Set the storage directory"},
	}},
	{"Authorization Options", []serverFlag{
		{names: []string{"user"}, kind: textFlag, arg: "user", help: "User required for connections"},
		{names: []string{"pass"}, kind: textFlag, arg: "password", help: "Password required for connections"},
		{names: []string{"auth"}, kind: textFlag, arg: "token", help: "Authorization token required for connections"},
	}},
	{"TLS Options", []serverFlag{
		{names: []string{"tls"}, kind: boolFlag, help: "Enable TLS, do not verify clients"},
		{names: []string{"tlscert"}, kind: textFlag, arg: "file", help: "Server certificate file"},
		{names: []string{"tlskey"}, kind: textFlag, arg: "file", help: "Private key for the server certificate"},
		{names: []string{"tlsverify"}, kind: boolFlag, help: "Enable TLS, verify client certificates"},
		{names: []string{"tlscacert"}, kind: textFlag, arg: "file", help: "Client certificate authority for verification"},
	}},
	{"Cluster Options", []serverFlag{
		{names: []string{"routes"}, kind: textFlag, arg: "url,...", help: "Routes to solicit and connect"},
		{names: []string{"cluster"}, kind: textFlag, arg: "url", help: "Cluster URL to listen on for routes"},
		{names: []string{"cluster_name"}, kind: textFlag, arg: "name", help: "Cluster name", defaultValue: "generated"},
		{names: []string{"no_advertise"}, kind: boolFlag, help: "Do not advertise known cluster information to clients"},
		{names: []string{"cluster_advertise"}, kind: textFlag, arg: "address", help: "Cluster address to advertise to other servers"},
		{names: []string{"connect_retries"}, kind: intFlag, arg: "number", help: "Number of connect retries for implicit routes"},
		{names: []string{"cluster_listen"}, kind: textFlag, arg: "url", help: "Cluster URL from which members can solicit routes"},
	}},
	{"Profiling Options", []serverFlag{
		{names: []string{"profile"}, kind: intFlag, arg: "port", help: "Profiling HTTP port"},
	}},
	{"Common Options", []serverFlag{
		{names: []string{"help", "h"}, kind: boolFlag, help: "Show this message", isAction: true},
		{names: []string{"version", "v"}, kind: boolFlag, help: "Show version", isAction: true},
		{names: []string{"help_tls"}, kind: boolFlag, help: "Show how to configure TLS", isAction: true},
	}},
}

// flagNamed looks up a server flag by any of its names.
func flagNamed(name string) (serverFlag, bool) {
	for _, g := range serverFlags {
		for _, f := range g.flags {
			for _, n := range f.names {
				if n == name {
					return f, true
				}
			}
		}
	}
	return serverFlag{}, false
}

// envName returns the name of the environment variable that can be set instead of the flag.
func (f serverFlag) envName() string {
	return "MIDGE_" + strings.ToUpper(strings.ReplaceAll(f.names[0], "-", "_"))
}

var (
	errValueSyntax = errors.New("parse error")
	errValueRange  = errors.New("value out of range")
)

// check returns an error if v is not a valid value for f. The error texts match those of Go's flag package, which
// nats-server uses. [C-11]
func (f serverFlag) check(v string) error {
	var err error
	switch f.kind {
	case boolFlag:
		_, err = strconv.ParseBool(v)
	case intFlag:
		_, err = strconv.ParseInt(v, 0, strconv.IntSize)
	}
	switch {
	case err == nil:
		return nil
	case errors.Is(err, strconv.ErrRange):
		return errValueRange
	}
	return errValueSyntax
}

// flagValues maps the canonical name of each flag that was given to its value. All values have been validated by
// serverFlag.check.
type flagValues map[string]string

// text returns a flag's value and whether it was given.
func (v flagValues) text(name string) (string, bool) {
	s, ok := v[name]
	return s, ok
}

// number returns the value of an intFlag and whether the flag was given.
func (v flagValues) number(name string) (int, bool) {
	s, ok := v[name]
	n, err := strconv.ParseInt(s, 0, strconv.IntSize)
	return int(n), ok && err == nil
}

// boolean returns the value of a boolFlag and whether the flag was given.
func (v flagValues) boolean(name string) (value, given bool) {
	s, ok := v[name]
	b, err := strconv.ParseBool(s)
	return b, ok && err == nil
}

// isTrue reports whether a boolFlag was given as true.
func (v flagValues) isTrue(name string) bool {
	b, ok := v.boolean(name)
	return ok && b
}

// addEnvironment adds to v each flag that is set by an environment variable but not on the command line. Command-line
// flags thus override variables, and variables override the configuration file.
//
// A variable for a numeric flag is ignored if its value is a URL, because Kubernetes sets such variables in every
// container. For example, a Kubernetes service called "midge-http" results in MIDGE_HTTP_PORT=tcp://10.0.0.1:8222.
func (v flagValues) addEnvironment(getenv func(string) string) error {
	for _, g := range serverFlags {
		for _, f := range g.flags {
			if _, given := v[f.names[0]]; given || f.isAction {
				continue
			}
			s := getenv(f.envName())
			if s == "" {
				continue
			}
			if f.kind == intFlag && strings.Contains(s, "://") {
				continue // a service address injected by Kubernetes
			}
			if err := f.check(s); err != nil {
				return fmt.Errorf("environment variable %s: invalid value %q: %w", f.envName(), s, err)
			}
			v[f.names[0]] = s
		}
	}
	return nil
}
