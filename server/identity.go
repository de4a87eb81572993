package server

import (
	"crypto/rand"
	"fmt"
	"runtime"
	"sync"

	"github.com/midge-nats/midge/protocol"
	"github.com/nats-io/nkeys"
)

// Version is the server version that is announced in INFO. Clients and other servers infer the supported features
// from it, so it is the version of nats-server whose protocol midge implements. Build returns midge's own version.
const Version = "2.15.4"

// apiLevel is the level of the JetStream API that INFO announces.
const apiLevel = 5

// identity holds the server's name, id and keys. The id and keys are generated at each startup. The name is the
// configured one, or else equals the id.
type identity struct {
	// signer returns the key that signs this server's requests to an auth callout service.
	signer    func() (nkeys.KeyPair, error)
	curveKey  nkeys.KeyPair // encrypts the requests to an auth callout service
	publicKey string        // server id, in the form of a public nkey ("N...")
	xkey      string        // public key of curveKey ("X...")
	name      string
}

func newIdentity(opts *Options) (*identity, error) {
	curve, err := newCurveKey()
	if err != nil {
		return nil, fmt.Errorf("server curve key: %w", err)
	}
	id := &identity{signer: sync.OnceValues(nkeys.CreateServer), curveKey: curve, name: opts.ServerName}
	id.publicKey, err = id.newID(opts)
	if err != nil {
		return nil, fmt.Errorf("server id: %w", err)
	}
	id.xkey, err = curve.PublicKey()
	if err != nil {
		return nil, fmt.Errorf("server curve key: %w", err)
	}
	if id.name == "" {
		id.name = id.publicKey
	}
	return id, nil
}

// newID returns the server's id. If an auth callout is configured, the id is the public half of the key that signs the
// authorization requests. The same holds in operator mode, where any account may configure a callout. Otherwise the id
// is just random bytes encoded like a public key, since generating a real key would take a tenth of the startup time.
// If a reload later adds a callout, the signing key is generated then, and the requests name that key as their issuer
// instead of the id.
func (id *identity) newID(opts *Options) (string, error) {
	if opts.AuthCallout != nil || hasOperators(opts) {
		keys, err := id.signer()
		if err != nil {
			return "", err
		}
		return keys.PublicKey()
	}
	public, err := nkeys.Encode(nkeys.PrefixByteServer, random32Bytes())
	return string(public), err
}

// newCurveKey creates an X25519 key from 32 random bytes. It avoids nkeys.CreateCurveKeys, which is slow because it
// generates an Ed25519 key just to obtain the random bytes.
func newCurveKey() (nkeys.KeyPair, error) {
	seed, err := nkeys.EncodeSeed(nkeys.PrefixByteCurve, random32Bytes())
	if err != nil {
		return nil, err
	}
	return nkeys.FromCurveSeed(seed)
}

func random32Bytes() []byte {
	b := make([]byte, 32)
	// rand.Read never returns an error; it crashes the program instead.
	rand.Read(b)
	return b
}

// fillInfo fills in the part of INFO that identifies the server.
func (id *identity) fillInfo(info *protocol.Info, opts *Options) {
	*info = protocol.Info{
		ServerID: id.publicKey, ServerName: id.name, Version: Version, Proto: 1, Go: runtime.Version(),
		Host: opts.Host, Port: opts.Port, APILevel: apiLevel, XKey: id.xkey,
		MaxPayload: int64(opts.MaxPayload),
	}
}
