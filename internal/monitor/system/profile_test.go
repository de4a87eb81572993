package system_test

import (
	"bytes"
	"encoding/base64"
	"testing"
)

// Profiles for "go tool pprof" can be requested through the system account, as "nats server request profile" and the
// nats tool's audits do. [M-17]
func TestProfiles(t *testing.T) {
	b := newBench(t, true)
	ask := func(options string) (text []byte, failure string) {
		t.Helper()
		data, ok := b.request("$SYS.REQ.SERVER.NID.PROFILEZ", "", options).decodeJSON(t)["data"].(map[string]any)
		if !ok {
			t.Fatalf("%s: no data", options)
		}
		encoded, _ := data["profile"].(string)
		text, err := base64.StdEncoding.DecodeString(encoded)
		if err != nil {
			t.Fatal(err)
		}
		return text, data["error"].(string)
	}
	if text, failure := ask(`{"name":"goroutine","debug":1}`); !bytes.HasPrefix(text, []byte("goroutine profile:")) || failure != "" {
		t.Errorf("goroutines: %q, error %q", text, failure)
	}
	for _, options := range []string{`{"name":"heap"}`, `{"name":"cpu","duration":1000000}`} {
		if text, failure := ask(options); !bytes.HasPrefix(text, []byte("\x1f\x8b")) || failure != "" {
			t.Errorf("%s: %q, error %q: not compressed, as the go tool reads it", options, text, failure)
		}
	}
	for options, want := range map[string]string{
		``:                                      "Profile name not specified",
		`{"name":"secret"}`:                     `Profile "secret" not found`,
		`{"name":"cpu"}`:                        "Duration 0s should be between 0s and 15s",
		`{"name":"cpu","duration":15000000001}`: "Duration 15.000000001s should be between 0s and 15s",
	} {
		if text, failure := ask(options); len(text) > 0 || failure != want {
			t.Errorf("%s: %q, error %q, want %q", options, text, failure, want)
		}
	}
}
