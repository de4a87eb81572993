package main

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"github.com/midge-nats/midge/cmd/midge/internal/remedy"
)

// imageFilesVariable is set in the container image. It lists, like PATH, the configuration
// files that the official images read.
const imageFilesVariable = "MIDGE_IMAGE_CONFIGS"

// imageHTTPPort is the monitoring port of a container without arguments and mounted files.
const imageHTTPPort = "8222"

// imageDefaults is what the image has in those files, for commands such as -c nats-server.conf.
// A file with any other content has been mounted.
const imageDefaults = "# Mount your own configuration in the place of this file.\nhttp_port: " + imageHTTPPort + "\n"

// imageArgs removes the program's name, with which the commands of nats:alpine begin.
func (p *program) imageArgs(args []string) []string {
	if p.getenv(imageFilesVariable) != "" && len(args) > 0 && filepath.Base(args[0]) == "nats-server" {
		return args[1:]
	}
	return args
}

// completeFlags adds what the environment and the container image say to the flags of a
// command line.
func (p *program) completeFlags(values flagValues) error {
	bare := len(values) == 0
	if err := values.addEnvironment(p.getenv); err != nil {
		return remedy.With(err, "correct or unset the variable")
	}
	files := filepath.SplitList(p.getenv(imageFilesVariable))
	if len(files) == 0 {
		return nil
	}
	// A mounted file is read unless another one is named: a flag such as -js must not make the server start
	// without its passwords.
	if named, _ := values.text("config"); named == "" || hasContent(named, []byte(imageDefaults)) {
		file, err := mountedFile(files)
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

// mountedFile returns the one of the image's files that has been replaced, "" if none has.
// A file that cannot be read counts, so that the server reports it and does not start.
func mountedFile(files []string) (string, error) {
	mounted := slices.DeleteFunc(slices.Clone(files), func(file string) bool {
		_, err := os.Lstat(file)
		return errors.Is(err, fs.ErrNotExist) || hasContent(file, []byte(imageDefaults))
	})
	if len(mounted) == 0 {
		return "", nil
	}
	first, _ := os.ReadFile(mounted[0])
	for _, other := range mounted[1:] {
		if !hasContent(other, first) {
			return "", remedy.With(fmt.Errorf("two configurations are mounted, %s and %s", mounted[0], other), "name the one to use with -c")
		}
	}
	return mounted[0], nil
}

// hasContent reports whether file is a regular file with that content. It reads no pipe,
// which could be read only once.
func hasContent(file string, content []byte) bool {
	if info, err := os.Stat(file); err != nil || !info.Mode().IsRegular() {
		return false
	}
	b, err := os.ReadFile(file)
	return err == nil && bytes.Equal(b, content)
}
