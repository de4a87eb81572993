package main

import (
	"fmt"
	"strings"
)

// helpIntro is the beginning of the help text. The word "Usage" must appear in its first line and nowhere else.
// [C-11]
const helpIntro = `
Usage: %[1]s [options]

A NATS server that can show the path of any message: through accounts,
mappings, clusters, gateways, leafnodes and streams, to every receiver.

    %[1]s                            a server on port 4222, nothing to configure
    %[1]s -js -m 8222                the same with JetStream and monitoring
    %[1]s -c midge.conf              everything from a file, reloaded on SIGHUP
    %[1]s demo                       see a small shop, and find its slow service
    %[1]s trace orders.new '{"n":1}' where would this message go? (any NATS system)

When something is wrong:
    %[1]s flows                      who talks to whom, and what needs attention?
    %[1]s find o-4711                what became of the message with this id?
    %[1]s failed                     which messages were given up? (retry repeats them)
    %[1]s explain --all-streams      which consumers are stuck, and why?
    %[1]s explain news --as alice    which rule stops this user's message?
    %[1]s trace watch 'orders.>'     where do the real messages go right now?

Commands (%[1]s <command> --help):
`

const helpEnvironment = `
Environment:
    Every server option can be set by a variable: MIDGE_ and its long name in
    capitals, as in MIDGE_PORT=4223, MIDGE_CONFIG=/etc/midge.conf,
    MIDGE_JETSTREAM=true, MIDGE_VV=true. Options on the command line override
    variables, and variables override the configuration file.

Signals:
    HUP reloads the configuration, USR1 reopens the log file, USR2 enters lame duck
    mode, TERM and INT stop the server. The same with -signal reload and so on.

Reporting a bug:
    Include the output of "midge version --build": midge's own version, which is
    also in /varz, /metrics and the log. --version shows that of the NATS protocol.
`

const helpTLS = `
TLS configuration is specified in the tls section of a configuration file:

e.g.

    tls {
        cert_file: "./certs/server-cert.pem"
        key_file:  "./certs/server-key.pem"
        ca_file:   "./certs/ca.pem"
        verify:    true

        cipher_suites: [
            "TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256",
            "TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256"
        ]
    }

or on the command line:

    %[1]s --tls --tlscert server-cert.pem --tlskey server-key.pem
    %[1]s --tlsverify --tlscert server-cert.pem --tlskey server-key.pem --tlscacert ca.pem

Check it with: %[1]s check -c FILE
`

// printUsage prints the help text for the server: its commands, flags and environment variables.
func (p *program) printUsage() {
	fmt.Fprintf(p.stdout, helpIntro, p.name)
	root := p.rootCommand()
	root.InitDefaultCompletionCmd()
	for _, c := range root.Commands() {
		fmt.Fprintf(p.stdout, "    %-32s %s\n", c.Name(), c.Short)
	}
	for _, g := range serverFlags {
		fmt.Fprintf(p.stdout, "\n%s:\n", g.title)
		for _, f := range g.flags {
			fmt.Fprint(p.stdout, f.usageLine())
		}
	}
	fmt.Fprint(p.stdout, helpEnvironment)
}

// usageLine returns the help entry for one flag. A long description is wrapped within the description column.
func (f serverFlag) usageLine() string {
	const column, width = 37, 100
	text := f.help
	if f.defaultValue != "" {
		text += " (default: " + f.defaultValue + ")"
	}
	left := "    " + f.dashedNames()
	if len(left) >= column {
		left += "\n" + strings.Repeat(" ", column)
	} else {
		left += strings.Repeat(" ", column-len(left))
	}
	var b strings.Builder
	b.WriteString(left)
	at := column
	for i, word := range strings.Fields(text) {
		if i > 0 && at+1+len(word) > width {
			b.WriteString("\n" + strings.Repeat(" ", column))
			at = column
		} else if i > 0 {
			b.WriteString(" ")
			at++
		}
		b.WriteString(word)
		at += len(word)
	}
	return b.String() + "\n"
}

// dashedNames returns the flag's names with their dashes, short names first, for the help text.
func (f serverFlag) dashedNames() string {
	var short, long []string
	for _, n := range f.names {
		if len(n) <= 2 || n == "DVV" {
			short = append(short, "-"+n)
		} else {
			long = append(long, "--"+n)
		}
	}
	s := strings.Join(append(short, long...), ", ")
	if len(short) == 0 {
		s = "    " + s
	}
	if f.arg != "" {
		s += " <" + f.arg + ">"
	}
	return s
}

// printVersion prints the nats-server version that midge is compatible with, not midge's own release. It uses
// nats-server's format, because scripts depend on that format.
func (p *program) printVersion() {
	fmt.Fprintf(p.stdout, "%s: v%s\n", p.name, version)
}
