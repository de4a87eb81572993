package main

import (
	"strings"
	"testing"

	"github.com/spf13/pflag"
)

func TestSuggestionsRepeatConnectionFlags(t *testing.T) {
	for _, c := range []struct{ args, all, server string }{
		{"", "", ""},
		{"-s a:1 --user app --password secret --js-domain hub", " --server a:1 --user app --password PASSWORD --js-domain hub", " --server a:1"},
		{"-s tls://app:secret@a:1,secret@b", " --server 'tls://USER:PASSWORD@a:1,nats://USER:PASSWORD@b'", " --server 'tls://a:1,b'"},
		{"-s nats://app:sec,ret@a", " --server URL", " --server URL"},
		{"--user secret --tls --tlsfirst=false", " --tls --user USER", " --tls"},
		{"--token secret --creds it's --jwt secret --seed main.go", ` --token TOKEN --creds 'it'\''s' --jwt JWT --seed main.go`, ""},
	} {
		var connect connectFlags
		flags := pflag.NewFlagSet("", pflag.ContinueOnError)
		connect.register(flags, func(string) string { return "" })
		new(jetStreamFlags).register(flags)
		if err := flags.Parse(strings.Fields(c.args)); err != nil {
			t.Fatal(err)
		}
		if all, server := connect.repeatFlags(), connect.repeatServerFlags(); all != c.all || server != c.server {
			t.Errorf("%s: got %q and %q, want %q and %q", c.args, all, server, c.all, c.server)
		}
	}
}
