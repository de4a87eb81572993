package main

import (
	"debug/buildinfo"
	"errors"
	"fmt"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
)

// midgePackage is the main package of a midge binary.
const midgePackage = "github.com/midge-nats/midge/cmd/midge"

// midgePrefix begins the version of a midge binary.
const midgePrefix = "midge "

// serverBinary is a server program to measure.
type serverBinary struct {
	name    string // chosen by the user
	path    string
	version string // such as "nats-server 2.15.4"
}

// addBinary registers the server program that a -bin flag names.
func (o *options) addBinary(arg string) error {
	name, path, ok := strings.Cut(arg, "=")
	if !ok || name == "" || path == "" {
		return errors.New("want NAME=PATH")
	}
	isTaken := slices.ContainsFunc(o.binaries, func(b serverBinary) bool { return b.name == name })
	if isTaken || name == limitName || name == mosquittoName {
		return fmt.Errorf("the name %q is taken", name)
	}
	b, err := findBinary(name, path)
	o.binaries = append(o.binaries, b)
	return err
}

func findBinary(name, path string) (serverBinary, error) {
	path, err := exec.LookPath(path)
	if err != nil {
		return serverBinary{}, err
	}
	path, err = filepath.Abs(path)
	if err != nil {
		return serverBinary{}, err
	}
	version, err := queryVersion(path)
	return serverBinary{name, path, version}, err
}

// queryVersion returns a program's name and version. midge's --version prints the compatible nats-server version, so
// midge's own version is read separately.
func queryVersion(path string) (string, error) {
	prefix, args := "", []string{"--version"}
	if info, err := buildinfo.ReadFile(path); err == nil && info.Path == midgePackage {
		prefix, args = midgePrefix, []string{"version", "--build"}
	}
	out, err := exec.Command(path, args...).Output()
	if err != nil {
		return "", fmt.Errorf("ask for the version: %w", err)
	}
	line, _, _ := strings.Cut(strings.TrimSpace(string(out)), "\n")
	return prefix + strings.Replace(line, ": v", " ", 1), nil
}

func (b serverBinary) isMidge() bool { return strings.HasPrefix(b.version, midgePrefix) }

// hasSyncInterval reports whether the server supports the option sync_interval. Before 2.10 the interval is fixed at
// two minutes.
func (b serverBinary) hasSyncInterval() bool { return !strings.Contains(b.version, " 2.9.") }
