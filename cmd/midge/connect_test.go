package main

import (
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
	"unicode/utf16"

	"github.com/nats-io/nkeys"

	"github.com/midge-nats/midge/internal/base/remedy"
	"github.com/midge-nats/midge/internal/testkit/harness"
)

// savedOnWindows re-encodes a file in UTF-16, the encoding that PowerShell uses for redirected output.
func savedOnWindows(t *testing.T, file string) string {
	t.Helper()
	text, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	out := []byte{0xff, 0xfe}
	for _, c := range utf16.Encode([]rune(string(text))) {
		out = binary.LittleEndian.AppendUint16(out, c)
	}
	name := filepath.Join(t.TempDir(), filepath.Base(file))
	if err := os.WriteFile(name, out, 0o600); err != nil {
		t.Fatal(err)
	}
	return name
}

// Tools connect with certificates and credentials as Windows saves them.
func TestConnectWithFilesFromWindows(t *testing.T) {
	a := harness.NewAuthority(t)
	cert, key := a.Issue(t, "localhost", "")
	srv := harness.StartEmbedded(t, fmt.Sprintf("tls { cert_file: %q, key_file: %q, ca_file: %q, verify: true }", cert, key, a.File))
	own, ownKey := a.Issue(t, "tool", "")
	c := &connectFlags{server: srv.URL(), tlsCA: savedOnWindows(t, a.File), tlsCert: savedOnWindows(t, own), tlsKey: savedOnWindows(t, ownKey)}
	nc, err := c.connect("tool", 5*time.Second)
	if err != nil {
		t.Fatal(err)
	}
	nc.Close()

	keys, err := nkeys.CreateUser()
	if err != nil {
		t.Fatal(err)
	}
	seed, err := keys.Seed()
	if err != nil {
		t.Fatal(err)
	}
	public, err := keys.PublicKey()
	if err != nil {
		t.Fatal(err)
	}
	file := filepath.Join(t.TempDir(), "user.nk")
	if err := os.WriteFile(file, append(seed, "\r\n"...), 0o600); err != nil {
		t.Fatal(err)
	}
	srv = harness.StartEmbedded(t, fmt.Sprintf("authorization { users: [{nkey: %s}] }", public))
	c = &connectFlags{server: srv.URL(), nkey: savedOnWindows(t, file)}
	nc, err = c.connect("tool", 5*time.Second)
	if err != nil {
		t.Fatal(err)
	}
	nc.Close()

	c = &connectFlags{creds: filepath.Join(t.TempDir(), "none.creds")}
	if _, err := c.options("tool", time.Second); err == nil {
		t.Error("a missing credentials file is no error")
	}
}

// It is an error if no response arrives, even if --timeout equals --wait.
func TestGatherResponsesWithoutAny(t *testing.T) {
	_, url := newFakeNATS(t, "2.15.2", nil)
	nc, err := (&connectFlags{server: url}).connect("tool", 5*time.Second)
	if err != nil {
		t.Fatal(err)
	}
	defer nc.Close()
	err = gatherResponses(nc, "ping", nil, time.Millisecond, time.Millisecond, nil)
	if err == nil || !strings.Contains(err.Error(), "no server responds") {
		t.Errorf("got %v, want that no server responds", err)
	}
	// The system account is $SYS only if the configuration names no other.
	if e, ok := errors.AsType[*remedy.Error](err); !ok || !strings.Contains(e.Advice, "system_account") {
		t.Errorf("got %#v, want advice that mentions system_account", err)
	}
}
