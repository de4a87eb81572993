package main

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"github.com/midge-nats/midge/internal/base/remedy"
)

// imageConfigsEnvVar names an environment variable that is set in midge's container image. The variable lists the paths
// at which the official NATS images read their configuration file, separated as in PATH.
const imageConfigsEnvVar = "MIDGE_IMAGE_CONFIGS"

// imageHTTPPort is the monitoring port of a container that is started without arguments and without a mounted
// configuration file.
const imageHTTPPort = "8222"

// imageDefaultConfig is the content of the default configuration files in the container image. The files exist so that
// arguments such as -c nats-server.conf work. If one of them has different content, the user must have mounted a file
// over it.
const imageDefaultConfig = "# Mount your own configuration in the place of this file.\nhttp_port: " + imageHTTPPort + "\n"

// trimImageProgramName removes a leading "nats-server" argument when midge runs in its container image. Container
// commands written for the nats:alpine image begin with that program name.
func (p *program) trimImageProgramName(args []string) []string {
	if p.getenv(imageConfigsEnvVar) != "" && len(args) > 0 && filepath.Base(args[0]) == "nats-server" {
		return args[1:]
	}
	return args
}

// addEnvAndImageFlags extends values, the flags from the command line, with the flags that environment variables set.
// When midge runs in its container image, it also adds the image's defaults.
func (p *program) addEnvAndImageFlags(values flagValues) error {
	bare := len(values) == 0
	if err := values.addEnvironment(p.getenv); err != nil {
		return remedy.With(err, "correct or unset the variable")
	}
	files := filepath.SplitList(p.getenv(imageConfigsEnvVar))
	if len(files) == 0 {
		return nil
	}
	// Use the configuration file that the user has mounted into the container, unless --config names another file.
	// Other flags do not change this: otherwise, adding a flag such as -js would start the server without the passwords
	// in the mounted file.
	if named, _ := values.text("config"); named == "" || fileContentEquals(named, []byte(imageDefaultConfig)) {
		file, err := mountedConfigFile(files)
		if err != nil {
			return err
		}
		if file != "" {
			values["config"] = file
			return nil
		}
	}
	if bare {
		values["http_port"] = imageHTTPPort
	}
	return nil
}

// mountedConfigFile takes the paths of the container image's default configuration files, and returns the path of the
// one that the user has replaced with a mount, or "" if there is none. An unreadable file counts as replaced, so that
// the server reports the error and does not start.
func mountedConfigFile(files []string) (string, error) {
	mounted := slices.DeleteFunc(slices.Clone(files), func(file string) bool {
		_, err := os.Lstat(file)
		return errors.Is(err, fs.ErrNotExist) || fileContentEquals(file, []byte(imageDefaultConfig))
	})
	if len(mounted) == 0 {
		return "", nil
	}
	first, _ := os.ReadFile(mounted[0])
	for _, other := range mounted[1:] {
		if !fileContentEquals(other, first) {
			return "", remedy.With(fmt.Errorf("two configurations are mounted, %s and %s", mounted[0], other), "name the one to use with -c")
		}
	}
	return mounted[0], nil
}

// fileContentEquals reports whether file is a regular file with the given content. It never reads from a pipe, since
// that would consume the pipe's data.
func fileContentEquals(file string, content []byte) bool {
	if info, err := os.Stat(file); err != nil || !info.Mode().IsRegular() {
		return false
	}
	b, err := os.ReadFile(file)
	return err == nil && bytes.Equal(b, content)
}
