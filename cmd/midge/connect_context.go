package main

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/midge-nats/midge/internal/base/remedy"
	"github.com/midge-nats/midge/internal/base/textfile"
)

// maxContextBytes is the maximum size of a context file, in bytes.
const maxContextBytes = 1 << 20

// natsContext is a named set of connection settings, as saved by the nats command with "nats context add".
type natsContext struct {
	URL         string `json:"url"`
	User        string `json:"user"`
	Password    string `json:"password"`
	Token       string `json:"token"`
	Creds       string `json:"creds"`
	NKey        string `json:"nkey"`
	JWT         string `json:"user_jwt"`
	Seed        string `json:"user_seed"`
	Cert        string `json:"cert"`
	Key         string `json:"key"`
	CA          string `json:"ca"`
	TLSFirst    bool   `json:"tls_first"`
	InboxPrefix string `json:"inbox_prefix"`
	JSDomain    string `json:"jetstream_domain"`
	JSAPIPrefix string `json:"jetstream_api_prefix"`

	// midge rejects a context that sets any of the following fields. If it ignored them, it would connect as the wrong
	// user or to the wrong host.
	NSC              string `json:"nsc"`
	SocksProxy       string `json:"socks_proxy"`
	WindowsCertStore string `json:"windows_cert_store"`
}

// applyContext fills in unset connection settings from a nats CLI context: the one that the user named, or else the
// CLI's currently selected context. It does nothing for connectFlags that were not registered on a command, such as
// those of the demo.
func (c *connectFlags) applyContext() error {
	if c.getenv == nil || c.noContext {
		return nil
	}
	name, err := c.contextName()
	if err == nil && name != "" {
		c.context = name
		err = c.loadContext()
		if err != nil {
			err = fmt.Errorf("context %q: %w", name, err)
		}
	}
	if err != nil {
		return remedy.With(err, "nats context ls lists the contexts; choose one with --context, or none with --no-context")
	}
	return nil
}

// contextName returns the name or path of the context to use, or "" if there is none.
func (c *connectFlags) contextName() (string, error) {
	if c.context != "" || c.natsConfigDir() == "" {
		return c.context, nil
	}
	file := filepath.Join(c.natsConfigDir(), "context.txt")
	if _, err := os.Stat(file); err != nil {
		return "", nil // not an error: a service may be unable to read its home directory
	}
	name, err := textfile.Read(file, maxContextBytes)
	return strings.TrimSpace(name), err
}

// natsConfigDir returns the configuration directory of the nats command, or "" if the user has no home directory.
func (c *connectFlags) natsConfigDir() string {
	if dir := c.getenv("XDG_CONFIG_HOME"); dir != "" {
		return filepath.Join(dir, "nats")
	}
	if home := c.homeDir(); home != "" {
		return filepath.Join(home, ".config", "nats")
	}
	return ""
}

func (c *connectFlags) homeDir() string { return cmp.Or(c.getenv("HOME"), c.getenv("USERPROFILE")) }

func (c *connectFlags) loadContext() error {
	x, file := new(natsContext), c.context
	if filepath.Base(file) == file {
		file = filepath.Join(c.natsConfigDir(), "context", file+".json")
	}
	err := textfile.ReadJSON(file, maxContextBytes, x)
	if errors.Is(err, fs.ErrNotExist) && filepath.Ext(c.context) == ".json" {
		err = textfile.ReadJSON(c.context, maxContextBytes, x)
	}
	if err != nil {
		return err
	}
	if x.SocksProxy != "" {
		return errors.New("socks_proxy is not supported")
	}
	if c.tlsCert == "" && x.WindowsCertStore != "" {
		return errors.New("windows_cert_store is not supported: give --tlscert and --tlskey")
	}
	c.server, c.inboxPrefix = cmp.Or(c.server, x.URL), cmp.Or(c.inboxPrefix, x.InboxPrefix)
	c.tlsCert, c.tlsKey = cmp.Or(c.tlsCert, c.expandPath(x.Cert)), cmp.Or(c.tlsKey, c.expandPath(x.Key))
	c.tlsCA, c.tlsFirst = cmp.Or(c.tlsCA, c.expandPath(x.CA)), c.tlsFirst || x.TLSFirst
	// Credentials from flags or variables replace all of the context's credentials. If both were sent, the server might
	// use the wrong ones.
	if c.token+c.creds+c.nkey+c.jwt == "" && (c.user == "" || c.user == x.User) {
		if x.NSC != "" {
			return errors.New("nsc is not supported: give the user's credentials file with --creds")
		}
		c.user = x.User
		c.password = cmp.Or(c.password, x.Password)
		c.token = x.Token
		c.creds = c.expandPath(x.Creds)
		c.nkey = c.expandPath(x.NKey)
		c.jwt = x.JWT
		c.seed = cmp.Or(c.seed, x.Seed)
		for _, secret := range []*string{&c.password, &c.token} {
			if strings.HasPrefix(*secret, "env://") || strings.HasPrefix(*secret, "file://") {
				text, err := c.readSecret(*secret)
				if err != nil {
					return err
				}
				*secret = strings.TrimSpace(string(text))
			}
		}
	}
	c.loaded = x
	return nil
}

// expandPath replaces variables and a leading ~ in a path from a context, as the nats command does.
func (c *connectFlags) expandPath(path string) string {
	path = os.Expand(path, c.getenv)
	if rest, ok := strings.CutPrefix(path, "~"); ok {
		return filepath.Join(c.homeDir(), rest)
	}
	return path
}

// readSecret reads a secret from a location of the form PATH, file://PATH or env://VARIABLE.
func (c *connectFlags) readSecret(location string) ([]byte, error) {
	if variable, ok := strings.CutPrefix(location, "env://"); ok && c.getenv != nil {
		value := c.getenv(variable)
		if value == "" {
			return nil, fmt.Errorf("variable %q is not set", variable)
		}
		return textfile.CleanKeyMaterial([]byte(value)), nil
	}
	return textfile.ReadKeyMaterial(strings.TrimPrefix(location, "file://"))
}
