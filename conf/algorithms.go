package conf

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/nats-io/jwt/v2"
)

// postQuantumAlgorithms are the other names that nats-server takes in allowed_algorithms. midge accepts them beside
// Ed25519, so that both servers can share a file, but verifies no such signature.
var postQuantumAlgorithms = []string{"ML-DSA-44", "ML-DSA-65", "ML-DSA-87"}

func decodeAllowedAlgorithms(d *decoder, o *Options, f *field) {
	o.AllowedAlgorithms = nil
	for _, name := range d.stringsWithPos(f) {
		if isEd25519(name.text) {
			name.text = strings.ToLower(name.text)
		}
		o.AllowedAlgorithms = append(o.AllowedAlgorithms, name.text)
	}
	if list, ok := f.Node.Value.([]*node); ok && len(list) == 0 {
		d.fail(f.Pos, "allowed_algorithms cannot be empty")
	} else if err := o.checkAlgorithms(); err != nil {
		d.fail(f.Pos, "%v", err)
	}
}

func isEd25519(name string) bool {
	return strings.EqualFold(name, jwt.AlgorithmNkeyOld) || strings.EqualFold(name, jwt.AlgorithmNkey)
}

// checkAlgorithms returns an error if allowed_algorithms has an unknown name, or allows nothing that midge can verify.
func (o *Options) checkAlgorithms() error {
	for _, name := range o.AllowedAlgorithms {
		if !isEd25519(name) && !slices.Contains(postQuantumAlgorithms, name) {
			return fmt.Errorf("unsupported algorithm %q in allowed_algorithms", name)
		}
	}
	if len(o.AllowedAlgorithms) > 0 && !slices.ContainsFunc(o.AllowedAlgorithms, isEd25519) {
		return errors.New("allowed_algorithms allows only post-quantum keys, which midge does not support: add ed25519-nkey")
	}
	return nil
}

// ExpandAlgorithms returns all that a value of allowed_algorithms allows: "ed25519", which JWTs of version 1 name,
// implies the "ed25519-nkey" of version 2.
func ExpandAlgorithms(names []string) []string {
	isOld := func(name string) bool { return strings.EqualFold(name, jwt.AlgorithmNkeyOld) }
	if slices.ContainsFunc(names, isOld) && !slices.Contains(names, jwt.AlgorithmNkey) {
		return append(slices.Clone(names), jwt.AlgorithmNkey)
	}
	return names
}
