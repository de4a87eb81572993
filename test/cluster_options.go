package test

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/midge-nats/midge/internal/devcluster"
	"github.com/midge-nats/midge/internal/devcluster/assets"
	"github.com/midge-nats/midge/server"
)

// Option changes how [NewServer], [NewCluster] and [NewSuperCluster] start their servers.
type Option func(*settings) error

type settings struct {
	devcluster.Config
	t testing.TB
}

// WithConfigFile makes each server except the leaves read a configuration file, for accounts, users, limits and the
// like. The file's server name, client and monitoring addresses, cluster, gateways and store directory are ignored.
func WithConfigFile(name string) Option {
	return func(s *settings) error {
		if s.ConfigFile != "" {
			return errors.New("there is more than one WithConfig or WithConfigFile; combine the configurations")
		}
		s.ConfigFile = name
		return nil
	}
}

// WithConfig is like WithConfigFile, but takes the text of the configuration.
func WithConfig(text string) Option {
	return func(s *settings) error {
		name := filepath.Join(s.t.TempDir(), "server.conf")
		return errors.Join(os.WriteFile(name, []byte(text), 0o600), WithConfigFile(name)(s))
	}
}

// WithOptions lets configure change a server's options each time that server starts. It does not apply to servers added
// with AddLeaf.
func WithOptions(configure func(*server.Options)) Option {
	return func(s *settings) error {
		earlier := s.Configure
		s.Configure = func(index int, o *server.Options) {
			if earlier != nil {
				earlier(index, o)
			}
			configure(o)
		}
		return nil
	}
}

// WithStreamsFile creates the streams, consumers and buckets of a JSON file at the start, and again at each
// [Cluster.Reset]. The format is that of "midge dev --streams".
func WithStreamsFile(name string) Option {
	return func(s *settings) error {
		list, err := assets.ReadFile(name)
		s.Assets = append(s.Assets, list...)
		return err
	}
}

// WithSeed sets the seed that decides which messages are hit by faults that have a probability. The default is 0, so
// each run of a test makes the same choices.
func WithSeed(seed uint64) Option {
	return func(s *settings) error {
		s.Seed = seed
		return nil
	}
}
