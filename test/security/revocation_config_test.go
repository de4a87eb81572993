package security_test

import (
	"fmt"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/midge-nats/midge/internal/testkit/harness"
	"github.com/midge-nats/midge/internal/testkit/testutil"
)

// checkConfig runs -t and midge check, which have to agree, and returns what both print.
func checkConfig(t *testing.T, config string) (outputs []string, valid bool) {
	t.Helper()
	file := filepath.Join(t.TempDir(), "server.conf")
	writeConfig(t, file, config)
	test, testErr := exec.Command(harness.Binary(t), "-t", "-c", file).CombinedOutput()
	explained, checkErr := exec.Command(harness.Binary(t), "check", file).CombinedOutput()
	if (testErr == nil) != (checkErr == nil) {
		t.Errorf("-t: %v, check: %v, with %s", testErr, checkErr, config)
	}
	return []string{string(test), string(explained)}, testErr == nil
}

// What could not be enforced is refused, with a remedy.
func TestRefusedConfigurations(t *testing.T) {
	t.Parallel()
	a := newAuthority(t)
	own := a.issue("server")
	const listen, needsVerify = " listen: \"127.0.0.1:-1\"\n", "add verify: true, or remove ocsp_peer"
	for config, want := range map[string]string{
		own.block("ocsp_peer: true"):                                                                 needsVerify,
		hubWithCertificate(own, "ocsp_peer: true"):                                                   needsVerify,
		"websocket {" + listen + own.block("ocsp_peer: true") + "}":                                  needsVerify,
		"websocket { no_tls: true," + listen + own.block(verifyPeers) + "}":                          "ocsp_peer needs TLS",
		"cluster {" + listen + own.block("insecure: true, ocsp_peer: true") + "}":                    "remove insecure",
		spokeConfig("127.0.0.1:1", own, "insecure: true, ocsp_peer: true"):                           "remove insecure",
		"resolver_" + own.block("ocsp_peer: true"):                                                   "ocsp_peer is not supported in resolver_tls",
		own.block("verify: true, ocsp_peer: 3"):                                                      "ocsp_peer should be true, false or a map",
		own.block(peersWith("warn: true")):                                                           `unknown field ["warn"]`,
		"ocsp_cache { type: redis }":                                                                 "use local or none",
		"ocsp { mode: sometimes }":                                                                   "use auto, always, must or never",
		`ocsp { url: "ldap://127.0.0.1" }`:                                                           "needs an http or https URL",
		stapleAlways + a.issue("bare", noResponder).block(""):                                        "set one with ocsp { url: ... }",
		stapleAlways + fmt.Sprintf("tls { cert_file: %q, key_file: %q }", own.certFile, own.keyFile): "name it in ca_file",
	} {
		outputs, valid := checkConfig(t, config)
		for _, out := range outputs {
			if valid || !strings.Contains(out, want) {
				t.Errorf("valid: %v, output %q, want %q, with %s", valid, out, want, config)
			}
		}
	}
}

// A check sends no request and writes no file.
func TestCheckOpensNothing(t *testing.T) {
	t.Parallel()
	own, dir := newAuthority(t).issue("server"), t.TempDir()
	outputs, valid := checkConfig(t, stapleAlways+fmt.Sprintf(`ocsp_cache { type: local, local_store: %q, preserve_revoked: true, save_interval: "1m" }
`, filepath.Join(dir, "cache"))+own.block(peersWith(`allowed_clockskew: 0.5, cache_ttl_when_next_update_unset: "1h"`)))
	if !valid || strings.Contains(outputs[1], "ocsp") {
		t.Errorf("valid: %v, output %q", valid, outputs)
	}
	if files := testutil.Must(filepath.Glob(filepath.Join(dir, "*"))); len(files) > 0 || own.requests.Load() > 0 {
		t.Errorf("files %v, %d requests", files, own.requests.Load())
	}
}
