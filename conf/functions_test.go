package conf

import (
	"fmt"
	"net/url"
	"strings"
	"testing"
)

// The hashes of the accounts A, B and $G, as nats-server 2.15.4 shows them.
const hashOfA, hashOfB, hashOfGlobal = "NUmM6cRx", "b2oh2L6w", "szMpdrwD"

const importFromB = `accounts { B { exports: [{stream: ">"}, {service: ">"}] }, A { imports: [{%s}] } }`

// placesOfFunctions maps each place that may have account-hash() to the hash that it stands for there.
var placesOfFunctions = map[string]string{
	`mappings { "a.%s": b }`:                                                                            hashOfGlobal,
	`accounts { A { mappings { a: "b.%s" } } }`:                                                         hashOfA,
	`accounts { A { exports: [{stream: "a.%s"}] } }`:                                                    hashOfA,
	`accounts { A { exports: [{service: "a.%s"}] } }`:                                                   hashOfA,
	fmt.Sprintf(importFromB, `stream: {account: B, subject: "a.%s"}`):                                   hashOfA,
	fmt.Sprintf(importFromB, `service: {account: B, subject: "a.%s"}`):                                  hashOfA,
	fmt.Sprintf(importFromB, `stream: {account: B, subject: a}, prefix: "%s"`):                          hashOfA,
	fmt.Sprintf(importFromB, `service: {account: B, subject: "a.*"}, to: "%s.{{wildcard(1)}}"`):         hashOfA,
	`leafnodes { remotes: [{url: "nats://hub", deny_imports: "a.%s"}] }`:                                hashOfGlobal,
	`leafnodes { remotes: [{url: "nats://hub", deny_exports: "a.%s", account: A}] }, accounts { A {} }`: hashOfA,
}

// The functions mean the same as the hashes that nats-server puts in their place. Any other is an error.
func TestAccountHash(t *testing.T) {
	for place, hash := range placesOfFunctions {
		same := map[string]string{"{{account-hash()}}": hash, "{{Account-Hash()}}": hash}
		mistakes := []string{"{{account-hash(B)}}", "{{account-hash}}", "{{ACCOUNT-HASH()}}", "{{account-name()}}"}
		if strings.Contains(place, "imports: [") {
			same["{{account-hash-import()}}"], same["{{ account-hash( ) }}"] = hashOfB, hash
		} else {
			mistakes = append(mistakes, "{{account-hash-import()}}")
		}
		for function, hash := range same {
			if text := fmt.Sprintf(place, function); !equivalentOptions(options(t, text), options(t, fmt.Sprintf(place, hash))) {
				t.Errorf("%s does not have %s", text, hash)
			}
		}
		for _, function := range mistakes {
			text := fmt.Sprintf(place, function)
			if _, _, err := Parse(text, "t.conf"); err == nil || !strings.Contains(err.Error(), "t.conf:1:") || !strings.Contains(err.Error(), function) {
				t.Errorf("%s: %v", text, err)
			}
		}
	}
}

// A function that would be literal text in a security setting is an error.
func TestFunctionsAreNeverLiteral(t *testing.T) {
	for _, text := range []string{
		`authorization { users: [{user: a, permissions { publish { deny: "a.{{account-hash()}}" } }}] }`,
		`accounts { A { default_permissions { subscribe: "a {{name()}}" } } }`,
		`cluster { permissions { export { deny: "{{account-hash()}}.>" } } }`,
		`leafnodes { remotes: [{url: "nats://hub", deny_exports: "a-{{account-hash()}}"}] }`,
	} {
		if _, _, err := Parse(text, "t.conf"); err == nil || !strings.Contains(err.Error(), "t.conf:1:") || !strings.Contains(err.Error(), "function") {
			t.Errorf("%s: %v", text, err)
		}
	}
}

// The options of a program follow the same rules as a file.
func TestAccountHashInOptions(t *testing.T) {
	remote := &RemoteLeafOpts{URLs: []*url.URL{{Host: "hub"}}, DenyExports: []string{"a.{{account-hash()}}"}}
	o := &Options{LeafNode: LeafNodeOpts{Remotes: []*RemoteLeafOpts{remote}}}
	o.SetDefaults()
	if err := o.Validate(); err != nil || remote.DenyExports[0] != "a."+hashOfGlobal {
		t.Errorf("%q, %v", remote.DenyExports, err)
	}
	remote.DenyImports = []string{"{{unknown()}}"}
	if o.Validate() == nil {
		t.Error("an unknown function is accepted")
	}
	a := &Account{Name: "A"}
	if err := a.AddStreamImport(&Account{Name: "B"}, "a.{{account-hash-import()}}", ""); err != nil || a.Imports[0].Stream != "a."+hashOfB {
		t.Errorf("%+v, %v", a.Imports, err)
	}
}
