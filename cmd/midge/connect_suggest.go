package main

import (
	"os"
	"slices"
	"strings"

	"github.com/midge-nats/midge/internal/base/shell"
)

// The connection flags that say where and how to connect, and those that belong to a user and its account.
var (
	serverFlagNames = []string{"server", "context", "no-context", "tls", "tlsfirst", "tlsca", "tlscacert", "tlscert", "tlskey"}
	userFlagNames   = []string{"user", "password", "token", "creds", "nkey", "jwt", "seed", "inbox-prefix", "js-domain", "js-api-prefix"}
)

// repeatFlags returns the connection flags of the command line, each after a space, for a command that the output
// suggests. Secrets are replaced by placeholders.
func (c *connectFlags) repeatFlags() string {
	return c.formatFlags(slices.Concat(serverFlagNames, userFlagNames), true)
}

// repeatServerFlags is repeatFlags for a command that needs another user, such as one of the system account.
func (c *connectFlags) repeatServerFlags() string { return c.formatFlags(serverFlagNames, false) }

func (c *connectFlags) formatFlags(names []string, isSameUser bool) string {
	var b strings.Builder
	for _, name := range names {
		if c.flags == nil || !c.flags.Changed(name) {
			continue
		}
		f := c.flags.Lookup(name)
		value := f.Value.String()
		switch {
		case f.Value.Type() == "bool":
			if value == "true" {
				b.WriteString(" --" + name)
			}
			continue
		case name == "server":
			value = hideURLCredentials(value, isSameUser)
		case name == "user" && c.password == "": // it may be a token
			value = "USER"
		case name == "password", name == "token":
			value = strings.ToUpper(name)
		case name == "jwt", name == "seed":
			if _, err := os.Stat(value); err != nil { // the secret itself, not its file
				value = strings.ToUpper(name)
			}
		}
		b.WriteString(" --" + name + " " + shell.Quote(value))
	}
	return b.String()
}

// hideURLCredentials removes the credentials from a list of URLs. If hasPlaceholder is set, it marks where they were.
func hideURLCredentials(urls string, hasPlaceholder bool) string {
	list := strings.Split(urls, ",")
	if last := strings.LastIndexByte(urls, '@'); last >= 0 && strings.Count(urls[:last], ",") >= strings.Count(urls, "@") {
		return "URL" // a comma may be part of a password
	}
	for i, u := range list {
		list[i] = withoutPassword(u)
		if hasPlaceholder && list[i] != u {
			scheme, host, ok := strings.Cut(list[i], "://")
			if !ok {
				scheme, host = "nats", scheme
			}
			list[i] = scheme + "://USER:PASSWORD@" + host
		}
	}
	return strings.Join(list, ",")
}
