package server

import (
	"testing"

	"github.com/midge-nats/midge/conf"
	"github.com/nats-io/nkeys"
)

// A server's id has the form of a public nkey. With an auth callout or in operator mode, the id is the public half of
// the key that signs authorization requests.
func TestIdentity(t *testing.T) {
	for name, opts := range map[string]*Options{
		"callout":   {AuthCallout: &conf.AuthCallout{}},
		"operators": {TrustedKeys: []string{"O"}},
		"neither":   {},
	} {
		id, err := newIdentity(opts)
		if err != nil {
			t.Fatal(err)
		}
		if !nkeys.IsValidPublicServerKey(id.publicKey) || !nkeys.IsValidPublicCurveKey(id.xkey) || id.name != id.publicKey {
			t.Errorf("%s: %+v", name, id)
		}
		keys, err := id.signer()
		if err != nil {
			t.Fatal(err)
		}
		again, err := id.signer()
		if err != nil || again != keys {
			t.Errorf("%s: another key each time, %v", name, err)
		}
		public, err := keys.PublicKey()
		if err != nil {
			t.Fatal(err)
		}
		if (public == id.publicKey) != (name != "neither") {
			t.Errorf("%s: it signs as %s and is known as %s", name, public, id.publicKey)
		}
		other, err := newIdentity(opts)
		if err != nil || other.publicKey == id.publicKey || other.xkey == id.xkey {
			t.Errorf("%s: two servers are one, %v", name, err)
		}
		// The server's curve key decrypts data that was encrypted for its public xkey.
		sealed, err := other.curveKey.Seal([]byte("x"), id.xkey)
		if err != nil {
			t.Fatal(err)
		}
		if open, err := id.curveKey.Open(sealed, other.xkey); err != nil || string(open) != "x" {
			t.Errorf("%s: opened %q, %v", name, open, err)
		}
	}
}
