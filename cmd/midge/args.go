package main

import (
	"fmt"
	"strings"

	"github.com/midge-nats/midge/internal/base/redact"
	"github.com/midge-nats/midge/internal/base/wording"
)

// parseServerArgs parses a server command line the way Go's flag package does: -p 4222, -p=4222, --port 4222, -DVV,
// -T=false. It does not use pflag, which would read -DVV as three flags and -sd as two.
//
// Parsing stops at the first argument that is not a flag. That argument and all later ones are returned as the second
// result. The error texts are the same as nats-server's. [C-11]
func parseServerArgs(args []string) (values flagValues, words []string, err error) {
	values = flagValues{}
	for len(args) > 0 {
		arg := args[0]
		if len(arg) < 2 || arg[0] != '-' {
			return values, args, nil
		}
		args = args[1:]
		if arg == "--" {
			return values, args, nil
		}
		name := strings.TrimPrefix(arg[1:], "-")
		if name == "" || name[0] == '-' || name[0] == '=' {
			if flag, _, ok := strings.Cut(arg, "="); ok && redact.IsSecretName(flag) {
				arg = flag
			}
			return values, nil, fmt.Errorf("bad flag syntax: %s", arg)
		}
		name, value, hasValue := strings.Cut(name, "=")
		f, ok := flagNamed(name)
		if !ok {
			return values, nil, fmt.Errorf("flag provided but not defined: -%s", name)
		}
		if !hasValue && f.kind == boolFlag {
			value = "true"
		} else if !hasValue {
			if len(args) == 0 {
				return values, nil, fmt.Errorf("flag needs an argument: -%s", name)
			}
			value, args = args[0], args[1:]
		}
		if err := f.check(value); err != nil {
			return values, nil, flagValueError(f, name, value, err)
		}
		values[f.names[0]] = value
	}
	return values, nil, nil
}

func flagValueError(f serverFlag, name, value string, err error) error {
	if f.kind == boolFlag {
		return fmt.Errorf("invalid boolean value %q for -%s: %w", value, name, err)
	}
	return fmt.Errorf("invalid value %q for flag -%s: %w", value, name, err)
}

// suggestFlag takes the name of an unknown flag and returns the name of the most similar server flag. It returns "" if
// no flag is similar enough to suggest.
func suggestFlag(name string) string {
	var all []string
	for _, g := range serverFlags {
		for _, f := range g.flags {
			for _, n := range f.names {
				if len(n) > 2 {
					all = append(all, n)
				}
			}
		}
	}
	return wording.CorrectTypo(name, all)
}
