package server

import (
	"crypto/rand"
	"fmt"
	"runtime"
	"sync"

	"github.com/midge-nats/midge/protocol"
	"github.com/nats-io/nkeys"
)

// Version is the version in INFO. Clients and other servers derive from it what this server supports, so it is
// that of the nats-server whose protocol midge speaks. Build returns midge's own version.
const Version = "2.15.3"

// apiLevel is the level of the JetStream API that INFO announces.
const apiLevel = 5

// identity holds the server's name, id and keys, which are new at each start except for
// a configured name.
type identity struct {
	// signer returns the key that signs authorization requests.
	signer func() (nkeys.KeyPair, error)
	curve  nkeys.KeyPair // encrypts them
	public string        // N...
	xkey   string        // X...
	name   string
}

func newIdentity(opts *Options) (*identity, error) {
	curve, err := newCurve()
	if err != nil {
		return nil, fmt.Errorf("server curve key: %w", err)
	}
	id := &identity{signer: sync.OnceValues(nkeys.CreateServer), curve: curve, name: opts.ServerName}
	if id.public, err = id.newID(opts); err != nil {
		return nil, fmt.Errorf("server id: %w", err)
	}
	if id.xkey, err = curve.PublicKey(); err != nil {
		return nil, fmt.Errorf("server curve key: %w", err)
	}
	if id.name == "" {
		id.name = id.public
	}
	return id, nil
}

// newID returns the server's id. With an authorization callout, or with operators, whose
// accounts may have one, it is the public key that signs the requests. Otherwise it is
// random bytes in the same form: creating the first key of a process takes a tenth of the
// start. If a reload adds a callout, the key for it is created then, and requests name it.
func (id *identity) newID(opts *Options) (string, error) {
	if opts.AuthCallout != nil || hasOperators(opts) {
		keys, err := id.signer()
		if err != nil {
			return "", err
		}
		return keys.PublicKey()
	}
	public, err := nkeys.Encode(nkeys.PrefixByteServer, random32())
	return string(public), err
}

// newCurve makes an X25519 key from 32 random bytes. nkeys.CreateCurveKeys is slow: it
// generates an Ed25519 key to get them.
func newCurve() (nkeys.KeyPair, error) {
	seed, err := nkeys.EncodeSeed(nkeys.PrefixByteCurve, random32())
	if err != nil {
		return nil, err
	}
	return nkeys.FromCurveSeed(seed)
}

func random32() []byte {
	b := make([]byte, 32)
	rand.Read(b) // never fails: the runtime aborts first
	return b
}

// info fills in the part of INFO that identifies the server.
func (id *identity) info(info *protocol.Info, opts *Options) {
	*info = protocol.Info{
		ServerID: id.public, ServerName: id.name, Version: Version, Proto: 1, Go: runtime.Version(),
		Host: opts.Host, Port: opts.Port, APILevel: apiLevel, XKey: id.xkey,
		MaxPayload: int64(opts.MaxPayload),
	}
}
